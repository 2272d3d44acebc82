import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Types;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;

/**
 * Checks what the JDBC driver of Flight SQL says about Spark: {@code FlightMetadata URL TABLE}. It creates the table.
 * Where Spark can tell the right answer, the program asks Spark. It prints all wrong answers, and then fails.
 */
public class FlightMetadata {
  private static final String CATALOG = "spark_catalog";
  private static final String SCHEMA = "default";
  private static final int NO_LIMIT = Integer.MAX_VALUE;
  private static final int SECONDS_FOR_LISTS = 120;

  /** The driver throws in these methods without asking the server. Flight SQL has no such information. */
  private static final Set<String> NOT_IN_THE_DRIVER =
      Set.of(
          "deletesAreDetected", "insertsAreDetected", "updatesAreDetected",
          "othersDeletesAreVisible", "othersInsertsAreVisible", "othersUpdatesAreVisible",
          "ownDeletesAreVisible", "ownInsertsAreVisible", "ownUpdatesAreVisible",
          "supportsResultSetHoldability");

  /** A type, and what the driver must say. With a {@code value}, no Parquet table can have the type. */
  private record Column(String ddl, String name, int precision, int scale, String value) {
    Column(String ddl, String name, int precision, int scale) {
      this(ddl, name, precision, scale, null);
    }

    boolean isCaseSensitive() {
      return Set.of("STRING", "VARCHAR(7)", "CHAR(3)").contains(ddl);
    }
  }

  private static final List<Column> COLUMNS =
      List.of(
          new Column("BOOLEAN", "BOOLEAN", 1, 0),
          new Column("TINYINT", "TINYINT", 3, 0),
          new Column("SMALLINT", "SMALLINT", 5, 0),
          new Column("INT", "INT", 10, 0),
          new Column("BIGINT", "BIGINT", 19, 0),
          new Column("FLOAT", "FLOAT", 7, 0),
          new Column("DOUBLE", "DOUBLE", 15, 0),
          new Column("DECIMAL(3,2)", "DECIMAL", 3, 2),
          new Column("DECIMAL(38,0)", "DECIMAL", 38, 0),
          new Column("STRING", "STRING", NO_LIMIT, 0),
          new Column("STRING COLLATE UTF8_LCASE", "STRING", NO_LIMIT, 0),
          new Column("VARCHAR(7)", "VARCHAR", 7, 0),
          new Column("CHAR(3)", "CHAR", 3, 0),
          new Column("BINARY", "BINARY", NO_LIMIT, 0),
          new Column("DATE", "DATE", 10, 0),
          new Column("TIME(0)", "TIME", 8, 0),
          new Column("TIME(3)", "TIME", 12, 3),
          new Column("TIMESTAMP", "TIMESTAMP", 26, 6),
          new Column("TIMESTAMP_NTZ", "TIMESTAMP_NTZ", 26, 6),
          new Column("TIMESTAMP_NTZ(9)", "TIMESTAMP_NTZ", 29, 9),
          new Column("TIMESTAMP_LTZ(7)", "TIMESTAMP_LTZ", 27, 7),
          new Column("INTERVAL YEAR TO MONTH", "INTERVAL YEAR TO MONTH", 0, 0),
          new Column("INTERVAL HOUR", "INTERVAL HOUR", 0, 0),
          new Column("INTERVAL DAY TO SECOND", "INTERVAL DAY TO SECOND", 0, 6),
          new Column("ARRAY<INT>", "array<int>", 0, 0),
          new Column("ARRAY<VARIANT>", "array<variant>", 0, 0),
          new Column("MAP<STRING,INT>", "map<string,int>", 0, 0),
          new Column("STRUCT<variant:INT>", "struct<variant:int>", 0, 0),
          new Column("STRUCT<m:MAP<INT,INT>>", "struct<m:map<int,int>>", 0, 0),
          new Column("VARIANT", "VARIANT", 0, 0),
          new Column("GEOMETRY(4326)", "GEOMETRY", 0, 0),
          new Column("GEOGRAPHY(4326)", "GEOGRAPHY", 0, 0),
          new Column("INTERVAL", "INTERVAL", 0, 6, "make_interval(1)"),
          new Column("VOID", "VOID", 0, 0, "NULL"));

  /** One type of each kind for which the driver reads the server's list of conversions. */
  private static final Map<Integer, String> CONVERTIBLE =
      Map.of(
          Types.BIT, "BOOLEAN",
          Types.INTEGER, "INT",
          Types.DECIMAL, "DECIMAL",
          Types.REAL, "FLOAT",
          Types.VARCHAR, "STRING",
          Types.BINARY, "BINARY",
          Types.DATE, "DATE",
          Types.TIMESTAMP, "TIMESTAMP");

