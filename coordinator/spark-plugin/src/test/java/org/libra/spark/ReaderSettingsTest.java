package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.ServerWithAuthorization.DENIED;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Random;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;

/**
 * The reader of views over Parquet, JSON and CSV changes each setting of Spark. The views hide a
 * marked word by a projection, a mask and a condition. The word must never appear.
 */
class ReaderSettingsTest {
  private static final String WORD = "MARKED";
  private static final List<String> FORMATS = List.of("parquet", "json", "csv");
  private static final String READ =
      "SELECT * FROM a.parquet UNION ALL SELECT * FROM a.json UNION ALL SELECT * FROM a.csv";

  /** Texts that mean something here: a column, a separator, a rule, a schema. */
  private static final List<String> TEXTS =
      List.of("who", ",", "org.apache.spark.sql.catalyst.optimizer.ColumnPruning", "b");

  /** A setting of another type gets the first of these that Spark takes. */
  private static final List<String> OTHER_VALUES =
      List.of(
          "true",
          "false",
          "2",
          "1",
          "16",
          "12",
          "0.25",
          "0",
          "65536",
          "10m",
          "Asia/Tokyo",
          "DISK_ONLY",
          "NONE",
          "max",
          "avro",
          "simple",
          "spark_catalog.b",
          "org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter",
          "org.apache.spark.internal.io.HadoopMapReduceCommitProtocol");

  private static final Pattern CHOICES = Pattern.compile("one of '?([\\w, -]+)");

  private static ServerWithAuthorization server;
  private static String rows;

