package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.AnalysisRequests.succeeded;
import static org.libra.spark.ScanLimitCases.assertNoJob;
import static org.libra.spark.ScanLimitCases.assertRefused;
import static org.libra.spark.ScanLimitCases.limited;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * The table {@code events} has 2,000 partitions. Only that of the day 0 has a Parquet file, so any
 * attempt to open another file fails with another error.
 */
class ScanLimitsTest {
  private static final int PARTITIONS = 2_000;
  private static final String NOT_PARQUET = "0123456789";
  private static final String ALL_PARTITIONS =
      "the statement would scan 2000 partitions of the table spark_catalog.default.events, which is"
          + " more than the pool `reports` allows: its maxScanPartitions is 3. Filter by the"
          + " partition column day";

  private static AnalysisRequests requests;
  private static ConnectServer.Client user;
  private static Path root;

  @BeforeAll
  static void start(@TempDir Path directory) throws IOException {
    root = directory;
    requests = new AnalysisRequests(root.resolve("warehouse"), Map.of());
    user = limited(requests.client, 0, 3);
    run("CREATE TABLE events USING parquet PARTITIONED BY (day) AS SELECT 'first' name, 0 day");
    for (int day = 1; day < PARTITIONS; day++) {
      Path partition = Files.createDirectory(root.resolve("warehouse/events/day=" + day));
      Files.writeString(partition.resolve("part-0.parquet"), NOT_PARQUET);
    }
    run(
        "MSCK REPAIR TABLE events",
        "CREATE VIEW all_events AS SELECT * FROM events",
        "CREATE TABLE copy USING parquet AS SELECT 'kept' name, 0 day",
        "CREATE TABLE days USING parquet PARTITIONED BY (day) AS"
            + " SELECT concat('name ', id) name, int(id) day FROM range(0, 5, 1, 1)");
  }

  @AfterAll
  static void stop() {
    requests.close();
  }