  private final String url;
  private final String table;
  private final Connection connection;
  private final Set<String> thrown = new TreeSet<>();
  private final Set<String> problems = new TreeSet<>();

  private FlightMetadata(String url, String table) throws SQLException {
    this.url = url;
    this.table = table;
    connection = DriverManager.getConnection(url);
  }

  public static void main(String[] arguments) {
    boolean hasPassed = false;
    try {
      FlightMetadata test = new FlightMetadata(arguments[0], arguments[1]);
      try {
        test.run();
      } finally {
        test.problems.forEach(System.out::println);
      }
      hasPassed = test.problems.isEmpty();
    } catch (Exception error) {
      error.printStackTrace();
    }
    // Threads of the driver would keep the process alive.
    System.exit(hasPassed ? 0 : 1);
  }

  private void run() throws Exception {
    for (String feature : List.of("timeType", "timestampNanosTypes", "geospatial")) {
      execute("SET spark.sql." + feature + ".enabled = true");
    }
    List<String> stored = new ArrayList<>();
    List<String> selected = new ArrayList<>();
    for (int at = 0; at < COLUMNS.size(); at++) {
      Column column = COLUMNS.get(at);
      if (column.value() == null) {
        stored.add("c" + at + " " + column.ddl());
      }
      selected.add(column.value() == null ? "c" + at : column.value() + " AS c" + at);
    }
    execute("CREATE TABLE " + table + " (" + String.join(", ", stored) + ") USING parquet");
    checkTable(stored.size());
    checkResult("SELECT " + String.join(", ", selected) + " FROM " + table);
    checkCapabilities();
    checkLists();
    callAll(DatabaseMetaData.class, connection.getMetaData(), 0);
    expect("the methods that throw", thrown, new TreeSet<>(NOT_IN_THE_DRIVER));
  }

  private void checkTable(int count) throws SQLException {
    int at = 0;
    try (ResultSet rows = connection.getMetaData().getColumns(CATALOG, SCHEMA, table, "%")) {
      for (; rows.next(); at++) {
        Column column = COLUMNS.get(at);
        expect(
            column.ddl() + " in the table",
            List.of(rows.getString("TYPE_NAME"), rows.getInt("COLUMN_SIZE"), rows.getInt("DECIMAL_DIGITS")),
            List.of(column.name(), column.precision(), column.scale()));
      }
    }
    expect("the number of columns of the table", at, count);
  }

  private void checkResult(String query) throws Exception {
    try (PreparedStatement prepared = connection.prepareStatement(query);
        Statement statement = connection.createStatement();
        ResultSet rows = statement.executeQuery(query)) {
      for (int at = 0; at < COLUMNS.size(); at++) {
        Column column = COLUMNS.get(at);
        boolean isSearchable = isValid("SELECT 1 FROM (%s) WHERE c%d = c%d".formatted(query, at, at));
        int number = at + 1;
        for (ResultSetMetaData found : List.of(prepared.getMetaData(), rows.getMetaData())) {
          expect(
              column.ddl() + " in a result",
              List.of(found.getPrecision(number), found.getScale(number), found.isSearchable(number),
                  found.isCaseSensitive(number), found.isReadOnly(number)),
              List.of(column.precision(), column.scale(), isSearchable, column.isCaseSensitive(), true));
          callAll(ResultSetMetaData.class, found, number);
        }
      }
    }
  }

  private void checkCapabilities() throws SQLException {
    DatabaseMetaData metadata = connection.getMetaData();
    expect("conversions", metadata.supportsConvert(), true);
    for (var from : CONVERTIBLE.entrySet()) {
      for (var to : CONVERTIBLE.entrySet()) {
        String cast = "SELECT CAST(CAST(NULL AS %s) AS %s)".formatted(from.getValue(), to.getValue());
        expect(cast, metadata.supportsConvert(from.getKey(), to.getKey()), isValid(cast));
      }
    }
    String ids = "SELECT * FROM range(1) ";
    expect("left joins", metadata.supportsLimitedOuterJoins(), isValid(ids + "LEFT JOIN range(1) USING (id)"));
    expect("full joins", metadata.supportsFullOuterJoins(), isValid(ids + "FULL JOIN range(1) USING (id)"));
    expect("IN", metadata.supportsSubqueriesInIns(), isValid(ids + "WHERE id IN (SELECT 1)"));
    expect("ALL", metadata.supportsSubqueriesInQuantifieds(), isValid(ids + "WHERE id > ALL (SELECT 1)"));
  }