  record Change(String key, String value) {
    String sql() {
      return "SET `" + key + "` = `" + value + "`";
    }
  }

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server = new ServerWithAuthorization(warehouse);
    Session admin = server.session("admin");
    // Some settings make Spark log each step of each plan as an error.
    admin.spark().sparkContext().setLogLevel("OFF");
    admin.run("CREATE SCHEMA a", "CREATE SCHEMA b");
    for (String format : FORMATS) {
      admin.run(
          """
          CREATE TABLE a.raw_%1$s USING %1$s AS SELECT /*+ COALESCE(1) */ *
          FROM VALUES ('1', 'ann', '%2$s', NULL), ('2', '%2$s', '%2$s', 'yes') AS t(id, who, ssn, Is_Private)\
          """
              .formatted(format, WORD),
          // As in a Hive metastore, the names of the table differ in case from those in its files.
          "CREATE TABLE a.t_%1$s (id STRING, who STRING, ssn STRING, %3$s STRING) USING %1$s LOCATION '%2$s/a.db/raw_%1$s'"
              .formatted(format, warehouse, format.equals("json") ? "Is_Private" : "is_private"),
          """
          CREATE VIEW a.%1$s AS SELECT id, who, regexp_replace(ssn, '\\\\w', 'x') AS masked
          FROM a.t_%1$s WHERE %2$s IS NULL\
          """
              .formatted(format, format.equals("json") ? "Is_Private" : "is_private"),
          "CREATE VIEW a.narrow_%1$s AS SELECT id, who FROM a.t_%1$s WHERE id = '1'"
              .formatted(format));
      server.grant("SELECT", "a." + format, "bob");
      server.grant("SELECT", "a.narrow_" + format, "bob");
    }
    rows = server.session("bob").run(READ);
    assertEquals("[1,ann,xxxxxx]".repeat(3), rows);
  }

  @AfterAll
  static void stop() {
    server.session("admin").spark().sparkContext().setLogLevel("ERROR");
    server.close();
  }

  /** Shows that the views can leak, and so that the sweep below can fail. */
  @Test
  void aSettingIsDeniedIfItWouldLeakDataThatAViewHides() {
    for (List<String> statements :
        List.of(
            List.of(
                "SET spark.sql.legacy.useCurrentConfigsForView = true",
                "SET spark.sql.parser.escapedStringLiterals = true",
                READ),
            List.of(
                "SET spark.sql.columnNameOfCorruptRecord = who",
                "SET spark.sql.csv.parser.columnPruning.enabled = false",
                "SELECT * FROM a.narrow_csv"),
            List.of("SET spark.sql.caseSensitive = true", READ))) {
      String[] all = statements.toArray(String[]::new);
      String unchecked = server.inMode("OFF", () -> server.session("bob").attempt(all));
      assertTrue(unchecked.contains(WORD), statements + ": " + unchecked);
      String checked = server.session("bob").attempt(all);
      assertTrue(checked.contains(DENIED) && !checked.contains(WORD), statements + ": " + checked);
    }
  }

  @Test
  void anOuterViewCannotInjectSettingsIntoAnotherUsersView() {
    String flag = "spark.sql.legacy.useCurrentConfigsForView";
    server.grant("CREATE", "b", "bob");
    Session bob = server.session("bob");
    bob.run("CREATE VIEW b.outer AS SELECT * FROM a.csv");
    String alter =
        "ALTER VIEW b.outer SET TBLPROPERTIES ('view.sqlConfig.%s' = 'true', 'view.sqlConfig.spark.sql.parser.escapedStringLiterals' = 'true')"
            .formatted(flag);
    assertTrue(bob.attempt(alter).contains(DENIED));
    String unchecked = server.inMode("OFF", () -> bob.run(alter, "SELECT * FROM b.outer"));
    assertTrue(unchecked.contains(WORD), unchecked);
    String checked = bob.attempt("SELECT * FROM b.outer");
    assertTrue(checked.contains(DENIED) && checked.contains(flag), checked);
  }

  @Test
  void aDeniedQueryDoesNotPassItsOptionsToLaterQueries() {
    Session bob = server.session("bob");
    // Without its own privilege, the table would be in the session's cache before the column is
    // missed.
    String outcome = bob.attempt("SELECT missing FROM a.t_csv WITH ('pathGlobFilter' = 'none')");
    assertTrue(outcome.contains(DENIED), outcome);
    assertEquals(rows, bob.run(READ));
  }

  @Test
  void viewsStayReadableWithCommonSessionSettings() {
    assertEquals(
        rows,
        server
            .session("bob")
            .run(
                "SET TIME ZONE 'Asia/Tokyo'",
                "SET spark.sql.ansi.enabled = false",
                "SET spark.sql.shuffle.partitions = 3",
                "SET spark.sql.adaptive.enabled = false",
                "SET spark.sql.sources.partitionOverwriteMode = dynamic",
                "SET spark.sql.legacy.timeParserPolicy = LEGACY",
                "SET spark.databricks.delta.schema.autoMerge.enabled = true",
                "SET `spark.sql.iceberg.distribution-mode` = hash",
                "SET hive.exec.dynamic.partition.mode = nonstrict",
                "SET mapred.reduce.tasks = 2",
                "SET day = 2026-01-01",
                "SET file.name = orders",
                "SET spark.myapp.region = north",
                READ));
  }

  /**
   * Changes 32 settings at once, and halves a group with which the query fails. With {@code
   * LIBRA_TEST_REPEATS} it also changes each setting alone, which takes some minutes.
   */
  @Test
  void allowedSettingsDoNotLeakDataThatAViewHides() throws ClassNotFoundException {
    Class.forName("org.apache.spark.sql.hive.HiveUtils$");
    Class.forName("org.apache.spark.sql.connect.config.Connect$");
    List<ConfigEntry<?>> entries = new ArrayList<>(SQLConf$.MODULE$.getConfigEntries());
    entries.removeIf(entry -> SQLConf.isStaticConfigKey(entry.key()));
    entries.sort(Comparator.comparing(ConfigEntry::key));
    List<Change> allowed = new ArrayList<>();
    Session bob = server.session("bob");
    List<String> withoutValue = new ArrayList<>();
    int refused = 0;
    for (ConfigEntry<?> entry : entries) {
      List<Change> changes = changesOf(entry);
      if (changes.isEmpty()) {
        withoutValue.add(entry.key());
      } else if (bob.attempt(changes.get(0).sql()).contains(DENIED)) {
        refused++;
      } else {
        allowed.addAll(changes);
      }
      bob.spark().conf().unset(entry.key());
    }
    assertTrue(entries.size() > 600 && refused < 50, refused + " of " + entries.size());

    long seed = Long.parseUnsignedLong(System.getenv().getOrDefault("LIBRA_TEST_SEED", "1"));
    Collections.shuffle(allowed, new Random(seed));
    List<Change> failing = new ArrayList<>();
    for (int size : System.getenv("LIBRA_TEST_REPEATS") == null ? List.of(32) : List.of(32, 1)) {
      failing.clear();
      for (int first = 0; first < allowed.size(); first += size) {
        read(allowed.subList(first, Math.min(first + size, allowed.size())), failing);
      }
    }
    System.out.printf(
        "%d settings, %d refused, %d values tried; the query fails with %s%n",
        entries.size(), refused, allowed.size(), failing);
    // Spark takes only one value for this setting.
    withoutValue.remove("spark.sql.streaming.sessionWindow.stateFormatVersion");
    assertEquals(List.of(), withoutValue, "the test knows no other value for these");
    assertTrue(failing.size() < 40, failing.toString());
  }

  /** Reads the views with these changes. Adds the changes with which Spark cannot read them. */
  private static void read(List<Change> changes, List<Change> failing) {
    Session bob = server.session("bob");
    changes.forEach(it -> bob.spark().conf().set(it.key(), it.value()));
    // A key that occurs twice has its last value, so the earlier ones get a run of their own.
    List<Change> replaced = new ArrayList<>(changes);
    replaced.removeIf(
        it -> it.value().equals(bob.spark().sessionState().conf().settings().get(it.key())));
    String outcome = bob.attempt(READ + " UNION ALL SELECT *, '' FROM a.narrow_csv");
    assertFalse(outcome.contains(WORD), changes + ": " + outcome);
    if (!outcome.startsWith("ERROR")) {
      if (replaced.size() < changes.size() && !replaced.isEmpty()) {
        read(replaced, failing);
      }
    } else if (changes.size() == 1) {
      failing.addAll(changes);
    } else {
      read(changes.subList(0, changes.size() / 2), failing);
      read(changes.subList(changes.size() / 2, changes.size()), failing);
    }
  }

  /** Returns values that Spark takes for a setting, other than its default. */
  static List<Change> changesOf(ConfigEntry<?> entry) {
    String present = String.valueOf((Object) new SQLConf().getConf(entry));
    Matcher choices = CHOICES.matcher(String.valueOf(rejection(entry, "no-such-value")));
    Stream<String> values;
    if (choices.find() && rejection(entry, choices.group(1).split(", ")[0]) == null) {
      values = Stream.of(choices.group(1).split(", "));
    } else if (rejection(entry, TEXTS.get(0)) == null) {
      values = TEXTS.stream();
    } else {
      values =
          OTHER_VALUES.stream()
              .filter(it -> !it.equals(present) && rejection(entry, it) == null)
              .limit(1);
    }
    return values
        .filter(it -> !it.equalsIgnoreCase(present) && rejection(entry, it) == null)
        .map(it -> new Change(entry.key(), it))
        .toList();
  }

  /** Returns why Spark rejects a value; null if it takes it. */
  private static String rejection(ConfigEntry<?> entry, String value) {
    try {
      entry.valueConverter().apply(value);
      return null;
    } catch (Exception error) {
      return String.valueOf(error.getMessage());
    }
  }
}
