import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.StringJoiner;

/** Prints the first rows of each table, with Spark's own JDBC driver: {@code Preview.java TABLE...}. */
public class Preview {
  /** The parameter selects Libra's pool for short queries. With authentication, add ";token=…". */
  private static final String DEFAULT_URL = "jdbc:sc://localhost:15003/;x-libra-pool=interactive";

  private static final String TABLE_NOT_FOUND = "42P01";

  public static void main(String[] tables) {
    int exitCode = 0;
    try (var connection = DriverManager.getConnection(System.getenv().getOrDefault("JDBC_URL", DEFAULT_URL));
        var statement = connection.createStatement()) {
      for (var table : tables) {
        // The driver has no parameters, so pass only names that you trust.
        try (var rows = statement.executeQuery("SELECT * FROM " + table + " ORDER BY 1 LIMIT 3")) {
          print(rows);
        } catch (SQLException error) {
          // Spark's errors keep their SQLSTATE on the way through Libra.
          if (!TABLE_NOT_FOUND.equals(error.getSQLState())) {
            throw error;
          }
          System.out.println(table + " does not exist");
        }
      }
    } catch (SQLException | RuntimeException error) {
      error.printStackTrace();
      exitCode = 1;
    }
    // Threads of the driver would keep the process alive.
    System.exit(exitCode);
  }

  private static void print(ResultSet rows) throws SQLException {
    var columns = rows.getMetaData();
    while (rows.next()) {
      var line = new StringJoiner(", ");
      for (int column = 1; column <= columns.getColumnCount(); column++) {
        line.add(columns.getColumnLabel(column) + "=" + rows.getString(column));
      }
      System.out.println(line);
    }
  }
}
