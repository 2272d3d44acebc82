import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Scanner;

/** Runs each line of its input as SQL, and prints the first value, or the error: {@code JdbcShell URL}. */
public class JdbcShell {
  public static void main(String[] arguments) throws SQLException {
    Scanner lines = new Scanner(System.in);
    try (var connection = DriverManager.getConnection(arguments[0]);
        var statement = connection.createStatement()) {
      while (lines.hasNextLine()) {
        try {
          boolean hasRows = statement.execute(lines.nextLine()) && statement.getResultSet().next();
          System.out.println(hasRows ? statement.getResultSet().getString(1) : "");
        } catch (SQLException error) {
          System.out.println("error: " + error.getMessage().replace('\n', ' '));
        }
      }
    }
    // Threads of the driver would keep the process alive.
    System.exit(0);
  }
}
