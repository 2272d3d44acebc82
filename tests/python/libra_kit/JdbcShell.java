import java.sql.DriverManager;
import java.util.Scanner;

/** Runs each line of its input as SQL, and prints the first value, or the error: {@code JdbcShell URL}. */
public class JdbcShell {
  public static void main(String[] arguments) throws Exception {
    Scanner lines = new Scanner(System.in);
    try (var connection = DriverManager.getConnection(arguments[0]);
        var statement = connection.createStatement()) {
      while (lines.hasNextLine()) {
        try (var rows = statement.execute(lines.nextLine()) ? statement.getResultSet() : null) {
          System.out.println(rows != null && rows.next() ? rows.getString(1) : "");
        } catch (Exception error) {
          // The driver of Spark 4.1 can throw a SparkException in place of an SQLException.
          System.out.println("error: " + error.getMessage().replace('\n', ' '));
        }
      }
    }
    // Threads of the driver would keep the process alive.
    System.exit(0);
  }
}
