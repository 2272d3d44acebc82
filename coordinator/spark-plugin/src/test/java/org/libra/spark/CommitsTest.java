package org.libra.spark;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.libra.spark.common.Errors.orThrow;

import example.remote.RemoteCalls;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.spark.metrics.source.HiveCatalogMetrics;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.RemoteWarehouse.Calls;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.QueuedLock;
import org.libra.spark.protocol.LockMessages.RegistryResponse;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.request.Caller;

/**
 * Commits of plain files: their results and calls beside plain Spark, their failures, and their
 * locks.
 */
@Timeout(300)
class CommitsTest extends IncompleteCommitCases {
  private static final String MODE = "SET spark.sql.sources.partitionOverwriteMode = ";
  @TempDir static Path root;
  static RemoteWarehouse warehouse;
  static ConnectServer.Client admin;
  static int tables;

  @BeforeAll
  static void start() {
    warehouse = new RemoteWarehouse(root, Map.of());
    admin = warehouse.server.client("admin");
  }

  @AfterAll
  static void stop() {
    warehouse.close();
  }

  @AfterEach
  void removeObservers() {
    RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
    RemoteCalls.afterEffect = RemoteCalls.NO_OBSERVER;
  }

  static String run(ConnectServer.Client client, String sql) {
    String answer = client.sql(sql);
    assertFalse(answer.startsWith("ERROR"), sql + ": " + answer);
    return answer;
  }

  /**
   * Runs a statement with {@code @} as {@code plain} in plain Spark, and as {@code ours} in Libra.
   */
  private static List<Calls> onBoth(String sql) {
    return List.of(
        Calls.of(() -> warehouse.plain.sql(sql.replace("@", "plain"))),
        Calls.of(() -> run(admin, sql.replace("@", "ours"))));
  }

  /** Returns all paths below a directory, without the ids of jobs. */
  static List<String> tree(Path directory) throws IOException {
    try (var paths = Files.walk(directory)) {
      return paths
          .skip(1)
          .map(
              it ->
                  directory
                          .relativize(it)
                          .toString()
                          .replaceAll("\\p{XDigit}{8}-[-\\p{XDigit}]{27}", "")
                      + (Files.isDirectory(it) ? "/" : ""))
          .sorted()
          .toList();
    }
  }

  private static List<String> dataFiles(Path directory) throws IOException {
    return tree(directory).stream().filter(it -> !it.matches("[_.].*|.*/")).toList();
  }

  private static Path tableWith(String... files) throws IOException {
    Path table = root.resolve("table" + tables++);
    for (String file : files) {
      StagedJob.touch(table + "/" + file);
    }
    return table;
  }

  private static String numbered(String format, int count) {
    return IntStream.range(0, count).mapToObj(format::formatted).collect(Collectors.joining(" "));
  }

  static boolean publishes(String call, String target) {
    return call.equals("file.rename") && !target.contains("/_temporary/");
  }

  private static void await(CountDownLatch latch) {
    assertTrue(orThrow(() -> latch.await(120, SECONDS)), "the calls do not overlap");
  }

