import java.lang.reflect.InvocationTargetException;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.Driver;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.Statement;
import java.sql.Types;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Makes the calls of DBeaver to a JDBC driver, in DBeaver's order: {@code DBeaver URL TOKEN [SCHEMA]}. The schema needs
 * the table {@code mydata} of {@code cargo dev}. At the end it prints all calls that failed. The program itself fails
 * if DBeaver would show one of these errors, unless the driver does not support the call.
 *
 * <p>The calls, and what DBeaver does if one fails, are from the source code of DBeaver 24.2: its generic driver, and
 * the classes that the methods name.
 */
public class DBeaver {
  private static final String CATALOG = "spark_catalog";
  private static final String TABLE = "mydata";
  private static final String ALL = "%";
  /** DBeaver reads only so many rows of a result at first. */
  private static final int FIRST_ROWS = 200;
  private static final String LONG_QUERY =
      "SELECT id, reflect('java.lang.Thread', 'sleep', bigint(900000)) AS slept FROM range(0, 1, 1, 1)";
  private static final int SECONDS_TO_CANCEL = 60;

  /** What DBeaver does if a call fails. */
  private enum OnError {
    /** It uses a default, or leaves something out. The user sees nothing. */
    GO_ON,
    /** As GO_ON if the driver does not support the call, otherwise as SHOW. */
    GO_ON_IF_UNSUPPORTED,
    SHOW
  }

  private final String url;
  private final String token;
  private final String schema;
  private final Set<String> failures = new LinkedHashSet<>();
  private boolean isUsable = true;

  private DBeaver(String url, String token, String schema) {
    this.url = url;
    this.token = token;
    this.schema = schema;
  }

  public static void main(String[] arguments) throws Exception {
    var schema = arguments.length > 2 ? arguments[2] : "default";
    var dbeaver = new DBeaver(arguments[0], arguments[1], schema);
    dbeaver.run();
    dbeaver.failures.forEach(System.out::println);
    // Threads of the driver would keep the process alive.
    System.exit(dbeaver.isUsable ? 0 : 1);
  }

  private void run() throws Exception {
    // DBeaver has one connection for data, one for the tree and its lists, and one for each editor.
    var forData = connect();
    var forTree = connect();
    var metaData = forTree.getMetaData();
    readSettings(metaData);
    openTree(metaData);
    openTable(metaData);
    refreshSchema(metaData);
    openProcedures(metaData);
    showData(forData);
    var forEditor = connect();
    var catalog = call(OnError.GO_ON, "getCatalog", forData::getCatalog);
    if (catalog != null) {
      call(OnError.GO_ON, "setCatalog", () -> done(() -> forEditor.setCatalog(catalog)));
    }
    runInEditor(forEditor);
    runWithParameter(forEditor);
    cancel(forEditor);
    // DBeaver asks this from time to time, and connects again after a no.
    check("isValid", true, call(OnError.SHOW, "isValid", () -> forEditor.isValid(10)));
    for (var connection : List.of(forEditor, forTree, forData)) {
      call(OnError.GO_ON, "close", () -> done(connection::close));
    }
  }

  /** As {@code JDBCDataSource}, {@code JDBCExecutionContext} and {@code GenericExecutionContext}. */
  private Connection connect() throws Exception {
    var isSpark = url.startsWith("jdbc:sc:");
    var driverClass = isSpark
        ? "org.apache.spark.sql.connect.client.jdbc.SparkConnectDriver"
        : "org.apache.arrow.driver.jdbc.ArrowFlightJdbcDriver";
    var driver = (Driver) Class.forName(driverClass).getDeclaredConstructor().newInstance();
    // Spark's driver ignores the user and the password, so the URL has the token.
    var login = new Properties();
    login.setProperty("user", "dbeaver");
    login.setProperty("password", token);
    var address = isSpark ? url + "/;token=" + token : url;
    call(OnError.GO_ON, "acceptsURL", () -> driver.acceptsURL(address));
    var connection = driver.connect(address, login);
    call(OnError.GO_ON, "setAutoCommit", () -> done(() -> connection.setAutoCommit(true)));
    call(OnError.GO_ON, "getAutoCommit", connection::getAutoCommit);
    var catalog = call(OnError.GO_ON, "getCatalog", connection::getCatalog);
    if (catalog == null || catalog.isEmpty()) {
      call(OnError.GO_ON, "getSchema", connection::getSchema);
    }
    return connection;
  }

