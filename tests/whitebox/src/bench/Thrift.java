import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * Measures for {@code libra-bench thrift}: {@code Thrift LIBRA_PORT PEER_PORT COORDINATOR_PID}.
 * Prints lines of a measure, a side and a value, with tabs between them.
 */
class Thrift {
  private static final int CLIENTS = 8;

  private record Side(String name, List<Connection> connections) {}

  private interface Work {
    void run(List<Connection> connections) throws Exception;
  }

  public static void main(String[] arguments) throws Exception {
    List<Side> sides = List.of(connect("libra", arguments[0]), connect("peer", arguments[1]));
    inTurns("warm-up", sides, 3, Thrift::manyStatements);
    inTurns("SELECT 1", sides, 100, it -> read(it.get(0), "SELECT 1", 1));
    inTurns("200 statements of 8 clients", sides, 3, Thrift::manyStatements);
    inTurns("1,000,000 rows", sides, 5, it -> readRows(it.get(0), 1_000_000));
    printPeakMemory(arguments[2]);
    for (int count : List.of(3_000_000, 12_000_000)) {
      readRows(sides.get(0).connections.get(0), count);
      printPeakMemory(arguments[2]);
    }
    System.exit(0);
  }

  private static Side connect(String name, String port) throws SQLException {
    String url = "jdbc:hive2://127.0.0.1:" + port + "/?spark.libra.resultCache.enabled=false";
    List<Connection> connections = new ArrayList<>();
    while (connections.size() < CLIENTS) {
      connections.add(DriverManager.getConnection(url, "user" + connections.size(), ""));
    }
    return new Side(name, connections);
  }

  private static void inTurns(String name, List<Side> sides, int turns, Work work)
      throws Exception {
    for (int turn = 0; turn < turns; turn++) {
      for (Side side : sides) {
        long began = System.nanoTime();
        work.run(side.connections);
        System.out.println(name + "\t" + side.name + "\t" + (System.nanoTime() - began) / 1e6);
      }
    }
  }

  private static void manyStatements(List<Connection> connections) throws Exception {
    List<Callable<Void>> clients = new ArrayList<>();
    for (Connection connection : connections) {
      clients.add(
          () -> {
            for (int done = 0; done < 200 / CLIENTS; done++) {
              read(connection, "SELECT 1", 1);
            }
            return null;
          });
    }
    ExecutorService threads = Executors.newFixedThreadPool(CLIENTS);
    var outcomes = threads.invokeAll(clients);
    threads.shutdown();
    for (var outcome : outcomes) {
      outcome.get();
    }
  }

  private static void readRows(Connection connection, int count) throws SQLException {
    String columns = "id + 1, id / 7, concat('name ', id), date_from_unix_date(int(id % 20000))";
    read(connection, "SELECT " + columns + " FROM range(" + count + ")", count);
  }

  /** The first column must count from 1 to {@code count}. */
  private static void read(Connection connection, String sql, int count) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      ResultSet rows = statement.executeQuery(sql);
      for (int row = 1; row <= count; row++) {
        if (!rows.next() || rows.getLong(1) != row) {
          throw new SQLException("row " + row + " is missing: " + sql);
        }
      }
      if (rows.next()) {
        throw new SQLException("too many rows: " + sql);
      }
    }
  }

  private static void printPeakMemory(String pid) throws Exception {
    String status = Files.readString(Path.of("/proc", pid, "status"));
    long kibibytes = Long.parseLong(status.replaceAll("(?s).*VmHWM:\\s*(\\d+).*", "$1"));
    System.out.println("peak memory\tlibra\t" + kibibytes / 1024);
  }
}