  @Test
  void aRebalancedWriteOfHivesWriterLeavesOneFileInEachPartition() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    var session = warehouse.server.spark.session("admin");
    String create = "CREATE TABLE by_hive STORED AS textfile PARTITIONED BY (p) AS ";
    session.run(
        RebalancedWritesTest.SWITCH + true,
        "SET spark.sql.shuffle.partitions = 4",
        "SET hive.exec.dynamic.partition.mode = nonstrict");
    Runnable write = () -> session.run(create + RebalancedWritesTest.ROWS);
    assertEquals(2, FileCounts.createdBy(session, root.resolve("warehouse/by_hive"), write));
  }

  private static void meet(CountDownLatch barrier) {
    barrier.countDown();
    await(barrier);
  }

  @ParameterizedTest
  @CsvSource({"webhdfs, USING parquet, Day", "file, STORED AS parquet, day"})
  void eachWriteLeavesTheFilesAndPartitionsOfPlainSpark(String scheme, String format, String day)
      throws Exception {
    String table = "@_" + scheme;
    String location = scheme + (scheme.equals("file") ? "://" : "://store") + root + "/" + table;
    String rows = " SELECT id, id % 3, element_at(array('x:/%{}é y', NULL), int(id % 2) + 1) FROM ";
    onBoth(
        "CREATE TABLE %s (id LONG) %s PARTITIONED BY (%s INT, b STRING) LOCATION '%s/t'"
            .formatted(table, format, day, location));
    onBoth(
        "ALTER TABLE "
            + table
            + " ADD PARTITION (day = 0, b = 'x:/%{}é y') LOCATION '"
            + location
            + "/outside' PARTITION (day = 1, b = NULL) LOCATION '"
            + location
            + "/t/inside'");
    for (String sql :
        List.of(
            "INSERT INTO #" + rows + "range(0, 4, 1, 2)",
            MODE + "dynamic",
            "INSERT OVERWRITE #" + rows + "range(0, 10, 1, 2)",
            "INSERT OVERWRITE #" + rows + "range(0)",
            "INSERT OVERWRITE # PARTITION (day = 7, b) VALUES (1, 'z')",
            MODE + "static",
            "INSERT OVERWRITE # PARTITION (day = 0, b = 'x:/%{}é y') VALUES (5)",
            "INSERT OVERWRITE #" + rows + "range(2, 10, 1, 2) WHERE id != 4",
            "SET parquet.summary.metadata.level = ALL",
            "INSERT INTO # VALUES (1, 8, 'z')",
            "RESET parquet.summary.metadata.level")) {
      onBoth(sql.replace("#", table));
      assertEquals(
          tree(root.resolve("plain_" + scheme)), tree(root.resolve("ours_" + scheme)), sql);
      assertEquals(partitions("plain_" + scheme), partitions("ours_" + scheme), sql);
    }
    assertTrue(Files.exists(root.resolve("ours_" + scheme + "/t/_metadata")));
    String sum = "SELECT 'sum ' || sum(id) || '.' FROM ";
    String expected = warehouse.plain.sql(sum + "plain_" + scheme).first().getString(0);
    assertTrue(run(admin, sum + "ours_" + scheme).contains(expected), expected);
  }

  static String partitions(String table) {
    return warehouse
        .plain
        .sharedState()
        .externalCatalog()
        .listPartitionNames("default", table, scala.Option.empty())
        .mkString(" ");
  }

  @Test
  void onlyLibrasSideOfTheComparisonsUsesAJobDirectory() {
    onBoth("CREATE TABLE @_sides (id INT) USING csv");
    Set<String> outputs = ConcurrentHashMap.newKeySet();
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("task.create")) {
            outputs.add(
                target.replaceAll(".*/(\\w+)_sides/.*", "$1 ")
                    + (target.contains("/_temporary/0/") ? "shared" : "own"));
          }
        };
    onBoth("INSERT INTO @_sides VALUES (1)");
    assertEquals(Set.of("plain shared", "ours own"), outputs);
  }

  @Test
  void anEmptyStaticValueIsRefusedAsInPlainSpark() {
    run(admin, "CREATE TABLE blank (id INT, a STRING, b INT) USING csv PARTITIONED BY (a, b)");
    String insert = "INSERT INTO blank PARTITION (a = '', b) VALUES (1, 1)";
    String plain = assertThrows(Exception.class, () -> warehouse.plain.sql(insert)).getMessage();
    for (String answer : List.of(plain, admin.sql(insert))) {
      assertTrue(answer.contains("empty partition column value"), answer);
    }
  }

  /** Writes one row with this save mode. Returns "ok", or the text of the exception. */
  private static String save(Path directory, String mode, boolean isSecondAttempt) {
    var session = warehouse.server.spark.session("admin");
    Caller caller =
        Caller.of("admin", new CallerInfo(List.of(), true, true, false, isSecondAttempt));
    Supplier<String> write =
        () -> {
          try {
            session.spark().range(1).write().mode(mode).csv("webhdfs://store" + directory);
            return "ok";
          } catch (Exception error) {
            return error.toString();
          }
        };
    return session.as(() -> caller.call(write));
  }

  @ParameterizedTest
  @CsvSource({
    // An aborted job leaves an empty directory. Plain Spark counts that as existing.
    "error, false, '', PATH_ALREADY_EXISTS, 0",
    "ignore, false, '', ok, 0",
    "error, true, '', ok, 1",
    "ignore, true, '', ok, 1",
    "ignore, true, _temporary/17/part, ok, 1",
    // These belong to others.
    "error, true, old, PATH_ALREADY_EXISTS, 0",
    "ignore, true, _SUCCESS, ok, 0",
    "ignore, true, nested/old, ok, 0",
    "error, true, _temporary/0/part, PATH_ALREADY_EXISTS, 0"
  })
  void theDirectoryOfTheFirstAttemptDoesNotStopTheSecond(
      String mode, boolean isSecondAttempt, String file, String outcome, int newFiles)
      throws Exception {
    Path directory = file.isEmpty() ? Files.createDirectory(tableWith()) : tableWith(file);
    int before = dataFiles(directory).size();
    String answer = save(directory, mode, isSecondAttempt);
    assertTrue(outcome.equals("ok") ? answer.equals("ok") : answer.contains(outcome), answer);
    assertEquals(before + newFiles, dataFiles(directory).size());
  }

  @Test
  void aSecondAttemptThatCannotListItsDirectoryDoesNotReportSuccess() throws Exception {
    Path directory = tableWith("_temporary/17/part");
    RemoteCalls.observer =
        (call, target) -> {
          if (call.startsWith("file.list")) {
            throw new IOException("injected fault");
          }
        };
    String answer = save(directory, "ignore", true);
    assertTrue(answer.contains("nothing was written: injected fault"), answer);
  }

  @Test
  void aCommitThatOutlivesItsInterruptedStatementReleasesItsLock() throws Exception {
    String location = "webhdfs://store" + root + "/outlived";
    run(
        admin,
        "CREATE TABLE outlived (id LONG, p LONG) USING csv PARTITIONED BY (p) LOCATION '"
            + location
            + "'");
    CompletableFuture<Thread> committing = new CompletableFuture<>();
    CountDownLatch resume = new CountDownLatch(1);
    RemoteCalls.observer =
        (call, target) -> {
          if (publishes(call, target) && committing.complete(Thread.currentThread())) {
            await(resume);
          }
        };
    // After a shuffle, Spark commits in another thread.
    String insert = "INSERT INTO outlived SELECT /*+ REPARTITION(2) */ id, id FROM range(1)";
    Background statement =
        new Background(() -> warehouse.server.spark.session("admin").attempt(insert));
    Thread commit = committing.get(120, SECONDS);
    assertNotSame(statement.thread, commit);
    statement.thread.interrupt();
    assertTrue(statement.get().startsWith("ERROR"));
    resume.countDown();
    while (Arrays.toString(commit.getStackTrace()).contains("InsertIntoHadoopFsRelation")) {
      commit.join(5);
    }
    Background next = new Background(new StagedJob(location, "next", "dynamic", "p=0")::commit);
    assertFalse(next.waitsIn("awaitAcquired"));
    assertEquals("yes", next.get());
  }

  @Test
  void theCommitChecksItsTableInOneCallAndFailsIfItIsGone() {
    run(admin, "CREATE TABLE gone (id CHAR(2)) USING csv LOCATION 'oss://store" + root + "/gone'");
    RemoteCalls.observer =
        (call, target) -> {
          if (call.startsWith("task.")) {
            RemoteCalls.take();
          }
        };
    assertEquals(1, Calls.of(() -> run(admin, "INSERT INTO gone VALUES ('a')")).count("catalog."));
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.status") && target.endsWith("/job")) {
            warehouse
                .plain
                .sharedState()
                .externalCatalog()
                .dropTable("default", "gone", true, false);
          }
        };
    String answer = admin.sql("INSERT INTO gone VALUES ('b')");
    assertTrue(answer.contains("another statement has dropped"), answer);
  }

  @Test
  void aWriteOfOneRowLoadsOnlyItsPartition() {
    onBoth("CREATE TABLE @_days (id LONG, p LONG) USING csv PARTITIONED BY (p)");
    onBoth(MODE + "dynamic");
    var loaded = HiveCatalogMetrics.METRIC_PARTITIONS_FETCHED();
    for (int size : List.of(2, 6)) {
      onBoth("INSERT INTO @_days SELECT id, id FROM range(" + size + ")");
      for (String verb : List.of("INTO", "OVERWRITE")) {
        long before = loaded.getCount();
        List<Calls> calls = onBoth("INSERT " + verb + " @_days VALUES (1, 1)");
        assertEquals(size, loaded.getCount() - before, "only plain Spark loads all");
        assertEquals(1, calls.get(1).count("catalog.get_partitions_by_names"), calls.toString());
        assertTrue(
            calls.get(1).count("catalog.") <= calls.get(0).count("catalog."), calls.toString());
      }
    }
    assertTrue(
        warehouse
            .server
            .client("eve")
            .sql("INSERT INTO ours_days VALUES (1, 9)")
            .contains(ServerWithAuthorization.DENIED));
    warehouse.server.spark.grant("MODIFY", "default.ours_days", "bob");
    ConnectServer.Client bob = warehouse.server.client("bob");
    bob.sql("SET `libra.partition-depth` = 0");
    run(bob, "INSERT INTO ours_days VALUES (1, 8)");
    assertEquals(numbered("p=%d", 6) + " p=8", partitions("ours_days"));
  }

  @ParameterizedTest
  @CsvSource({
    "webhdfs, append, 3",
    "webhdfs, static, 3",
    "webhdfs, dynamic, 2",
    "oss, append, 3",
    "oss, static, 3",
    "oss, dynamic, 2"
  })
  void eachPartitionCostsAFewCallsThatRunInParallel(String scheme, String mode, int calls)
      throws Exception {
    List<Integer> counts = new ArrayList<>();
    for (int size : List.of(3, 8)) {
      Path table = tableWith(numbered("p=%d/old", size).split(" "));
      StagedJob job =
          new StagedJob(scheme + "://store" + table, "job", mode, numbered("p=%d", size));
      boolean isFirstAlone = scheme.equals("oss") && mode.equals("dynamic");
      Map<String, CountDownLatch> barriers = new ConcurrentHashMap<>();
      RemoteCalls.observer =
          (call, target) -> {
            if (target.matches(".*/(p=|replaced-job/).*")
                && !(isFirstAlone && target.contains("p=0"))) {
              meet(
                  barriers.computeIfAbsent(
                      call + target.replaceAll("\\d", ""),
                      it -> new CountDownLatch(isFirstAlone ? size - 1 : size)));
            }
          };
      counts.add(Calls.of(() -> assertEquals("yes", job.commit())).count("file."));
    }
    assertEquals(5 * calls, counts.get(1) - counts.get(0));
  }

  @ParameterizedTest
  @CsvSource({
    "webhdfs, static, '', 1",
    "oss, static, '', 1",
    "webhdfs, static/p=1, p=1, 0",
    "oss, dynamic, p=1, 0"
  })
  void anOldFileCostsAtMostOneCallAndNoneInAPartition(
      String scheme, String mode, String partition, int calls) throws Exception {
    List<Integer> counts = new ArrayList<>();
    for (int size : List.of(3, 8)) {
      Path table = tableWith(numbered(partition + "/old%d", size).split(" "));
      StagedJob job = new StagedJob(scheme + "://store" + table, "job", mode, partition);
      CountDownLatch barrier = new CountDownLatch(size * calls);
      RemoteCalls.observer =
          (call, target) -> {
            if (target.matches(".*/(old|replaced-job/)\\d")) {
              meet(barrier);
            }
          };
      counts.add(Calls.of(job::commit).count("file."));
      assertEquals(List.of(Path.of(partition, "0-job").toString()), dataFiles(table));
    }
    assertEquals(5 * calls, counts.get(1) - counts.get(0));
  }

  @Test
  void anObjectStoreThatRefusesAllCopiesLosesOnlyOnePartition() throws Exception {
    Path table = tableWith(numbered("p=%d/old", 8).split(" "));
    StagedJob job = new StagedJob("oss://store" + table, "job", "dynamic", numbered("p=%d", 8));
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.rename") && target.contains("p=")) {
            throw new IOException("quota exceeded");
          }
        };
    assertEquals("unknown", job.commit());
    assertEquals(7, dataFiles(table).size());
  }

  @Test
  void anOverwriteOfTwoPartitionsWithOneLocationFailsBeforeItDeletes() throws Exception {
    Path shared = tableWith("old");
    run(admin, "CREATE TABLE twins (id LONG, p LONG) USING csv PARTITIONED BY (p)");
    for (int p : List.of(0, 1)) {
      run(
          admin,
          "ALTER TABLE twins ADD PARTITION (p = %d) LOCATION 'webhdfs://store%s'"
              .formatted(p, shared));
    }
    run(admin, MODE + "dynamic");
    String answer = admin.sql("INSERT OVERWRITE twins SELECT id, id FROM range(0, 2, 1, 1)");
    assertTrue(answer.contains("rename two files"), answer);
    assertEquals(List.of("old"), dataFiles(shared));
  }

  /** Names each call so that the order of parallel calls does not matter. */
  private static BiFunction<String, String, String> stepNames(Path table) {
    Map<String, Integer> seen = new ConcurrentHashMap<>();
    return (call, target) -> {
      String name =
          call + target.replace(table.toString(), " ").replaceAll("task_\\d|\\d-job", "N");
      return name + " " + seen.merge(name, 1, Integer::sum);
    };
  }

  @ParameterizedTest
  @CsvSource({
    "webhdfs, append, 5",
    "webhdfs, static, 3",
    "webhdfs, dynamic, 4",
    "oss, append, 5",
    "oss, static, 3",
    "oss, dynamic, 4"
  })
  void afterAFailureOfAnyCallTheOutcomeIsTrue(String scheme, String mode, int files)
      throws Exception {
    String[] old = {"a=0/b=0/old", "a=1/b=1/old"};
    String[] tasks = {"a=1/b=1 a=2/b=2", "a=1/b=1"};
    Path sample = tableWith(old);
    List<String> before = tree(sample);
    StagedJob first = new StagedJob(scheme + "://store" + sample, "job", mode, tasks);
    Set<String> steps = ConcurrentHashMap.newKeySet();
    var sampleNames = stepNames(sample);
    RemoteCalls.observer = (call, target) -> steps.add(sampleNames.apply(call, target));
    assertEquals("yes", first.commit());
    assertEquals(files, dataFiles(sample).size());
    for (String step : steps) {
      for (String kind :
          step.matches("file.(list|status).*")
              ? List.of("before")
              : List.of("before", "after", "lasting")) {
        removeObservers();
        Path table = tableWith(old);
        StagedJob job = new StagedJob(scheme + "://store" + table, "job", mode, tasks);
        var names = stepNames(table);
        AtomicBoolean isHit = new AtomicBoolean();
        RemoteCalls.Observer fault =
            (call, target) -> {
              if (names.apply(call, target).equals(step)
                  || (isHit.get() && kind.equals("lasting"))) {
                isHit.set(true);
                throw new IOException("injected fault");
              }
            };
        if (kind.equals("after")) {
          RemoteCalls.afterEffect = fault;
        } else {
          RemoteCalls.observer = fault;
        }
        String written = job.commit();
        String what = step + " " + kind + ": " + written;
        assertTrue(isHit.get(), what);
        if (written.equals("yes")) {
          assertEquals(dataFiles(sample), dataFiles(table), what);
        } else if (scheme.equals("webhdfs") && !kind.equals("lasting")) {
          assertEquals("no", written, what);
          assertEquals(before, tree(table), what);
        } else if (written.equals("no")) {
          assertEquals(List.of(old), dataFiles(table), what);
        }
      }
    }
  }

  @Test
  void anInterruptedCommitUndoesTheCallsThatWereInFlight() throws Exception {
    int size = 2 * ParallelCalls.MAX_IN_FLIGHT;
    Path table = tableWith(numbered("p=%d/old", size).split(" "));
    List<String> before = tree(table);
    StagedJob job =
        new StagedJob("webhdfs://store" + table, "job", "dynamic", numbered("p=%d", size));
    CountDownLatch inFlight = new CountDownLatch(ParallelCalls.MAX_IN_FLIGHT);
    CountDownLatch resume = new CountDownLatch(1);
    CountDownLatch interrupted = new CountDownLatch(1);
    Background commit =
        new Background(
            () -> {
              Thread caller = Thread.currentThread();
              RemoteCalls.observer =
                  (call, target) -> {
                    if (publishes(call, target) && resume.getCount() > 0) {
                      meet(inFlight);
                      if (Thread.currentThread() == caller) {
                        interrupted.countDown();
                        caller.interrupt();
                      } else {
                        await(resume);
                      }
                    }
                  };
              return job.commit();
            });
    await(interrupted);
    assertTrue(commit.waitsIn("join"));
    resume.countDown();
    assertEquals("no", commit.get());
    assertEquals(before, tree(table));
  }

  @Test
  void aCommitThatLosesOneOfItsLocksMakesNoFurtherChange() throws Exception {
    Path table = tableWith(numbered("p=%d/old", 4).split(" "));
    StagedJob job = new StagedJob("webhdfs://store" + table, "job", "dynamic", numbered("p=%d", 4));
    LockRegistryClient client = LockRegistries.OF_PROCESS.withId("commits");
    Set<Long> lockCounts = ConcurrentHashMap.newKeySet();
    CountDownLatch movingAside = new CountDownLatch(4);
    Background registry =
        new Background(
            () -> {
              for (RegistryResponse answer = null; ; ) {
                ProcessReport report = client.awaitNextReport(answer);
                lockCounts.add(
                    report.locks().stream().filter(it -> it.name().endsWith("/")).count());
                List<QueuedLock> held =
                    report.locks().stream()
                        .filter(it -> movingAside.getCount() > 0 || !it.name().endsWith("/p=2/"))
                        .map(it -> new QueuedLock(it.id(), it.id(), List.of()))
                        .toList();
                answer =
                    new RegistryResponse(
                        "commits",
                        report.process(),
                        report.sequence(),
                        held,
                        List.of(),
                        Map.of(),
                        0,
                        0,
                        List.of(),
                        List.of(),
                        List.of());
              }
            });
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.rename")) {
            meet(movingAside);
            while (!orThrow(() -> client.refresh(System.nanoTime()))) {
              Thread.yield();
            }
          }
        };
    try {
      DriverContext.setLocalProperty(LockRegistries.ID_PROPERTY, "commits");
      assertEquals("unknown", job.commit());
    } finally {
      DriverContext.setLocalProperty(LockRegistries.ID_PROPERTY, null);
      registry.cancel(true);
    }
    assertEquals(List.of(), dataFiles(table));
    lockCounts.remove(0L);
    assertEquals(Set.of(4L), lockCounts, "the locks come and go together");
  }

  @Test
  void eightOverwritesOfDifferentPartitionsCommitAtTheSameTime() throws Exception {
    run(
        admin,
        "CREATE TABLE eight (id INT, a INT, b INT) USING csv OPTIONS (partitionOverwriteMode"
            + " 'dynamic') PARTITIONED BY (a, b)");
    run(admin, "INSERT INTO eight VALUES (100, 0, 0), (100, 0, 1)");
    CountDownLatch barrier = new CountDownLatch(8);
    RemoteCalls.observer =
        (call, target) -> {
          if (publishes(call, target)) {
            meet(barrier);
          }
        };
    List<Background> writes = new ArrayList<>();
    for (int i = 0; i < 8; i++) {
      String rows =
          (i % 2 == 0 ? "VALUES (1, %d, %d)" : "PARTITION (a = %d, b = %d) VALUES (1)")
              .formatted(i / 4, i);
      writes.add(new Background(() -> run(admin, "INSERT OVERWRITE eight " + rows)));
    }
    for (Background write : writes) {
      write.get();
    }
    assertEquals(0, barrier.getCount());
    assertTrue(run(admin, "SELECT 'sum ' || sum(id) || '.' FROM eight").contains("sum 8."));
  }

  @ParameterizedTest
  @CsvSource({
    "dynamic, dynamic, a=2/b=2 a=1/b=1, true, 0",
    "dynamic, static/a=1, a=1/b=2, true, 0",
    "dynamic, static, a=2/b=2, true, 0",
    "dynamic, append, a=1/b=1, true, 1",
    "static, append, a=2/b=2, true, 1",
    "append, static/a=1/b=1, a=1/b=1, true, 0",
    "append, append, a=1/b=1, false, 1",
    "dynamic, append, a=1/b=2, false, 1",
    "static/a=1, static/a=2, a=2/b=1, false, 1"
  })
  void aCommitWaitsOnlyIfOneOfBothReplacesWhatTheOtherWrites(
      String firstMode, String mode, String partitions, boolean waits, int keptOfFirst)
      throws Exception {
    Path table = tableWith();
    StagedJob one = new StagedJob("webhdfs://store" + table, "first", firstMode, "a=1/b=1");
    StagedJob other = new StagedJob("webhdfs://store" + table, "second", mode, partitions);
    CountDownLatch held = new CountDownLatch(1);
    CountDownLatch resume = new CountDownLatch(1);
    RemoteCalls.observer =
        (call, target) -> {
          if (publishes(call, target) && held.getCount() > 0) {
            held.countDown();
            await(resume);
          }
        };
    Background first = new Background(one::commit);
    await(held);
    Background second = new Background(other::commit);
    assertEquals(waits, second.waitsIn("awaitAcquired"));
    resume.countDown();
    assertEquals("yes yes", first.get() + " " + second.get());
    assertEquals(keptOfFirst + partitions.split(" ").length, dataFiles(table).size());
  }
}