  /** As {@code JDBCSQLDialect} and {@code JDBCDataSourceInfo}, which have a default for everything. */
  private void readSettings(DatabaseMetaData metaData) throws Exception {
    var settings = new HashMap<String, Object>();
    for (var name : List.of(
        "getDatabaseMajorVersion", "getDatabaseMinorVersion", "getIdentifierQuoteString", "getSQLStateType",
        "supportsCorrelatedSubqueries", "supportsSubqueriesInComparisons", "supportsSubqueriesInExists",
        "supportsSubqueriesInIns", "supportsSubqueriesInQuantifieds", "supportsMixedCaseIdentifiers",
        "supportsMixedCaseQuotedIdentifiers", "storesUpperCaseIdentifiers", "storesLowerCaseIdentifiers",
        "storesUpperCaseQuotedIdentifiers", "storesLowerCaseQuotedIdentifiers", "getSearchStringEscape",
        "getCatalogSeparator", "supportsCatalogsInDataManipulation", "supportsCatalogsInTableDefinitions",
        "supportsCatalogsInProcedureCalls", "supportsCatalogsInIndexDefinitions",
        "supportsCatalogsInPrivilegeDefinitions", "supportsSchemasInDataManipulation",
        "supportsSchemasInTableDefinitions", "supportsSchemasInProcedureCalls", "supportsSchemasInIndexDefinitions",
        "supportsSchemasInPrivilegeDefinitions", "getExtraNameCharacters", "isCatalogAtStart", "getSQLKeywords",
        "getNumericFunctions", "getStringFunctions", "getSystemFunctions", "getTimeDateFunctions",
        "getDatabaseProductName", "getDatabaseProductVersion", "getDriverName", "getDriverVersion", "getSchemaTerm",
        "getProcedureTerm", "getCatalogTerm", "supportsBatchUpdates", "supportsTransactions")) {
      var getter = DatabaseMetaData.class.getMethod(name);
      settings.put(name, call(OnError.GO_ON, name, () -> getter.invoke(metaData)));
    }
    check("the quote of names", "`", settings.get("getIdentifierQuoteString"));
    check("transactions", false, settings.get("supportsTransactions"));
  }

  /** As {@code GenericDataSource.initialize} and {@code GenericMetaModel}: catalogs, schemas and tables. */
  private void openTree(DatabaseMetaData metaData) {
    list(OnError.GO_ON, "getTypeInfo", metaData::getTypeInfo, "TYPE_NAME", "DATA_TYPE", "LOCAL_TYPE_NAME",
        "UNSIGNED_ATTRIBUTE", "SEARCHABLE", "PRECISION", "MINIMUM_SCALE", "MAXIMUM_SCALE");
    var catalogs = list(OnError.GO_ON, "getCatalogs", metaData::getCatalogs, "TABLE_CAT");
    check("the catalog", true, catalogs.contains(Map.of("TABLE_CAT", CATALOG)));
    var schemas = list(OnError.GO_ON, "getSchemas", () -> metaData.getSchemas(CATALOG, ALL), "TABLE_SCHEM",
        "TABLE_CATALOG");
    check("the schema", true, schemas.contains(Map.of("TABLE_SCHEM", schema, "TABLE_CATALOG", CATALOG)));
    list(OnError.SHOW, "getTableTypes", metaData::getTableTypes, "TABLE_TYPE");
    var tables = list(OnError.SHOW, "getTables", () -> metaData.getTables(CATALOG, schema, ALL, null), "TABLE_NAME",
        "TABLE_TYPE", "TABLE_SCHEM", "REMARKS");
    var types = tables.stream().filter(it -> TABLE.equals(it.get("TABLE_NAME"))).map(it -> it.get("TABLE_TYPE"));
    check("the type of the table", List.of("TABLE"), types.toList());
  }