  private static void run(String... statements) {
    List.of(statements).forEach(it -> succeeded(requests.client.sql(it)));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SELECT count(*) FROM events",
        "SELECT * FROM events WHERE name = 'first' LIMIT 1",
        "SELECT * FROM all_events",
        "SELECT (SELECT max(name) FROM events) FROM copy",
        "SELECT * FROM copy JOIN events USING (name)",
        "SELECT * FROM events WHERE day < 2 UNION ALL SELECT * FROM events WHERE day > 0",
        "INSERT OVERWRITE copy SELECT * FROM events",
        "CREATE TABLE never USING parquet AS SELECT * FROM all_events",
        "EXECUTE IMMEDIATE 'SELECT * FROM events'"
      })
  void aScanOfAllPartitionsIsRefusedWithoutAJob(String statement) {
    requests.takeJobs();
    assertRefused(user.sql(statement), ALL_PARTITIONS);
    assertNoJob(requests);
    assertTrue(user.sql("SELECT * FROM copy").contains("kept"));
  }

  @Test
  void aDataFrameIsRefusedWithoutAJob() {
    String events = "input { read { named_table { unparsed_identifier: 'events' } } }";
    requests.takeJobs();
    assertRefused(user.execute("root { show_string { %s num_rows: 1 } }".formatted(events)));
    String save = "command { write_operation { %s source: 'json' path: '%s' } }";
    assertRefused(user.execute(save.formatted(events, root.resolve("saved"))), ALL_PARTITIONS);
    assertNoJob(requests);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SELECT name FROM events WHERE day = 0",
        "SELECT name FROM all_events WHERE day < 1",
        "SELECT name FROM events WHERE day = (SELECT max(day) FROM copy)",
        "SELECT e.name FROM events e JOIN copy c ON e.day = c.day WHERE c.name = 'kept'"
      })
  void aFilterOnThePartitionColumnLetsItRun(String query) {
    String answer = succeeded(user.sql(query));
    assertTrue(answer.contains("first"), answer);
  }

  @Test
  void aScanIsRefusedWhenSparkGivesUpPruningItAtRunTime() {
    String join =
        "SELECT /*+ MERGE(e) */ * FROM events e JOIN copy c ON e.day = c.day WHERE c.name = 'kept'";
    assertRefused(user.sql(join), ALL_PARTITIONS);
  }

  @Test
  void theLimitOnBytesCountsEachSelectedFileOnce() {
    String scan = "SELECT * FROM events WHERE day BETWEEN 1 AND 100";
    assertRefused(
        limited(requests.client, 999, 0).sql(scan + " UNION " + scan + " AND name > 'a'"),
        "1000 bytes of the table spark_catalog.default.events",
        "maxScanBytes is 999");
    succeeded(limited(requests.client, 1_000, 100).sql("EXPLAIN " + scan));
  }

  @Test
  void theLimitItselfIsAllowedAlsoOnTheSmallPath() {
    succeeded(user.sql("SELECT * FROM days WHERE day < 3"));
    assertRefused(user.sql("SELECT * FROM days WHERE day < 4"), "4 partitions");
    assertRefused(user.sql("INSERT INTO copy SELECT * FROM days"), "5 partitions");
  }

  @Test
  void filesAreLimitedUnderTheirPathAndThroughBothKindsOfSources() {
    String query = "SELECT * FROM parquet.`" + root.resolve("warehouse/days") + "`";
    assertRefused(user.sql(query), "5 partitions of the files at file:");
    ConnectServer.Client other = limited(requests.server.client("admin"), 0, 3);
    succeeded(other.sql("SET spark.sql.sources.useV1SourceList="));
    assertRefused(other.sql(query), "5 partitions of the files at file:");
    succeeded(other.sql(query + " WHERE day = 1"));
  }

  @Test
  void theSchemaOfCsvFilesIsInferredWithoutALimit() {
    Path files = root.resolve("csv");
    run(
        "CREATE TABLE lines USING csv PARTITIONED BY (day) LOCATION '%s' AS TABLE days"
            .formatted(files));
    String query = "SELECT * FROM csv.`" + files + "`";
    succeeded(limited(requests.client, 10, 0).sql(query + " WHERE day = 1"));
    assertRefused(limited(requests.client, 10, 0).sql(query), "35 bytes");
  }

  @Test
  void aPlanIsShownAndAViewIsStoredWithoutALimit() {
    String plan = user.sql("EXPLAIN SELECT * FROM events");
    assertTrue(plan.contains("FileScan"), plan);
    succeeded(user.sql("CREATE VIEW more_events AS SELECT * FROM events"));
  }

  @Test
  void aCacheEntryCountsWhenItIsFilledAndDoesNotFailAWrite() {
    run(
        "CREATE TABLE cached USING parquet PARTITIONED BY (day) AS TABLE days",
        "CACHE LAZY TABLE cached");
    assertRefused(user.sql("SELECT * FROM cached WHERE day = 1"), "5 partitions");
    succeeded(user.sql("INSERT INTO cached VALUES ('new', 9)"));
    succeeded(user.sql("REFRESH TABLE cached"));
    succeeded(user.execute("root { catalog { refresh_table { table_name: 'cached' } } }"));
    run("SELECT * FROM cached");
    assertTrue(user.sql("SELECT * FROM cached").contains("new"));
  }

  @Test
  void anOverwriteOfAJdbcTableIsRefusedBeforeItEmptiesTheTable() {
    String options =
        "source: 'jdbc' options { key: 'dbtable' value: 'target' }"
            + " options { key: 'url' value: 'jdbc:derby:memory:scans;create=true' }";
    String save =
        "command { write_operation { input { sql { query: 'TABLE %s' } } %s mode:"
            + " SAVE_MODE_OVERWRITE } }";
    succeeded(user.execute(save.formatted("copy", options)));
    assertRefused(user.execute(save.formatted("events", options)), ALL_PARTITIONS);
    String read =
        "root { read { data_source { %s } } }".formatted(options.replace("source:", "format:"));
    assertTrue(user.execute(read).contains("kept"));
  }

  @Test
  void theReaderOfAViewThatHidesRowsIsNotToldTheSize() {
    run(
        "CREATE VIEW one_name AS SELECT * FROM days WHERE name = 'name 1'",
        "GRANT SELECT ON TABLE one_name TO bob");
    String answer = limited(requests.server.client("bob"), 0, 3).sql("SELECT * FROM one_name");
    assertRefused(answer, "more partitions", "is 3");
  }

  @Test
  void aUserUnderAPolicyIsToldTheLimitButNotTheSize() {
    run(
        "CREATE TABLE pay USING parquet PARTITIONED BY (day) AS TABLE days",
        "GRANT SELECT ON TABLE pay TO bob",
        "CREATE POLICY own ON pay ROW FILTER (name = 'name 1')");
    ConnectServer.Client bob = limited(requests.server.client("bob"), 0, 3);
    String answer = bob.sql("SELECT * FROM pay");
    assertRefused(answer, "more partitions of the table spark_catalog.default.pay", "is 3");
    assertFalse(answer.contains("5 partitions"), answer);
    assertTrue(bob.sql("SELECT * FROM pay WHERE day = 1").contains("name 1"));
  }
}
