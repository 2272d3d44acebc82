package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.libra.spark.CommitRace.withHeaders;
import static org.libra.spark.CountedQuery.cached;
import static org.libra.spark.CountedQuery.run;
import static org.libra.spark.CountedQuery.sumOf;

import example.remote.RemoteCalls;
import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.file.Files;
import java.security.PrivilegedAction;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.UnaryOperator;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex$;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.RemoteWarehouse.Calls;
import org.libra.spark.cache.listings.DirectoryLister;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.listings.SharedListings;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.cache.tables.RefreshFileLists;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import scala.jdk.javaapi.CollectionConverters;

/**
 * How often a statement lists a table, and who shares a listing. Each file has one row, of id 1.
 */
class ListingsTest {
  private static final String DOWNLOADS = "catalog.get_partitions";

  @TempDir static File root;
  private static RemoteWarehouse warehouse;
  private static Client admin;
  private static int lastNumber;

  @BeforeAll
  static void start() {
    warehouse =
        new RemoteWarehouse(
            root.toPath(),
            Map.of(
                "spark.sql.adaptive.enabled",
                "false",
                // The default would contact a real server for the scheme webhdfs.
                "spark.hadoop.spark.sql.streaming.checkpointFileManagerClass",
                "org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager"));
    admin = warehouse.server.client("admin");
    warehouse.server.spark.grant("SELECT", "default", "bob");
  }

  @AfterEach
  void stopObserving() {
    RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
  }

  @AfterAll
  static void stop() {
    warehouse.close();
  }

  @ParameterizedTest
  @ValueSource(ints = {2, 33})
  void allReferencesAndTheResultKeyShareOneDownloadAndOneListing(int size) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String t = partitioned(size);
    run(admin, "CREATE VIEW v%s AS SELECT * FROM %1$s".formatted(t));
    String sql = sumOf(t, "v" + t, t + " WHERE id = (SELECT max(id) FROM " + t + ")");
    Calls plain =
        Calls.of(
            () -> assertEquals("<<" + 3 * size + ">>", warehouse.plain.sql(sql).first().get(0)));
    Client bob = warehouse.server.client("bob");
    CountedQuery miss = cached(bob, sql).expect(3 * size, size);
    assertTrue(size <= plain.count("file.list") + plain.count("task.list"));
    assertEquals(1, miss.calls().count(DOWNLOADS));

    CountedQuery hit = cached(bob, sql, miss.report().key());
    assertTrue(hit.report().isSkipped());
    assertEquals(
        List.of(size, 1, 1),
        Stream.of("file.list", "file.access", DOWNLOADS).map(hit.calls()::count).toList());