  /** As {@code TableCache}, {@code JDBCCompositeCache} and {@code GenericTableBase}: what is below a table. */
  private void openTable(DatabaseMetaData metaData) {
    var columns = list(OnError.SHOW, "getColumns", () -> metaData.getColumns(CATALOG, schema, TABLE, ALL),
        "COLUMN_NAME", "DATA_TYPE", "SOURCE_DATA_TYPE", "TYPE_NAME", "COLUMN_SIZE", "NULLABLE", "DECIMAL_DIGITS",
        "NUM_PREC_RADIX", "COLUMN_DEF", "REMARKS", "CHAR_OCTET_LENGTH", "ORDINAL_POSITION", "IS_AUTOINCREMENT",
        "IS_GENERATEDCOLUMN");
    var found = columns.stream().map(it -> it.get("COLUMN_NAME") + " " + it.get("DATA_TYPE"));
    var expected = List.of(
        "id " + Types.BIGINT, "name " + Types.VARCHAR, "amount " + Types.DECIMAL, "day " + Types.DATE);
    check("the columns", expected, found.toList());
    listKeys(OnError.GO_ON_IF_UNSUPPORTED, metaData, TABLE);
    list(OnError.GO_ON_IF_UNSUPPORTED, "getExportedKeys", () -> metaData.getExportedKeys(CATALOG, schema, TABLE),
        "PKTABLE_NAME", "FKTABLE_NAME", "KEY_SEQ");
  }

  /** As {@code GenericObjectContainer.cacheStructure}, after F5: columns and keys of all tables at once. */
  private void refreshSchema(DatabaseMetaData metaData) {
    list(OnError.GO_ON, "getColumns of all tables", () -> metaData.getColumns(CATALOG, schema, ALL, ALL),
        "TABLE_NAME", "COLUMN_NAME");
    listKeys(OnError.GO_ON, metaData, ALL);
  }

  private void listKeys(OnError onError, DatabaseMetaData metaData, String table) {
    list(onError, "getPrimaryKeys", () -> metaData.getPrimaryKeys(CATALOG, schema, table), "TABLE_NAME", "PK_NAME",
        "COLUMN_NAME", "KEY_SEQ");
    list(onError, "getImportedKeys", () -> metaData.getImportedKeys(CATALOG, schema, table), "PKTABLE_NAME",
        "FKTABLE_NAME", "KEY_SEQ");
    list(onError, "getIndexInfo", () -> metaData.getIndexInfo(CATALOG, schema, table, false, true), "TABLE_NAME",
        "INDEX_NAME", "NON_UNIQUE", "CARDINALITY", "TYPE");
  }

  /** As {@code GenericMetaModel.loadProcedures}, which can do without functions. */
  private void openProcedures(DatabaseMetaData metaData) {
    list(OnError.GO_ON, "getFunctions", () -> metaData.getFunctions(CATALOG, schema, ALL), "FUNCTION_NAME",
        "SPECIFIC_NAME", "FUNCTION_TYPE", "REMARKS");
    list(OnError.SHOW, "getProcedures", () -> metaData.getProcedures(CATALOG, schema, ALL), "PROCEDURE_NAME",
        "SPECIFIC_NAME", "PROCEDURE_TYPE", "REMARKS");
  }

  /** As {@code JDBCTable.readData} and {@code JDBCTable.countData}. */
  private void showData(Connection connection) {
    var table = String.format("`%s`.`%s`.`%s`", CATALOG, schema, TABLE);
    var rows = query(connection, "SELECT * FROM " + table);
    check("the number of first rows", FIRST_ROWS, rows.size());
    call(OnError.SHOW, "the number of rows", () -> {
      try (var statement = prepare(connection, "SELECT COUNT(*) FROM " + table)) {
        statement.execute();
        var result = statement.getResultSet();
        result.next();
        check("the number of rows", 1000L, result.getObject(1));
        return null;
      }
    });
  }

  /** As {@code SQLQueryJob}. DBeaver itself writes the value of a parameter, such as {@code :id}, into the text. */
  private void runInEditor(Connection connection) {
    query(connection, "USE `" + schema + "`");
    var rows = query(connection, "SELECT name FROM " + TABLE + " WHERE id = 7");
    check("a row", List.of(List.of("name-7")), rows);
  }

