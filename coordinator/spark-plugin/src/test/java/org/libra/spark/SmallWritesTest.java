package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.SmallQueryServer.SWITCH_KEY;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.SmallQueryServer.Run;

/** Writes of plain files whose rows the small path computes. */
class SmallWritesTest {
  private static final String TOTALS = "SELECT shop, sum(id) total FROM sales GROUP BY shop";

  private static SmallQueryServer server;
  private static Session admin;
  private static Session plain;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server = new SmallQueryServer(warehouse, Map.of("spark.libra.smallQueries.budget", "60s"));
    admin = server.connect.spark.session("admin");
    plain = server.connect.spark.session("admin");
    plain.run("SET " + SWITCH_KEY + " = false");
    admin.run(
        "CREATE TABLE sales USING parquet AS SELECT id, int(id % 3) shop FROM range(0, 30, 1, 2)");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static String newName() {
    return "t" + UUID.randomUUID().toString().replace("-", "");
  }

  /** Returns the rows of each file in their order, without the names of the files. */
  private static String filesOf(String table) {
    return plain.run(
        ("SELECT collect_list(row) FROM (SELECT input_file_name() file, struct(*) row FROM %s)"
                + " GROUP BY file")
            .formatted(table));
  }

  /** Each row has the small and the other jobs, the number of files, and the end of a CTAS. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          1 | 1 | 1 | AS $totals
          1 | 1 | 0 | AS $totals HAVING total < 0
          1 | 1 | 3 | PARTITIONED BY (shop) AS $totals
          1 | 1 | 2 | CLUSTERED BY (shop) INTO 2 BUCKETS AS SELECT DISTINCT int(id) shop FROM sales
          1 | 2 | 3 | AS SELECT /*+ REPARTITION(3) */ * FROM ($totals)
          1 | 1 | 1 | AS SELECT * FROM sales JOIN ($totals) USING (shop) ORDER BY id LIMIT 7
          0 | 1 | 2 | AS SELECT id + 1 FROM sales
          """)
  void aSmallWriteHasTheRowsOfANormalOne(int smallJobs, int otherJobs, int files, String end) {
    String sql = "CREATE TABLE %s USING parquet " + end.replace("$totals", TOTALS);
    String small = newName();
    String normal = newName();
    Run run = server.collect(admin, sql.formatted(small));
    assertEquals(new Run(run.id(), "", null, smallJobs, otherJobs), run);
    assertEquals(0, server.collect(plain, sql.formatted(normal)).smallJobs());
    assertEquals(plain.run("TABLE " + normal), plain.run("TABLE " + small));
    assertEquals(
        "[" + files + "]", plain.run("SELECT count(DISTINCT _metadata.file_path) FROM " + small));
  }

  /** One task would be slower than Spark's own plan. A row of a range counts as eight bytes. */
  @ParameterizedTest
  @CsvSource({
    "1, SELECT id % 3 AS shop FROM range(100000) GROUP BY 1",
    "0, SELECT id % 3 AS shop FROM range(200000) GROUP BY 1",
    "1, SELECT id FROM range(20000) JOIN range(9) USING (id)",
    "0, SELECT id FROM range(40000) JOIN range(9) USING (id)"
  })
  void aWriteIsSmallOnlyWithLittleInput(long smallJobs, String query) {
    String sql = "CREATE TABLE " + newName() + " USING parquet AS " + query;
    Run run = server.collect(admin, sql);
    assertEquals(List.of(smallJobs, ""), List.of(run.smallJobs(), run.rows()));
  }

  @Test
  void aFileKeepsTheOrderOfItsQuery() {
    for (String order : new String[] {"ORDER BY", "SORT BY"}) {
      String table = newName();
      String sql = "CREATE TABLE %s USING parquet AS %s %s shop DESC";
      assertEquals(1, server.collect(admin, sql.formatted(table, TOTALS, order)).smallJobs());
      assertEquals("[ArraySeq([2,155], [1,145], [0,135])]", filesOf(table));
    }
  }

  @Test
  void aFunctionThatShowsTheInputFileKeepsTheNormalPlan() {
    String table = newName();
    String sql =
        "CREATE TABLE %s USING parquet AS SELECT /*+ BROADCAST(r) */ input_file_name() file"
            + " FROM sales JOIN VALUES (1) r(id) USING (id)";
    assertEquals(0, server.collect(admin, sql.formatted(table)).smallJobs());
    assertTrue(plain.run("TABLE " + table).contains("sales/part-"));
  }

  @Test
  void aWriteThatGivesUpWritesEachRowOnce() {
    String table = newName();
    admin.run("CREATE TABLE %s (id BIGINT, text STRING) USING parquet".formatted(table));
    String tooLarge =
        "INSERT INTO %s SELECT id, repeat(string(max(id)), 1000) FROM range(3000) GROUP BY id";
    Run first = server.collect(admin, tooLarge.formatted(table));
    assertEquals(1, first.smallJobs(), first.toString());
    assertEquals(0, server.collect(admin, tooLarge.formatted(table)).smallJobs());
    assertEquals("[6000,3000]", plain.run("SELECT count(*), count(DISTINCT id) FROM " + table));
  }

  @Test
  void aFailedOverwriteHasSparksErrorAndKeepsTheRows() {
    String table = newName();
    admin.run("CREATE TABLE %s USING parquet AS SELECT 5Y n".formatted(table));
    Run run = server.collect(admin, "INSERT OVERWRITE " + table + " SELECT sum(id) FROM sales");
    assertTrue(run.smallJobs() == 1 && run.rows().contains("CAST_OVERFLOW"), run.toString());
    assertEquals("[5]", plain.run("TABLE " + table));
  }

  @Test
  void aWriteUnderAPolicyKeepsTheNormalPlan() {
    String table = newName();
    admin.run(
        "CREATE TABLE guarded USING parquet AS TABLE sales",
        "CREATE TABLE %s (n BIGINT) USING parquet".formatted(table),
        "CREATE POLICY first ON guarded ROW FILTER (shop = 0) TO bob",
        "GRANT SELECT ON guarded TO bob",
        "GRANT MODIFY ON %s TO bob".formatted(table));
    Session bob = server.connect.spark.session("bob");
    Run run = server.collect(bob, "INSERT INTO " + table + " SELECT count(*) FROM guarded");
    assertFalse(run.smallJobs() > 0 || run.rows().contains("ERROR"), run.toString());
    assertEquals("[10]", plain.run("TABLE " + table));
  }
}
