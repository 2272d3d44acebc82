import java.sql.DriverManager;
import java.sql.SQLException;

/** Prints the first value of a query and the SQLSTATE of one that fails: {@code Jdbc URL SQL FAILING_SQL}. */
public class Jdbc {
  public static void main(String[] arguments) throws SQLException {
    try (var connection = DriverManager.getConnection(arguments[0]);
        var statement = connection.createStatement()) {
      var rows = statement.executeQuery(arguments[1]);
      rows.next();
      var value = rows.getString(1);
      try {
        statement.executeQuery(arguments[2]);
      } catch (SQLException error) {
        System.out.println(value + " " + error.getSQLState());
      }
    }
    // Threads of the driver would keep the process alive.
    System.exit(0);
  }
}