  private void runWithParameter(Connection connection) {
    call(OnError.SHOW, "a query with a parameter", () -> {
      try (var statement = prepare(connection, "SELECT name FROM " + TABLE + " WHERE id = ?")) {
        // The driver of Flight SQL can only pass text.
        statement.setString(1, "7");
        statement.execute();
        var result = statement.getResultSet();
        result.next();
        check("a row of a query with a parameter", "name-7", result.getString(1));
        return null;
      }
    });
  }

  /** Cancels a query from another thread, as the user does: after each second, until the query has ended. */
  private void cancel(Connection connection) {
    call(OnError.SHOW, "cancel", () -> {
      var statement = createStatement(connection);
      var query = CompletableFuture.supplyAsync(() -> errorOfLongQuery(statement));
      var cancelling = CompletableFuture.supplyAsync(() -> {
        while (true) {
          try {
            return query.get(1, TimeUnit.SECONDS);
          } catch (TimeoutException stillRuns) {
            // The first time the driver may not know the query yet, and refuse.
            call(OnError.GO_ON, "the first cancel", () -> done(statement::cancel));
          } catch (Exception error) {
            return error.toString();
          }
        }
      });
      // Some drivers let cancel itself wait for the query.
      var error = cancelling.get(SECONDS_TO_CANCEL, TimeUnit.SECONDS);
      check("the query was cancelled: " + error, true, error.matches("(?is).*(cancel|closed).*"));
      statement.close();
      return null;
    });
  }

  private static String errorOfLongQuery(Statement statement) {
    try {
      statement.execute(LONG_QUERY);
      // Spark's driver waits only here.
      statement.getResultSet().next();
      return "none";
    } catch (SQLException error) {
      return error.getMessage();
    }
  }

