package org.libra.spark.reuse;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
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
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.LocalSpark;
import scala.jdk.javaapi.CollectionConverters;

/** Tests the key with Spark's examples of all its functions. So a new function is tested too. */
class ResultKeyTest {
  private static final Pattern EXAMPLE = Pattern.compile("> (SELECT .+?);\\s*\\n", Pattern.DOTALL);

  @Test
  void equalKeysHaveEqualRows(@TempDir Path warehouse) throws Exception {
    try (SparkSession spark = LocalSpark.start(warehouse).session()) {
      spark.conf().set("spark.sql.codegen.wholeStage", "false");
      spark.conf().set("spark.sql.codegen.factoryMode", "NO_CODEGEN");
      spark.conf().set("spark.sql.adaptive.enabled", "false");
      spark.sql("CREATE TABLE empty (id INT) USING parquet");
      Map<String, String> rowsOfKeys = new TreeMap<>();
      Map<String, String> refused = new TreeMap<>();
      List<String> wrong = new ArrayList<>();
      List<String> examples = examples();
      int reused = 0;
      for (String sql : examples) {
        String[] rows;
        try {
          rows = new String[] {rows(spark, sql), rows(spark, sql)};
        } catch (Exception needsSettingOrLibrary) {
          continue;
        }
        try {
          String[] keys = {key(spark, sql), key(spark, sql)};
          for (int run = 0; run < 2; run++) {
            // The text is not in these keys, so two examples must differ by their plans.
            String before = rowsOfKeys.put(keys[run], rows[run]);
            if (before != null && !before.equals(rows[run])) {
              wrong.add(sql);
            }
          }
          if (keys[0].equals(keys[1])) {
            reused++;
          } else {
            refused.put(sql, "its key changes");
          }
        } catch (NotReusable refusal) {
          refused.put(sql, refusal.getMessage());
        }
      }
      System.out.printf("%d of %d examples can be reused%n", reused, examples.size());

      assertEquals(List.of(), wrong);
      assertTrue(reused > 0.8 * examples.size(), refused.toString());
    }
  }

  @Test
  void deltasNoteOfTheLastCommitIsNotInTheKey() {
    SparkConf conf =
        new SparkConf(false).set("spark.databricks.delta.lastCommitVersionInSession", "3");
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
  private static String rows(SparkSession spark, String sql) {
    // Spark computes a query of local rows without a job.
    String local = sql.matches("(?is).*\\bFROM\\b.*") ? sql : sql + " FROM VALUES (1)";
    return List.of(spark.sql(local).queryExecution().executedPlan().executeCollect()).toString();
  }

  private static String key(SparkSession spark, String sql) {
    QueryExecution query = spark.sql("SELECT * FROM (" + sql + "), empty").queryExecution();
    return ResultKey.of("", query.normalized(), spark, null, 0, new ShortcutCheck())
        .whole(query::optimizedPlan);
  }
}
