package org.libra.spark.resultcache;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.QueryExecution;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.request.Caller;
import scala.jdk.javaapi.CollectionConverters;

/** Which queries get a key, and whether equal keys mean equal rows. */
class ResultKeyTest {
  private static final Pattern EXAMPLE = Pattern.compile("> (SELECT .+?);\\s*\\n", Pattern.DOTALL);

  private static SparkSession spark;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    spark = LocalSpark.start(warehouse).session();
    spark.conf().set("spark.sql.codegen.wholeStage", "false");
    spark.conf().set("spark.sql.codegen.factoryMode", "NO_CODEGEN");
    spark.conf().set("spark.sql.adaptive.enabled", "false");
    // It is noon there, so the date does not change between two keys.
    ZoneOffset zone = ZoneOffset.ofHours(12 - LocalTime.now(ZoneOffset.UTC).getHour());
    spark.conf().set("spark.sql.session.timeZone", zone.getId());
    spark.sql("CREATE TABLE t (id BIGINT) USING parquet");
  }

  @AfterAll
  static void stop() {
    spark.stop();
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          WITH a AS (TABLE t), b AS (TABLE a) SELECT a.id FROM a JOIN b USING (id) WHERE EXISTS (SELECT 1 FROM t WHERE id = a.id)
          WITH RECURSIVE r(n) AS (TABLE t UNION ALL SELECT n + 1 FROM r WHERE n < 2) SELECT min(n) FROM r
          SELECT rank() OVER (ORDER BY sum(id)) FROM t GROUP BY ROLLUP (id) HAVING max(id) BETWEEN 0 AND 2 LIMIT 1
          SELECT /*+ BROADCAST(t) */ x FROM t LATERAL VIEW explode(transform(array(id), n -> nullif(n, 2))) AS x
          SELECT * FROM t PIVOT (count(id) FOR id IN (1))
          SELECT id FROM t WHERE current_date() - INTERVAL 1 DAY > '2020-01-01' AND timestamp_seconds(id) < '2020-01-01 12:00'
          # A rounded clock
          SELECT date_trunc('day', now()) FROM t
          SELECT date_trunc('month', current_timestamp() + INTERVAL '-1' MONTH) FROM t
          SELECT CAST(now() - INTERVAL 30 DAYS AS DATE) FROM t
          SELECT to_date(now()) FROM t
          SELECT date(dateadd(DAY, -7, now())) FROM t
          """)
  void aRepeatedQueryHasTheSameKey(String sql) {
    assertEquals(key(sql), key(sql));
  }

  @ParameterizedTest(name = "{1}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          rand()              | SELECT rand() FROM t
          now()               | SELECT now() FROM t
          now()               | SELECT date_trunc('second', now()) FROM t
          now()               | SELECT date_trunc('day', now()), now() FROM t
          now()               | SELECT date_trunc('day', now() + make_dt_interval(0, int(id))) FROM t
          current_timestamp() | SELECT (SELECT unix_timestamp()) FROM t
          aes_encrypt()       | SELECT aes_encrypt('a', '0123456789abcdef') FROM t
          reflect()           | SELECT reflect('java.lang.System', 'nanoTime') FROM t
          current time        | SELECT 'now' > TIMESTAMP'2020-01-01' FROM t
          current time        | SELECT to_timestamp('now') FROM t
          current time        | SELECT timestamp(nvl('now', '')) FROM t
          no table            | SELECT count(*) FROM range(9)
          """)
  void anUncacheableQueryReportsTheReason(String reason, String sql) {
    String message = assertThrows(NotCacheable.class, () -> key(sql)).getMessage();
    assertTrue(message.contains(reason), message);
  }

  /** Uses Spark's examples of all its functions. So a new function is tested too. */
  @Test
  void queriesWithEqualKeysReturnEqualRows() {
    Map<String, String> rowsOfKeys = new TreeMap<>();
    Map<String, String> refused = new TreeMap<>();
    List<String> wrong = new ArrayList<>();
    List<String> examples = examples();
    int cacheable = 0;
    for (String sql : examples) {
      String[] rows;
      try {
        rows = new String[] {rows(sql), rows(sql)};
      } catch (Exception needsSettingOrLibrary) {
        continue;
      }
      try {
        String withTable = "SELECT * FROM (" + sql + "), t";
        String[] keys = {key(withTable), key(withTable)};
        for (int run = 0; run < 2; run++) {
          // The text is not in these keys, so two examples must differ by their plans.
          String before = rowsOfKeys.put(keys[run], rows[run]);
          if (before != null && !before.equals(rows[run])) {
            wrong.add(sql);
          }
        }
        if (keys[0].equals(keys[1])) {
          cacheable++;
        } else {
          refused.put(sql, "its key changes");
        }
      } catch (NotCacheable refusal) {
        refused.put(sql, refusal.getMessage());
      }
    }
    System.out.printf("%d of %d examples are cacheable%n", cacheable, examples.size());

    assertEquals(List.of(), wrong);
    assertTrue(cacheable > 0.8 * examples.size(), refused.toString());
  }

  @Test
  void theCacheKeyIgnoresTheSettingWhereDeltaRecordsItsLastCommit() {
    SparkConf conf =
        new SparkConf(false).set("spark.databricks.delta.lastCommitVersionInSession", "3");
    assertEquals(Map.of(), KeySettings.ofServer(conf));
  }

  @Test
  void theCacheKeyIgnoresTheSettingsThatFollowFromTheHeap() {
    SparkConf conf =
        new SparkConf(false)
            .set("spark.sql.codegen.cache.maxEntries", "494")
            .set("spark.connect.execute.reattachable.observerRetryBufferSize", "30m");
    assertEquals(Map.of(), KeySettings.ofServer(conf));
  }

  private static List<String> examples() {
    List<String> examples = new ArrayList<>();
    for (FunctionIdentifier name :
        CollectionConverters.asJava(FunctionRegistry.builtin().listFunction())) {
      Matcher example =
          EXAMPLE.matcher(FunctionRegistry.builtin().lookupFunction(name).get().getExamples());
      example.results().forEach(it -> examples.add(it.group(1)));
    }
    if ("short".equals(System.getenv("LIBRA_TEST_TIER"))) {
      // All examples take minutes, so CI tries a fixed tenth of them.
      examples.removeIf(sql -> sql.hashCode() % 10 != 0);
    }
    return examples;
  }

  /** Returns the bytes of the rows. */
  private static String rows(String sql) {
    // Spark computes a query of local rows without a job.
    String local = sql.matches("(?is).*\\bFROM\\b.*") ? sql : sql + " FROM VALUES (1)";
    return List.of(spark.sql(local).queryExecution().executedPlan().executeCollect()).toString();
  }

  private static String key(String sql) {
    QueryExecution query = spark.sql(sql).queryExecution();
    return ResultKey.of(
            "", query.normalized(), Caller.ANONYMOUS, spark, null, 0, new CoordinatorCacheCheck())
        .whole(query::optimizedPlan);
  }
}
