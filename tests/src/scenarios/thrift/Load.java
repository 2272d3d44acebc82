import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;

/** Writes and reads until it is killed: {@code Load URL USER}. Prints the outcome of each step. */
class Load {
  private static final int ROWS = 30;

  public static void main(String[] arguments) throws Exception {
    String user = arguments[1];
    Connection connection = null;
    for (int step = 0; ; step++) {
      String marker = user + "-" + step;
      try {
        if (connection == null) {
          connection = DriverManager.getConnection(arguments[0], user, "");
        }
        try (Statement statement = connection.createStatement()) {
          if (step % 2 == 0) {
            statement.execute("INSERT INTO markers VALUES ('" + marker + "')");
            System.out.println("step wrote " + marker);
          } else {
            System.out.println("step " + (isWhole(statement, step) ? "read " : "wrong ") + marker);
          }
        }
      } catch (SQLException error) {
        System.out.println("step failed " + marker + ": " + error);
        connection = null;
      }
    }
  }

  /** Every other result is too large for the registry, so it is in a file. */
  private static boolean isWhole(Statement statement, int step) throws SQLException {
    statement.setFetchSize(7);
    String query = "SELECT id, repeat(uuid(), %d) FROM range(0, %d, 1, 1)";
    ResultSet rows = statement.executeQuery(query.formatted(step % 4 == 1 ? 1 : 100, ROWS));
    int count = 0;
    while (rows.next()) {
      if (rows.getLong(1) != count++) {
        return false;
      }
    }
    return count == ROWS;
  }
}
