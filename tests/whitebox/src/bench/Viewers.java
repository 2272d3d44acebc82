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
import java.util.concurrent.Executors;

/**
 * Refreshes a dashboard for {@code libra-bench result-cache}: {@code Viewers URL USER PASSWORD TPCH_DIRECTORY
 * VIEWERS WARM_UP_SECONDS SECONDS [STATEMENT...]}. The statements run first. With 0 seconds, each
 * viewer gets the dashboard once. Prints the queries a second, then the milliseconds of each
 * refresh.
 */
class Viewers {
  private static final List<String> QUERIES = new ArrayList<>();

  public static void main(String[] arguments) throws Exception {
    for (int number = 1; number <= 12; number++) {
      String text = Files.readString(Path.of(arguments[3], "q" + number + ".sql"));
      QUERIES.add(text.strip().replaceFirst(";$", ""));
    }
    List<Connection> viewers = new ArrayList<>();
    while (viewers.size() < Integer.parseInt(arguments[4])) {
      Connection connection = DriverManager.getConnection(arguments[0], arguments[1], arguments[2]);
      if (!connection.isValid(600) || read(connection, "SELECT 1") != 1) {
        throw new SQLException("the connection test has failed");
      }
      viewers.add(connection);
    }
    if (!arguments[5].equals("0")) {
      refresh(viewers, System.nanoTime(), Long.parseLong(arguments[5]));
    }
    long began = System.nanoTime();
    for (int at = 7; at < arguments.length; at++) {
      viewers.get(0).createStatement().execute(arguments[at]);
    }
    List<Double> waits = refresh(viewers, began, Long.parseLong(arguments[6]));
    System.out.println(QUERIES.size() * waits.size() / ((System.nanoTime() - began) / 1e9));
    waits.forEach(System.out::println);
    for (Connection viewer : viewers) {
      viewer.close();
    }
  }

  private static List<Double> refresh(List<Connection> viewers, long began, long seconds)
      throws Exception {
    List<Callable<List<Double>>> work = new ArrayList<>();
    for (Connection viewer : viewers) {
      int number = work.size();
      work.add(() -> view(viewer, number, began + seconds * 1_000_000_000));
    }
    var threads = Executors.newCachedThreadPool();
    var outcomes = threads.invokeAll(work);
    threads.shutdown();
    List<Double> waits = new ArrayList<>();
    for (var outcome : outcomes) {
      waits.addAll(outcome.get());
    }
    return waits;
  }

  private static List<Double> view(Connection connection, int viewer, long until)
      throws SQLException {
    List<Double> waits = new ArrayList<>();
    do {
      long began = System.nanoTime();
      for (int done = 0; done < QUERIES.size(); done++) {
        String sql = QUERIES.get((viewer + done) % QUERIES.size());
        if (read(connection, "-- Metabase:: userID: " + viewer + "\n" + sql) == 0) {
          throw new SQLException("no rows: " + sql);
        }
      }
      waits.add((System.nanoTime() - began) / 1e6);
    } while (System.nanoTime() < until);
    return waits;
  }

  private static int read(Connection connection, String sql) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      int count = 0;
      for (ResultSet rows = statement.executeQuery(sql); rows.next(); ) {
        count++;
      }
      return count;
    }
  }
}