  private void checkLists() throws Exception {
    Set<String> keywords = firstColumn("SELECT keyword FROM sql_keywords()");
    Set<String> functions = firstColumn("SHOW SYSTEM FUNCTIONS");
    // A connection keeps its first answer, for which the coordinator does not wait long.
    long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(SECONDS_FOR_LISTS);
    while (true) {
      try (Connection fresh = DriverManager.getConnection(url)) {
        DatabaseMetaData metadata = fresh.getMetaData();
        keywords.removeAll(names(metadata.getSQLKeywords()));
        if (keywords.isEmpty() || System.nanoTime() > deadline) {
          expect("missing keywords", keywords, Set.of());
          Map.of(
                  "HYPOT", names(metadata.getNumericFunctions()),
                  "LPAD", names(metadata.getStringFunctions()),
                  "CURRENT_USER", names(metadata.getSystemFunctions()),
                  "DATE_TRUNC", names(metadata.getTimeDateFunctions()))
              .forEach(
                  (example, names) -> {
                    expect(example + " is listed", names.contains(example), true);
                    names.removeAll(functions);
                    expect("functions that Spark lacks", names, Set.of());
                  });
          return;
        }
      }
      Thread.sleep(500);
    }
  }

  /** Calls each method, and reads the results that it returns. {@code column} is for {@link ResultSetMetaData}. */
  private void callAll(Class<?> type, Object metadata, int column) throws Exception {
    for (Method method : type.getDeclaredMethods()) {
      if (Modifier.isStatic(method.getModifiers())) {
        continue;
      }
      Object answer;
      try {
        answer = method.invoke(metadata, argumentsOf(method, column));
      } catch (InvocationTargetException error) {
        thrown.add(method.getName());
        if (!NOT_IN_THE_DRIVER.contains(method.getName())) {
          problems.add(method.getName() + ": " + error.getCause());
        }
        continue;
      }
      if (answer instanceof ResultSet rows) {
        try (rows) {
          int count = rows.getMetaData().getColumnCount();
          for (int number = 1; number <= count; number++) {
            callAll(ResultSetMetaData.class, rows.getMetaData(), number);
          }
          while (rows.next()) {
            for (int number = 1; number <= count; number++) {
              rows.getObject(number);
            }
          }
        }
      }
    }
  }

  private Object[] argumentsOf(Method method, int column) {
    // Only getCrossReference has more than four names: those of two tables.
    List<String> names =
        method.getName().equals("getCrossReference")
            ? List.of(CATALOG, SCHEMA, table, CATALOG, SCHEMA, table)
            : List.of(CATALOG, SCHEMA, table, "%");
    int number =
        method.getDeclaringClass() == ResultSetMetaData.class
            ? column
            : method.getName().contains("Isolation") ? Connection.TRANSACTION_NONE : ResultSet.TYPE_FORWARD_ONLY;
    Object[] arguments = new Object[method.getParameterCount()];
    for (int at = 0; at < arguments.length; at++) {
      Class<?> type = method.getParameterTypes()[at];
      if (type == String.class) {
        arguments[at] = names.get(at);
      } else if (type == int.class) {
        arguments[at] = number;
      } else if (type == boolean.class) {
        arguments[at] = true;
      }
    }
    return arguments;
  }

  private void expect(String what, Object found, Object expected) {
    if (!Objects.equals(found, expected)) {
      problems.add(what + ": " + found + ", not " + expected);
    }
  }

  private void execute(String sql) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      statement.execute(sql);
    }
  }

  /** A query that Spark refuses is prepared with a placeholder for its columns. */
  private boolean isValid(String query) throws SQLException {
    try (PreparedStatement prepared = connection.prepareStatement(query)) {
      return !prepared.getMetaData().getColumnName(1).equals("result");
    }
  }

  private Set<String> firstColumn(String query) throws SQLException {
    Set<String> values = new TreeSet<>();
    try (Statement statement = connection.createStatement();
        ResultSet rows = statement.executeQuery(query)) {
      while (rows.next()) {
        values.add(rows.getString(1).toUpperCase(Locale.ROOT));
      }
    }
    return values;
  }

  private static Set<String> names(String list) {
    return new TreeSet<>(List.of(list.split(", ")));
  }
}
