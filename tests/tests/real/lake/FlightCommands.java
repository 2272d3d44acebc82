import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;

/** Checks the counts and rows that the JDBC driver of Flight SQL gets from commands: {@code FlightCommands PORT}. */
public class FlightCommands {
  private static final List<String> PROBLEMS = new ArrayList<>();

  public static void main(String[] arguments) {
    String url = "jdbc:arrow-flight-sql://127.0.0.1:" + arguments[0] + "?useEncryption=false";
    try {
      Connection connection = DriverManager.getConnection(url);
      checkCommands(connection);
      checkFormats(connection.createStatement());
    } catch (Exception error) {
      error.printStackTrace();
      PROBLEMS.add(error.toString());
    }
    PROBLEMS.forEach(System.out::println);
    // Threads of the driver would keep the process alive.
    System.exit(PROBLEMS.isEmpty() ? 0 : 1);
  }

  private static void checkCommands(Connection connection) throws SQLException {
    Statement statement = connection.createStatement();
    expect("an assignment", statement.executeUpdate("SET my.key=kept"), 0);
    expect("a setting", column(statement, "SET my.key", "value"), List.of("kept"));
    String immediate = "EXECUTE IMMEDIATE 'SELECT 41 AS a, 42 AS b'";
    expect("EXECUTE IMMEDIATE", column(statement, immediate, "b"), List.of("42"));
    expect("a script", column(statement, "BEGIN SELECT 7 AS a; END", "a"), List.of("7"));
    try (PreparedStatement prepared = connection.prepareStatement(immediate);
        ResultSet rows = prepared.executeQuery()) {
      expect("the columns of a prepared command", rows.getMetaData().getColumnCount(), 2);
      expect("its row", rows.next() ? rows.getInt("a") : null, 41);
    }

    // A command that may return rows runs exactly once, with each method.
    statement.execute("DECLARE runs INT DEFAULT 0");
    String count = "BEGIN SET session.runs = runs + 1; END";
    statement.execute(count);
    statement.executeUpdate(count);
    connection.prepareStatement(count).execute();
    connection.prepareStatement(count).executeUpdate();
    expect("the runs", column(statement, "SELECT runs", "runs"), List.of("4"));
  }

  private static void checkFormats(Statement statement) throws SQLException {
    statement.execute("CREATE TABLE counts USING delta AS SELECT id FROM range(0, 3, 1, 1)");
    String merge =
        "MERGE INTO counts t USING (SELECT id FROM range(1, 5, 1, 1)) s ON t.id = s.id"
            + " WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT *";
    expect("MERGE", statement.executeUpdate(merge), 4);
    String optimize = "OPTIMIZE counts";
    expect("OPTIMIZE", column(statement, optimize, "path").size(), 1);

    statement.execute("CREATE SCHEMA ice.commands");
    statement.execute("CREATE TABLE ice.commands.t USING iceberg AS SELECT 1 AS id");
    String call = "CALL ice.system.ancestors_of('commands.t')";
    expect("CALL", column(statement, call, "snapshot_id").size(), 1);
  }

  /** The values of one column. Null if the statement has no result set. */
  private static List<String> column(Statement statement, String sql, String name)
      throws SQLException {
    if (!statement.execute(sql)) {
      return null;
    }
    List<String> values = new ArrayList<>();
    try (ResultSet rows = statement.getResultSet()) {
      while (rows.next()) {
        values.add(rows.getString(name));
      }
    }
    return values;
  }

  private static void expect(String what, Object found, Object expected) {
    if (!Objects.equals(found, expected)) {
      PROBLEMS.add(what + ": " + found + ", not " + expected);
    }
  }
}
