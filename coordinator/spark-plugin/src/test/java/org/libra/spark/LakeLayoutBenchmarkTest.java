package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.commons.io.FileUtils;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.common.NeedsLake;

/**
 * Compares the processor time of this JVM before and after the plug-in is installed: for a write
 * into many partitions, for a scan of its files, and for a VACUUM. It prints the ratios.
 */
@NeedsLake
@EnabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "long")
class LakeLayoutBenchmarkTest {
  private static final String[] FORMATS = {"parquet", "delta"};

  @TempDir Path warehouse;

  @Test
  void fewFilesAndASmallVacuumSaveMostOfTheProcessorTime() throws IOException {
    Map<String, String> settings = LakeLayoutTest.settings(warehouse);
    Session plain =
        new Session("admin", LocalSpark.start(warehouse, settings).session().newSession());
    plain.run(
        "CREATE TABLE old USING delta AS FROM range(0, 5, 1, 5)",
        "INSERT OVERWRITE old FROM range(0, 5, 1, 5)");
    Map<String, Double> before = measure(plain, "plain");
    try (var server = new ServerWithAuthorization(warehouse, settings)) {
      Session libra = server.session("admin");
      libra.run(RebalancedWritesTest.SWITCH + true);
      Map<String, Double> after = measure(libra, "libra");
      before.forEach(
          (what, seconds) ->
              System.out.printf(
                  "%s: %.2f s plain, %.2f s with Libra, ratio %.3f%n",
                  what, seconds, after.get(what), after.get(what) / seconds));
      for (String format : FORMATS) {
        int files = FileCounts.dataFiles(warehouse.resolve("libra_" + format)).size();
        System.out.printf("files of %s: 5000 plain, %d with Libra%n", format, files);
        assertEquals(5_000, FileCounts.dataFiles(warehouse.resolve("plain_" + format)).size());
        assertTrue(files <= 110, format);
      }
      assertEquals(5, FileCounts.dataFiles(warehouse.resolve("plain")).size());
      assertEquals(
          FileCounts.dataFiles(warehouse.resolve("plain")),
          FileCounts.dataFiles(warehouse.resolve("libra")));
      assertAll(
          before.keySet().stream()
              .map(
                  what ->
                      () ->
                          assertTrue(
                              after.get(what)
                                  <= (what.equals("VACUUM") ? 0.1 : 0.2) * before.get(what),
                              what)));
    }
  }

  /** Returns the seconds of each statement. A smaller run of it has warmed up the JVM. */
  private Map<String, Double> measure(Session session, String side) throws IOException {
    Map<String, Double> seconds = new LinkedHashMap<>();
    for (String format : FORMATS) {
      for (int tasks : new int[] {2, 50}) {
        String table = side + "_" + format;
        session.run(
            "DROP TABLE IF EXISTS " + table,
            "CREATE TABLE %s (id BIGINT, p BIGINT) USING %s PARTITIONED BY (p)"
                .formatted(table, format));
        String insert = "INSERT INTO %s SELECT id, id %% 100 FROM range(0, 500000, 1, %d)";
        seconds.put("write of " + format, secondsOf(session, insert.formatted(table, tasks)));
        seconds.put("scan of " + format, secondsOf(session, "SELECT sum(id) FROM " + table));
      }
    }
    File copy = warehouse.resolve(side).toFile();
    FileUtils.copyDirectory(warehouse.resolve("old").toFile(), copy);
    String listingTasks = "spark.sql.sources.parallelPartitionDiscovery.parallelism";
    session.run("SET " + listingTasks + " = 2", "VACUUM old DRY RUN", "RESET " + listingTasks);
    seconds.put("VACUUM", secondsOf(session, "VACUUM '" + copy + "' RETAIN 0 HOURS"));
    return seconds;
  }

  private static double secondsOf(Session session, String sql) {
    Duration before = processorTime();
    session.run(sql);
    return processorTime().minus(before).toMillis() / 1000.0;
  }

  private static Duration processorTime() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow();
  }
}
