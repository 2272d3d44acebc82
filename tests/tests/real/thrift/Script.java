import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;

/** {@code Script URL FILE}: prints what JDBC sees, in lines of a name, a tab and a value. */
class Script {
  public static void main(String[] arguments) throws Exception {
    try (Connection connection =
        DriverManager.getConnection(arguments[0], "alice", "alice-password")) {
      Statement statement = connection.createStatement();
      statement.setFetchSize(4);
      for (String sql : Files.readString(Path.of(arguments[1])).split(";\n")) {
        show(sql, () -> statement.executeQuery(sql));
      }
      showMetadata(connection.getMetaData());
      show("isValid", () -> connection.isValid(30));
      show("getSchema", connection::getSchema);
      PreparedStatement prepared = connection.prepareStatement("FROM items WHERE name = ?");
      prepared.setString(1, "pen");
      show("parameters", prepared::executeQuery);
      ResultSet rows =
          connection
              .createStatement(ResultSet.TYPE_SCROLL_INSENSITIVE, ResultSet.CONCUR_READ_ONLY)
              .executeQuery("FROM range(3)");
      rows.next();
      rows.beforeFirst();
      show("beforeFirst", () -> rows);
      statement.setQueryTimeout(1);
      String slow = "SELECT max(md5(repeat(string(id), 99999))) FROM range(0, 40000, 1, 400)";
      show("setQueryTimeout", () -> statement.executeQuery(slow));
    }
    // A thread of the driver can keep Java running.
    System.exit(0);
  }

  private static void showMetadata(DatabaseMetaData all) {
    show("product", () -> all.getDatabaseProductName() + " " + all.getDatabaseProductVersion());
    show("getCatalogs", all::getCatalogs);
    show("getSchemas", () -> all.getSchemas(null, "sa_e%"));
    show("getTables", () -> all.getTables(null, "sales", "%", null));
    show("getTables, views", () -> all.getTables("", "sales", "c%", new String[] {"VIEW"}));
    show("getColumns", () -> all.getColumns(null, "sales", "items", null));
    show("getColumns, view", () -> all.getColumns("spark_catalog", "sales", "cheap", "na%"));
    show("getTableTypes", all::getTableTypes);
    show("getTypeInfo", all::getTypeInfo);
    show("getFunctions", () -> all.getFunctions(null, "sales", "uppe%"));
    show("getPrimaryKeys", () -> all.getPrimaryKeys(null, "sales", "items"));
    show("getCrossReference", () -> all.getCrossReference("", "sales", "items", "", "sales", "x"));
  }

  private static void show(String name, Callable<Object> call) {
    try {
      Object answer = call.call();
      if (answer instanceof ResultSet rows) {
        showColumns(name, rows);
      } else {
        System.out.println(name + "\t" + answer);
      }
    } catch (Exception error) {
      String state = error instanceof SQLException it ? it.getSQLState() : error.getMessage();
      System.out.println(name + "\t" + error.getClass().getSimpleName() + " " + state);
    }
  }

  private static void showColumns(String name, ResultSet rows) throws SQLException {
    ResultSetMetaData schema = rows.getMetaData();
    List<List<Object>> columns = new ArrayList<>();
    for (int at = 1; at <= schema.getColumnCount(); at++) {
      String size = "(" + schema.getPrecision(at) + "," + schema.getScale(at) + ")";
      columns.add(new ArrayList<>(List.of(schema.getColumnTypeName(at) + size)));
    }
    while (rows.next()) {
      for (int at = 1; at <= columns.size(); at++) {
        columns.get(at - 1).add(rows.getString(at));
      }
    }
    for (int at = 1; at <= columns.size(); at++) {
      String line = name + ": " + at + " " + schema.getColumnName(at) + "\t" + columns.get(at - 1);
      System.out.println(line.replace('\n', ' '));
    }
  }
}