    addFile(t + "/p=0/new");
    CountedQuery changed = cached(bob, sql, miss.report().key()).expect(3 * size + 3, size);
    assertEquals(1, changed.calls().count(DOWNLOADS));
    assertEquals("", changed.report().refusal());
  }

  @Test
  void tablesPathsAndStoredPlansAreListedOnceForEachStatement() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String t = flat(2);
    run(admin, sumOf(t, t)).expect(4, 1);
    run(admin, "CREATE TABLE hive STORED AS parquet AS SELECT 1 AS id");
    run(admin, sumOf("hive", "hive")).expect(2, 1);
    String path = "parquet.`" + pathOf("hive") + "`";
    run(admin, "CREATE TEMP VIEW stored USING parquet OPTIONS (path '" + pathOf("hive") + "')");
    run(admin, "INSERT INTO hive VALUES (1)");
    run(admin, sumOf(path, path)).expect(4, 1);
    run(admin, sumOf("stored", "stored")).expect(4, 1);
    run(admin, "CREATE TABLE parts (id INT) STORED AS parquet PARTITIONED BY (p INT)");
    run(admin, "ALTER TABLE parts ADD PARTITION (p = 1) LOCATION '" + pathOf("hive") + "'");
    run(admin, sumOf("parts", "parts WHERE p = 1")).expect(4, 1);
    assertEquals(1, listingsOf(t, "INSERT INTO " + t + " VALUES (1)"));
  }

  @Test
  void aRepeatedQueryLooksForTheLogOfAStreamWhileItAsksTheCatalog() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String t = partitioned(2);
    Client bob = warehouse.server.client("bob");
    run(bob, sumOf(t));
    warehouse.plain.sql(sumOf(t)).collect();
    Calls plain = Calls.of(() -> warehouse.plain.sql(sumOf(t)).collect());
    CountDownLatch catalogIsAsked = new CountDownLatch(1);
    AtomicInteger overlaps = new AtomicInteger();
    RemoteCalls.observer =
        (call, target) -> {
          if (call.startsWith("catalog.get_table")) {
            catalogIsAsked.countDown();
          } else if (call.equals("file.status")
              && Errors.orThrow(() -> catalogIsAsked.await(1, TimeUnit.MINUTES))
              && Thread.currentThread().getName().equals("libra-remote-call")) {
            overlaps.incrementAndGet();
          }
        };
    Calls own = run(bob, sumOf(t)).expect(2, 2).calls();
    assertEquals(List.of(1, 1), List.of(own.count("file.status"), overlaps.get()));
    assertTrue(own.count("catalog.") <= plain.count("catalog."), own + " against " + plain);
  }

  @Test
  void aSessionSeesEachChangeOfAPartitionedTableAtOnce() throws IOException {
    String t = partitioned(1);
    Client bob = warehouse.server.client("bob");
    assertEquals("1", run(bob, sumOf(t)).value());
    addFile(t + "/p=1/new");
    warehouse.plain.sql("ALTER TABLE " + t + " ADD PARTITION (p = 1)");
    assertEquals("2", run(bob, sumOf(t)).value());
    warehouse.plain.sql("ALTER TABLE " + t + " ADD COLUMN added INT");
    assertEquals("2", run(bob, sumOf(t + " WHERE added IS NULL")).value());
    // A read's options must not reach later reads.
    assertEquals(null, run(bob, sumOf(t + " WITH (nullValue = '1')")).value());
    assertEquals("2", run(bob, sumOf(t)).value());
    assertEquals(null, run(bob, sumOf(t + " WITH (nullValue = '1')")).value());
    assertEquals("2", run(bob, sumOf(t)).value());
    // A streaming query names its files in a log, and adds no partitions to the catalog.
    addFile(t + "/p=2/streamed");
    File log = new File(root, "warehouse/" + t + "/_spark_metadata/0");
    log.getParentFile().mkdirs();
    Files.writeString(
        log.toPath(),
        """
        v1
        {"path": "%s", "size": 2, "isDir": false, "modificationTime": 1,\
         "blockReplication": 1, "blockSize": 2, "action": "add"}\
        """
            .formatted(pathOf(t + "/p=2/streamed")));
    assertEquals("1", run(bob, sumOf(t)).value());
  }

  @Test
  void manyDirectoriesAreListedInOneRound() {
    List<Path> directories =
        IntStream.range(0, 100).mapToObj(it -> pathOf("round/p=" + it)).toList();
    IntStream.range(0, 100).forEach(it -> addFile("round/p=" + it + "/0"));
    CyclicBarrier together = new CyclicBarrier(directories.size());
    RemoteCalls.observer =
        (call, target) -> Errors.orThrow(() -> together.await(1, TimeUnit.MINUTES));
    assertEquals(directories.size(), lister(warehouse.plain).list(directories).size());
  }

  @Test
  void aPartitionThatIsAddedDuringPlanningIsSeenByNoReference() {
    String t = partitioned(1);
    addFile(t + "/p=1/new");
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.list")) {
            RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
            warehouse.plain.sql("ALTER TABLE " + t + " ADD PARTITION (p = 1)");
          }
        };
    String sql = sumOf(t + " WHERE p < 5", t + " WHERE p < 6", t);
    assertEquals("3", run(admin, sql).value());
    run(admin, sql).expect(6, 2);
  }

  @Test
  void aWriteOfAnotherRequestCausesNoSecondListing() {
    String t = flat(2);
    String insert = "INSERT INTO " + flat(1) + " VALUES (1)";
    AtomicInteger listings = new AtomicInteger();
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.list") && target.endsWith(t) && listings.incrementAndGet() == 1) {
            run(admin, insert);
          }
        };
    assertEquals("2", run(warehouse.server.client("bob"), sumOf(t)).value());
    assertEquals(1, listings.get());
  }

  @Test
  void aScriptSeesItsOwnWrites() {
    String t = flat(1);
    String parts = partitioned(1);
    String script =
        "BEGIN %s; INSERT INTO %s VALUES (1); INSERT INTO %s VALUES (1, 0), (1, 1); %1$s; END"
            .formatted(sumOf(t, parts), t, parts);
    assertEquals("5", run(admin, script).value());
    KnownWriters.during(() -> assertEquals("8", run(admin, script).value()));
  }

  /**
   * Each row has the listing epoch, the format of a table {@code $t} in {@code $d}, a write, the
   * source of a query, and the sum after the write. The table has two files or partitions of id 1.
   */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          0 | USING csv | INSERT OVERWRITE $t $new | $t | 20
          1 | USING csv | INSERT INTO $t $new | $t | 22
          0 | USING csv | INSERT INTO $t $new | stored | 22
          0 | USING parquet | INSERT OVERWRITE $t $new | parquet.`$d` | 20
          0 | USING parquet | INSERT INTO $t $new | parquet.`$d/*.parquet` | 22
          1 | USING csv PARTITIONED BY (p) | INSERT INTO $t $new | $t | 22
          0 | USING csv PARTITIONED BY (p) | INSERT OVERWRITE $t $new | $t WHERE p > 0 | 20
          1 | USING csv PARTITIONED BY (p) | INSERT OVERWRITE $t WITH (partitionOverwriteMode = 'dynamic') $new | cached | 21
          0 | USING csv PARTITIONED BY (p) | TRUNCATE TABLE $t | $t | 0
          0 | STORED AS textfile | INSERT INTO $t $new | $t | 22
          """)
  void aQueryDuringACommitSeesAllOfItOrNothing(
      long epoch, String format, String write, String source, int after) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String t = "t" + ++lastNumber;
    UnaryOperator<String> expand =
        it ->
            it.replace("$t", t)
                .replace("$d", pathOf(t).toString())
                .replace("$new", "SELECT 10, int(id) FROM range(2, 4, 1, 2)");
    KnownWriters.named(
        epoch,
        registry -> {
          Client writer = withHeaders(admin, registry);
          Client reader = withHeaders(warehouse.server.client("admin"), registry);
          run(writer, expand.apply("CREATE TABLE $t (id INT, p INT) " + format));
          run(writer, expand.apply("INSERT INTO $t SELECT 1, int(id) FROM range(1, 3, 1, 2)"));
          switch (source) {
            case "stored" ->
                run(
                    reader,
                    expand.apply("CREATE TEMP VIEW stored (id INT) USING csv OPTIONS (path '$d')"));
            case "cached" -> run(reader, expand.apply("CACHE TABLE cached AS TABLE $t"));
            default -> {}
          }
          String query = sumOf(expand.apply(source), "(SELECT 0 AS id)");
          List<String> sums =
              CommitRace.readAtEachStep(
                  () -> run(writer, expand.apply(write)), () -> run(reader, query).value());
          run(reader, "CLEAR CACHE");
          assertTrue(sums.contains(String.valueOf(after)), sums.toString());
          assertTrue(List.of("2", String.valueOf(after)).containsAll(sums), sums.toString());
        });
  }

  /** A whole INSERT into partitions 0 and 5 runs when the query begins to list a partition. */
  @ParameterizedTest
  @CsvSource({
    "0, p >= 0, false, p=0, 22",
    // The query cannot have the old files of partition 1 any more, nor drop those of partition 0.
    "1, p = 0, p = 1 OR p = 5, p=1, LIBRA_TABLE_INCOMPLETE_COMMIT",
    "1, p = 1, p = 0 OR p = 5, p=0, 22"
  })
  void aCommitDuringAListingIsSeenAsAWhole(
      long epoch, String first, String second, String directory, String expected) {
    String t = partitioned(2);
    KnownWriters.named(
        epoch,
        registry -> {
          Client writer = withHeaders(admin, registry);
          Client reader = withHeaders(warehouse.server.client("admin"), registry);
          CommitRace.writeBeforeListing(
              directory, () -> run(writer, "INSERT INTO " + t + " VALUES (10, 0), (10, 5)"));
          String answer = reader.sql(sumOf(t + " WHERE " + first, t + " WHERE " + second));
          assertTrue(
              answer.contains("<<" + expected + ">>") || answer.contains("[" + expected + "]"),
              answer);
        });
  }

  @ParameterizedTest
  @ValueSource(
      strings = {"SELECT * FROM csv.`%s/*`", "CREATE TEMP VIEW v USING csv OPTIONS (path '%s/*')"})
  void aWildcardFailsOnlyIfACommitOverlapsItsExpansionAndMatchesIt(String sql) {
    String t = flat(1);
    String other = flat(1);
    KnownWriters.named(
        0,
        registry -> {
          for (String written : List.of(t, other)) {
            CommitRace.writeBeforeListing(
                t,
                () -> run(withHeaders(admin, registry), "INSERT INTO " + written + " VALUES (1)"));
            Client reader = withHeaders(warehouse.server.client("admin"), registry);
            String pattern = pathOf("[t]" + t.substring(1)).toString();
            String answer = reader.sql(sql.formatted(pattern));
            assertEquals(written.equals(t), answer.startsWith("ERROR"), answer);
            assertEquals(
                written.equals(t), answer.contains("LIBRA_TABLE_INCOMPLETE_COMMIT"), answer);
          }
        });
  }

  @Test
  void anotherStatementOfTheSessionChangesNoScanOfAPlannedQuery() {
    String t = flat(2);
    var user = warehouse.server.spark.session("admin");
    var rows = user.as(() -> user.spark().table(t));
    var both = user.as(() -> rows.union(rows).queryExecution());
    user.as(both::optimizedPlan);
    addFile(t + "/new");
    assertEquals(3, user.as(rows::count));
    assertEquals(4, user.as(() -> both.executedPlan().executeCollect().length));
  }

  @Test
  void aViewOfAWildcardHasTheFilesOfTheLastOverwrite() {
    String t = flat(2);
    run(
        admin,
        "CREATE TEMP VIEW matched (id INT) USING csv OPTIONS (path '%s/*')".formatted(pathOf(t)));
    run(admin, "INSERT OVERWRITE " + t + " VALUES (1)");
    String answer = admin.sql(sumOf("matched"));
    assertTrue(answer.contains("<<1>>"), answer);
  }

  @Test
  void aCachedTableIsReadFromMemoryUntilItsFilesChange() {
    String t = partitioned(2);
    run(admin, "CACHE TABLE " + t);
    assertEquals(0, run(admin, sumOf(t)).calls().count("task.open"));
    addFile(t + "/p=0/new");
    assertEquals("3", run(admin, sumOf(t)).value());
    run(admin, "UNCACHE TABLE " + t);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void withKnownWritersSessionsShareAListingUntilAWriteOrARefresh(boolean isPartitioned) {
    String t = isPartitioned ? partitioned(1) : flat(1);
    Client bob = warehouse.server.client("bob");
    KnownWriters.during(
        () -> {
          run(admin, sumOf(t)).expect(1, 1);
          run(bob, sumOf(t)).expect(1, 0);
          run(admin, "INSERT INTO " + t + (isPartitioned ? " VALUES (1, 0)" : " VALUES (1)"));
          run(bob, sumOf(t)).expect(2, 1);
          addFile(t + (isPartitioned ? "/p=0/new" : "/new"));
          run(admin, sumOf(t)).expect(2, 0);
          run(admin, "REFRESH TABLE " + t);
          assertEquals("3", run(bob, sumOf(t)).value());
        });
    run(bob, sumOf(t)).expect(3, 1);
  }

  @Test
  void otherCredentialsOptionsAndForeignDirectoriesShareNoListing() {
    String t = flat(2);
    String parts = partitioned(1);
    addFile("outside/0");
    warehouse.plain.sql(
        "ALTER TABLE %s ADD PARTITION (p = 1) LOCATION '%s'".formatted(parts, pathOf("outside")));
    warehouse.plain.sql("CREATE TABLE alias (id INT) USING csv LOCATION '" + pathOf(t) + "'");
    Client other = warehouse.server.client("admin");
    run(other, "SET fs.webhdfs.token = other");
    KnownWriters.during(
        () -> {
          run(admin, sumOf(t + " WITH ('pathGlobFilter' = '0')")).expect(1, 1);
          run(other, sumOf(t, parts)).expect(4, 3);
          run(admin, sumOf(t, parts)).expect(4, 3);
          run(warehouse.server.client("bob"), sumOf(t, parts)).expect(4, 1);
          run(warehouse.server.client("admin"), sumOf(t + " WITH ('fs.webhdfs.token' = 'x')"))
              .expect(2, 1);
          run(admin, sumOf("alias")).expect(2, 1);
        });
  }

  @Test
  void aWildcardGetsNoListingThatWasMadeWithTheCredentialsOfATable() {
    addFile("guarded/0");
    warehouse.plain.sql(
        "CREATE TABLE guarded (id INT) USING csv OPTIONS ('fs.webhdfs.token' 'x') LOCATION '%s'"
            .formatted(pathOf("guarded")));
    String wildcard = "(SELECT 1 AS id FROM text.`" + pathOf("guarde") + "?`)";
    assertEquals(2, listingsOf("guarded", sumOf("guarded", wildcard)));
  }

  @ParameterizedTest
  @CsvSource({"2, false", "2, true", "9, true"})
  void aRevokedPermissionOnAPartitionDirectoryPreventsACacheHit(int size, boolean knowsWriters) {
    String t = partitioned(size);
    Runnable test =
        () -> {
          String key = cached(admin, sumOf(t)).report().key();
          assertTrue(cached(admin, sumOf(t), key).report().isSkipped());
          // The file that stands for the table cannot be in both directories.
          for (String closed : List.of(t + "/p=0", t + "/p=1")) {
            RemoteCalls.observer =
                (call, target) -> {
                  if (target.contains(closed)) {
                    throw new IOException("permission denied");
                  }
                };
            String error =
                assertThrows(RuntimeException.class, () -> cached(admin, sumOf(t), key)).toString();
            assertTrue(
                error.contains(knowsWriters ? "FAILED_READ_FILE" : "permission denied"), error);
          }
        };
    if (knowsWriters) {
      KnownWriters.during(test);
    } else {
      test.run();
    }
  }

  @Test
  void aRefreshNeverGivesAnIndexAnOlderListing() {
    SparkSession session = warehouse.plain;
    Validity old = new Validity("old", true);
    addFile("growing/0");
    FileIndex index =
        RefreshFileLists.listOf(session.read().text(pathOf("growing").toString()).logicalPlan());
    ListingHook.refresh(index, old, session);
    addFile("growing/1");
    ListingHook.refresh(index, Validity.unique(), session);
    ListingHook.refresh(index, old, session);
    assertEquals(2, index.inputFiles().length);
  }

  @Test
  void anotherHadoopUserSharesNoListing() {
    List<Path> roots = List.of(pathOf("ofUsers"));
    addFile("ofUsers/0");
    PrivilegedAction<Integer> listings =
        () ->
            Calls.of(() -> SharedListings.list(lister(warehouse.plain), roots, "1"))
                .count("file.list");
    var eve = UserGroupInformation.createRemoteUser("eve");
    assertEquals(List.of(1, 0, 1), List.of(listings.run(), listings.run(), eve.doAs(listings)));
  }

  @ParameterizedTest
  @CsvSource({"10, false", "30, false", "10, true"})
  void aCacheHitNeedsFewFileCallsAndNoticesARevokedPermission(int size, boolean knowsWriters) {
    String t = flat(size);
    Runnable test =
        () -> {
          String key = cached(admin, sumOf(t)).expect(size, 1).report().key();
          CountedQuery hit = cached(admin, sumOf(t), key);
          assertTrue(hit.report().isSkipped());
          assertEquals(
              List.of(1, 1),
              Stream.of("file.list", "file.access").map(hit.calls()::count).toList());
          assertTrue(hit.calls().count("file.") <= 4, hit.toString());
          // Any other mode will do, because the observer decides about the access.
          assertTrue(new File(root, "warehouse/" + t + "/7").setExecutable(true));
          failCall("file.access", t + "/7", new IOException("permission denied"));
          assertEquals(
              "Spark cannot read one of its files",
              cached(admin, sumOf(t), key).report().refusal());
        };
    if (knowsWriters) {
      KnownWriters.during(test);
    } else {
      test.run();
    }
  }

  @ParameterizedTest
  @CsvSource({
    "spark.sql.sources.ignoreDataLocality, false",
    "spark.sql.sources.ignoreDataLocality, true",
    "spark.sql.sources.parallelPartitionDiscovery.threshold, 2"
  })
  void theListingAndItsCallsEqualThoseOfSpark(String key, String value) {
    Stream.of(
            "a",
            ".b",
            "_c",
            "_metadata",
            "_common_metadata",
            "d._COPYING_",
            "_p=1/e",
            "_temporary/f",
            "g/h/i",
            ".j=1/k")
        .forEach(name -> addFile("tree/" + name));
    List<Path> roots = List.of(pathOf("tree"), pathOf("missing"), pathOf("tree/a"));
    SparkSession session = warehouse.plain.newSession();
    session.conf().set(key, value);
    Map<Path, String> ofSpark = new HashMap<>();
    Map<Path, String> own = new HashMap<>();
    assertEquals(
        Calls.of(
            () ->
                InMemoryFileIndex$.MODULE$
                    .bulkListLeafFiles(
                        Plans.seq(roots),
                        session.sessionState().newHadoopConf(),
                        null,
                        session,
                        Plans.map(Map.of()))
                    .foreach(
                        it ->
                            ofSpark.put(it._1(), describe(CollectionConverters.asJava(it._2()))))),
        Calls.of(
            () ->
                lister(session)
                    .list(roots)
                    .forEach((path, it) -> own.put(path, describe(List.of(it.files()))))));
    assertEquals(ofSpark, own);
  }

  @Test
  void subdirectoriesAreListedAtTheSameTimeAndNoneMayVanish() {
    List.of("both/p=0/a", "both/p=1/a").forEach(ListingsTest::addFile);
    Path both = pathOf("both");
    CyclicBarrier together = new CyclicBarrier(2);
    RemoteCalls.observer =
        (call, target) -> {
          if (target.contains("p=")) {
            Errors.orThrow(() -> together.await(1, TimeUnit.MINUTES));
          }
        };
    assertEquals(2, lister(warehouse.plain).list(List.of(both)).get(both).files().length);
    failCall("file.list", "p=1", new FileNotFoundException());
    assertThrows(FileNotFoundException.class, () -> lister(warehouse.plain).list(List.of(both)));
  }

  private static String describe(List<FileStatus> files) {
    return files.stream()
        .map(
            it ->
                it.getPath()
                    + " "
                    + it.getLen()
                    + " "
                    + it.getModificationTime()
                    + (it instanceof LocatedFileStatus located
                        ? List.of(located.getBlockLocations())
                        : ""))
        .toList()
        .toString();
  }

  private static DirectoryLister lister(SparkSession session) {
    return new DirectoryLister(session, session.sessionState().newHadoopConf(), Map.of());
  }

  private static void failCall(String name, String endOfPath, IOException error) {
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals(name) && target.endsWith(endOfPath)) {
            throw error;
          }
        };
  }

  /** Returns how often a statement lists the directory of a table. */
  private static int listingsOf(String table, String sql) {
    AtomicInteger count = new AtomicInteger();
    RemoteCalls.observer =
        (call, target) ->
            count.addAndGet(call.equals("file.list") && target.endsWith("/" + table) ? 1 : 0);
    run(admin, sql);
    return count.get();
  }

  private static String flat(int files) {
    String name = "t" + ++lastNumber;
    warehouse.plain.sql("CREATE TABLE " + name + " (id INT) USING csv");
    IntStream.range(0, files).forEach(i -> addFile(name + "/" + i));
    return name;
  }

  private static String partitioned(int partitions) {
    String name = "t" + ++lastNumber;
    warehouse.plain.sql("CREATE TABLE " + name + " (id INT, p INT) USING csv PARTITIONED BY (p)");
    StringBuilder add = new StringBuilder("ALTER TABLE " + name + " ADD");
    for (int p = 0; p < partitions; p++) {
      addFile(name + "/p=" + p + "/0");
      add.append(" PARTITION (p = " + p + ")");
    }
    warehouse.plain.sql(add.toString());
    return name;
  }

  private static Path pathOf(String name) {
    return new Path("webhdfs://store" + root + "/warehouse/" + name);
  }

  /** Adds a file, as a program without the plug-in would. */
  private static void addFile(String name) {
    File file = new File(root, "warehouse/" + name);
    file.getParentFile().mkdirs();
    Errors.orThrow(() -> Files.writeString(file.toPath(), "1\n"));
  }
}
