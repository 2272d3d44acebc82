package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertFalse;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate.Pool;
import org.libra.spark.scheduling.CoreScheduler;
import org.libra.spark.usage.OperationTracker;

/** A server with two cores. One is reserved for {@code interactive}; a test can hold the other. */
final class BusyServer implements AutoCloseable {
  private static final Semaphore HAS_CORE = new Semaphore(0);
  private static final Semaphore MAY_END = new Semaphore(0);
  private static final int TIMEOUT_SECONDS = 120;

  final ConnectServer server;
  final SparkContext context;
  private final List<Statement> statements = new ArrayList<>();

  /** A statement that runs in the background. */
  record Statement(String id, CompletableFuture<String> answer) {
    /** Waits for the end of the statement, which must succeed. Returns its rows. */
    String rows() {
      String rows = Errors.orThrow(() -> answer.get(TIMEOUT_SECONDS, TimeUnit.SECONDS));
      assertFalse(rows.startsWith("ERROR"), rows);
      return rows;
    }
  }

  BusyServer(Path warehouse, Map<String, String> settings) {
    Map<String, String> all = new HashMap<>(settings);
    all.put("spark.master", "local[2]");
    all.put("spark.scheduler.mode", "FAIR");
    // Otherwise these tiny queries would borrow the reserved core.
    all.put("spark.libra.smallQueries.enabled", "false");
    server = new ConnectServer(warehouse, all);
    context = SparkSession.getDefaultSession().get().sparkContext();
    CoreScheduler.of(context)
        .updatePools(
            List.of(
                new Pool("default", 1, 0, "FAIR", 0, null),
                new Pool("low", 1, 0, "FAIR", 0, null),
                new Pool("interactive", 1, 0, "FAIR", 1, null)));
  }

  /** Starts a task that holds the unreserved core until {@link #releaseCore}. */
  void holdCore() throws InterruptedException {
    context.setLocalProperty(DriverContext.POOL_PROPERTY, "default");
    JavaSparkContext.fromSparkContext(context)
        .parallelize(List.of(1), 1)
        .foreachAsync(
            unused -> {
              HAS_CORE.release();
              MAY_END.acquire();
            });
    context.setLocalProperty(DriverContext.POOL_PROPERTY, null);
    HAS_CORE.acquire();
  }

  /** Ends that task, and waits for the end of all statements. */
  void releaseCore() {
    MAY_END.release();
    statements.forEach(it -> it.answer().join());
    statements.clear();
  }

  /** Starts a statement of the administrator in a new session. */
  Statement start(String pool, String sql) {
    String id = UUID.randomUUID().toString();
    ConnectServer.Client client = server.clientInPool("admin", pool);
    Statement statement =
        new Statement(
            id,
            CompletableFuture.supplyAsync(
                () ->
                    client.execute(
                        "operation_id: '" + id + "'", "root { sql { query: \"" + sql + "\" } }"),
                task -> new Thread(task).start()));
    statements.add(statement);
    return statement;
  }

  /** Returns the number of unfinished stages in a pool. */
  int stagesIn(String pool) {
    Schedulable found = context.taskScheduler().rootPool().getSchedulableByName(pool);
    return found.schedulableQueue().size();
  }

  /** Returns what a coordinator learns about a statement, or null. */
  OperationsReport.Operation reportOf(Statement statement) {
    return OperationTracker.reportChangesSince(0, context).operations().get(statement.id());
  }

  /** Returns the operations for whose work a statement waits, or null. */
  List<String> sharedWorkOf(Statement statement) {
    OperationsReport.Operation report = reportOf(statement);
    return report == null ? null : report.sharedWork();
  }

  static void await(BooleanSupplier condition) throws InterruptedException {
    long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
    while (!condition.getAsBoolean()) {
      assertFalse(System.nanoTime() > end, "the condition has not become true");
      Thread.sleep(20);
    }
  }

  @Override
  public void close() {
    server.close();
  }
}