  /** As {@code JDBCConnectionImpl.prepareStatement} for scripts. */
  private static Statement createStatement(Connection connection) throws SQLException {
    try {
      return connection.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_READ_ONLY);
    } catch (SQLFeatureNotSupportedException | RuntimeException error) {
      return connection.createStatement();
    }
  }

  /** As {@code JDBCConnectionImpl.prepareStatement} for queries. */
  private static PreparedStatement prepare(Connection connection, String sql) throws SQLException {
    try {
      return connection.prepareStatement(sql, ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_READ_ONLY);
    } catch (SQLFeatureNotSupportedException | UnsupportedOperationException error) {
      return connection.prepareStatement(sql);
    }
  }

  /** Runs a statement, and returns its first rows. */
  private List<List<Object>> query(Connection connection, String sql) {
    var rows = new ArrayList<List<Object>>();
    call(OnError.SHOW, sql, () -> {
      try (var statement = createStatement(connection)) {
        call(OnError.GO_ON, "setMaxRows", () -> done(() -> statement.setMaxRows(FIRST_ROWS)));
        // Only if the user has set them.
        call(OnError.GO_ON, "setFetchSize", () -> done(() -> statement.setFetchSize(FIRST_ROWS)));
        call(OnError.GO_ON, "setQueryTimeout", () -> done(() -> statement.setQueryTimeout(600)));
        if (statement.execute(sql)) {
          try (var result = statement.getResultSet()) {
            var types = columnTypes(result.getMetaData());
            while (rows.size() < FIRST_ROWS && result.next()) {
              rows.add(values(result, types));
            }
          }
        } else {
          call(OnError.GO_ON, "getUpdateCount", () -> updateCount(statement));
        }
        // Only if the user has switched on several results for the driver.
        call(OnError.SHOW, "getMoreResults", statement::getMoreResults);
        call(OnError.GO_ON, "getWarnings of a statement", statement::getWarnings);
      }
      call(OnError.GO_ON, "getWarnings of a connection", connection::getWarnings);
      call(OnError.GO_ON, "clearWarnings of a connection", () -> done(connection::clearWarnings));
      return null;
    });
    return rows;
  }

  private static long updateCount(Statement statement) throws SQLException {
    try {
      return statement.getLargeUpdateCount();
    } catch (SQLException | RuntimeException error) {
      return statement.getUpdateCount();
    }
  }

  /** As {@code JDBCColumnMetaData}. */
  private List<Integer> columnTypes(ResultSetMetaData metaData) throws Exception {
    var types = new ArrayList<Integer>();
    for (int i = 1; i <= metaData.getColumnCount(); i++) {
      int column = i;
      metaData.getColumnLabel(column);
      metaData.getColumnName(column);
      for (var name : List.of("isWritable", "getTableName", "getCatalogName", "getSchemaName", "isNullable",
          "getColumnDisplaySize", "getColumnTypeName", "isAutoIncrement", "getPrecision", "getScale")) {
        var getter = ResultSetMetaData.class.getMethod(name, int.class);
        call(OnError.GO_ON, name, () -> getter.invoke(metaData, column));
      }
      types.add(call(OnError.GO_ON, "getColumnType", () -> metaData.getColumnType(column)));
    }
    return types;
  }

  /** As {@code JDBCDateTimeValueHandler}, {@code JDBCNumberValueHandler} and {@code JDBCStringValueHandler}. */
  private static List<Object> values(ResultSet row, List<Integer> types) throws SQLException {
    var values = new ArrayList<>();
    for (int i = 0; i < types.size(); i++) {
      var isDate = types.get(i) != null && types.get(i) == Types.DATE;
      values.add(isDate ? row.getDate(i + 1) : row.getObject(i + 1));
      row.wasNull();
    }
    return values;
  }

  /** Reads these columns of a list, as {@code GenericUtils} does: a column that cannot be read is left out. */
  private List<Map<String, Object>> list(
      OnError onError, String name, Callable<ResultSet> list, String... columns) {
    var rows = new ArrayList<Map<String, Object>>();
    call(onError, name, () -> {
      try (var result = list.call()) {
        while (result.next()) {
          var row = new HashMap<String, Object>();
          for (var column : columns) {
            row.put(column, call(OnError.GO_ON, name + " " + column, () -> value(result, column)));
          }
          rows.add(row);
        }
        return null;
      }
    });
    return rows;
  }

  private static Object value(ResultSet row, String column) throws SQLException {
    return switch (column) {
      case "DATA_TYPE", "SOURCE_DATA_TYPE", "NULLABLE", "DECIMAL_DIGITS", "NUM_PREC_RADIX", "ORDINAL_POSITION",
          "SEARCHABLE", "PRECISION", "MINIMUM_SCALE", "MAXIMUM_SCALE", "KEY_SEQ", "TYPE", "FUNCTION_TYPE",
          "PROCEDURE_TYPE" -> row.getInt(column);
      case "COLUMN_SIZE", "CHAR_OCTET_LENGTH", "CARDINALITY" -> row.getLong(column);
      case "UNSIGNED_ATTRIBUTE", "NON_UNIQUE" -> row.getBoolean(column);
      default -> row.getString(column);
    };
  }

  private interface Action {
    void run() throws Exception;
  }

  /** Runs what has no result, for {@link #call}. */
  private static Void done(Action action) throws Exception {
    action.run();
    return null;
  }

  /** Makes a call, and returns null if it fails. */
  private <T> T call(OnError onError, String name, Callable<T> call) {
    try {
      return call.call();
    } catch (Throwable thrown) {
      // The getters are called by reflection.
      var error = thrown instanceof InvocationTargetException ? thrown.getCause() : thrown;
      var isUnsupported =
          error instanceof SQLFeatureNotSupportedException || error instanceof UnsupportedOperationException;
      var isShown = onError == OnError.SHOW || onError == OnError.GO_ON_IF_UNSUPPORTED && !isUnsupported;
      isUsable &= !isShown || isUnsupported;
      failures.add((isShown ? "shown: " : "ignored: ") + name + ": " + error);
      return null;
    }
  }

  private void check(String what, Object expected, Object found) {
    if (!expected.equals(found)) {
      isUsable = false;
      failures.add("wrong: " + what + ": " + found + ", not " + expected);
    }
  }
}
