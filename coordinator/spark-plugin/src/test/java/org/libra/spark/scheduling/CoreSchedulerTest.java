package org.libra.spark.scheduling;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.sql.classic.SparkSession;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate.Pool;

/** Checks that Spark's scheduler follows the rounds. Each task runs until the test ends it. */
@Timeout(120)
class CoreSchedulerTest {
  private static final BlockingQueue<String> STARTED = new LinkedBlockingQueue<>();
  private static final Map<String, Semaphore> ENDS = new ConcurrentHashMap<>();
  private static SparkSession spark;
  private static SparkContext context;

  private final List<Future<Void>> jobs = new ArrayList<>();
  private volatile boolean isRunning = true;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    spark =
        LocalSpark.builder(warehouse)
            .master("local[5]")
            .config("spark.scheduler.mode", "FAIR")
            .getOrCreate();
    context = spark.sparkContext();
    reserve(1);
  }

  @AfterAll
  static void stop() {
    spark.stop();
  }

  @AfterEach
  void endAllTasks() throws Exception {
    ENDS.values().forEach(it -> it.release(1_000));
    for (Future<Void> job : jobs) {
      job.get();
    }
    isRunning = false;
    STARTED.clear();
    ENDS.clear();
  }

  private static void reserve(int cores) {
    CoreScheduler.of(context)
        .updatePools(
            List.of(
                new Pool("default", 1, 0, "FAIR", 0, null),
                new Pool("interactive", 1, 0, "FAIR", cores, null)));
  }

  /** Submits a job, and waits until the scheduler has its stage. The name begins with the user. */
  private void submit(String name, String pool, int tasks, boolean isSmall) throws Exception {
    String id = UUID.randomUUID().toString();
    Operations.open(new Operation.Key("", "", id), name.substring(0, 3), () -> isRunning);
    ENDS.put(name, new Semaphore(0));
    context.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, id);
    context.setLocalProperty(DriverContext.POOL_PROPERTY, pool);
    context.setLocalProperty(DriverContext.OPERATION_START_PROPERTY, "" + System.nanoTime());
    context.setLocalProperty(DriverContext.SMALL_JOB_PROPERTY, isSmall ? "true" : null);
    jobs.add(
        JavaSparkContext.fromSparkContext(context)
            .parallelize(Collections.nCopies(tasks, name), tasks)
            .foreachAsync(CoreSchedulerTest::runTask));
    while (Stages.below(context.taskScheduler().rootPool()).stream()
        .noneMatch(it -> Stages.operationId(it).equals(id))) {
      Thread.sleep(5);
    }
  }

  private static void runTask(String name) throws InterruptedException {
    STARTED.add(name);
    ENDS.get(name).acquire();
  }

  private static void assertStart(String... names) throws InterruptedException {
    List<String> started = new ArrayList<>();
    while (started.size() < names.length) {
      started.add(String.valueOf(STARTED.poll(30, TimeUnit.SECONDS)));
    }
    assertEquals(List.of(names), started.stream().sorted().toList());
  }

  @Test
  void usersShareTheCoresAndSmallJobsBorrowTheReservedOne() throws Exception {
    submit("ann 1", "default", 6, false);
    assertStart("ann 1", "ann 1", "ann 1", "ann 1");
    submit("ann 2", "default", 2, false);
    submit("ann 3", "default", 2, false);
    submit("bob", "default", 4, false);
    for (int turn = 0; turn < 2; turn++) {
      ENDS.get("ann 1").release();
      assertStart("bob");
    }
    submit("ann small 1", "default", 1, true);
    assertStart("ann small 1");
    submit("ann small 2", "default", 1, true);
    submit("cid small", "default", 1, true);
    ENDS.get("ann small 1").release();
    assertStart("cid small");
    // The loan does not keep the others from an ordinary core.
    ENDS.get("bob").release();
    assertStart("bob");
    submit("dan", "interactive", 1, false);
    ENDS.get("cid small").release();
    assertStart("dan");
    ENDS.get("dan").release();
    assertStart("ann small 2");
  }

  @Test
  void usersShareCoresThatBecomeFreeTogether() throws Exception {
    reserve(2);
    submit("cid", "default", 3, false);
    assertStart("cid", "cid", "cid");
    submit("ann", "default", 4, false);
    submit("bob", "default", 4, false);
    reserve(0);
    try {
      assertStart("ann", "bob");
    } finally {
      reserve(1);
    }
  }
}
