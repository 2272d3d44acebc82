package org.libra.spark.session.python;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.ToLongFunction;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.network.util.JavaUtils;
import scala.Tuple2;

/**
 * The operator's settings of the sandbox. Sizes are in bytes.
 *
 * @param problem why no worker may start, or ""
 * @param dataPaths the local paths of the server's data, each with the key that names it
 */
record SandboxSettings(
    String problem,
    String python,
    List<String> readableDirectories,
    Map<String, String> dataPaths,
    long memory,
    long maxFileSize,
    long maxProcesses) {
  static final String SANDBOX_KEY = "spark.libra.python.sandbox";
  private static final String READABLE_KEY = "spark.libra.python.readableDirectories";
  private static final String DATA_KEYS =
      "spark[.].*([.]warehouse([.]dir)?|[.](home|shared)Directory|[.]keytab|checkpoint([.]dir|Location)"
          + "|eventLog[.]dir)";

  /** With these keys, the session of an exclusive server could open its own sandbox. */
  private static final String OPERATORS_KEYS = "spark[.](libra[.]python|pyspark|.*Env)[.].*";

  /** Spark's defaults on which the sandbox relies. */
  private static final Map<String, String> REQUIRED =
      Map.of(
          SANDBOX_KEY,
          "true",
          // An upload could replace a jar.
          "spark.files.overwrite",
          "false",
          "spark.python.daemon.module",
          "pyspark.daemon",
          "spark.python.use.daemon",
          "true",
          // Spark 4.1 imports this module in the daemon.
          "spark.python.worker.module",
          "pyspark.worker",
          "spark.sql.artifact.isolation.enabled",
          "true",
          "spark.sql.execution.pyspark.python",
          "");

  /** A misspelt value must not leave Python unconfined. */
  static boolean isOn(SparkConf conf) {
    return !conf.get(SANDBOX_KEY, "false").strip().equalsIgnoreCase("false");
  }

  static SandboxSettings of(SparkConf conf, String python) {
    for (String key : conf.get("spark.libra.settingsOfSession", "").split(",")) {
      if (key.matches(OPERATORS_KEYS)) {
        return refusing("the session has set " + key + ", which only the operator may set");
      }
    }
    try {
      // Sorted, so that the error always names the same key.
      new TreeMap<>(REQUIRED)
          .forEach(
              (key, value) -> {
                if (!conf.get(key, value).strip().equalsIgnoreCase(value)) {
                  throw invalid(conf, key, value.isEmpty() ? "unset" : value);
                }
              });
      return new SandboxSettings(
          "",
          python,
          readableDirectories(conf),
          dataPaths(conf),
          size(conf, "spark.libra.python.memory", "2g"),
          size(conf, "spark.libra.python.maxFileSize", "1g"),
          positive(conf, "spark.libra.python.maxProcesses", "128", Integer::parseInt));
    } catch (IllegalArgumentException invalid) {
      return refusing(invalid.getMessage());
    }
  }

  static SandboxSettings refusing(String problem) {
    return new SandboxSettings(problem, "", List.of(), Map.of(), 0, 0, 0);
  }

  private static List<String> readableDirectories(SparkConf conf) {
    List<String> paths =
        Arrays.stream(conf.get(READABLE_KEY, "").split(","))
            .map(String::strip)
            .filter(path -> !path.isEmpty())
            .toList();
    if (!paths.stream().allMatch(path -> path.startsWith("/"))) {
      throw invalid(conf, READABLE_KEY, "absolute local paths, separated by commas");
    }
    return paths;
  }

  private static Map<String, String> dataPaths(SparkConf conf) {
    Map<String, String> paths = new TreeMap<>();
    for (Tuple2<String, String> setting : conf.getAll()) {
      if (setting._1().matches(DATA_KEYS) && setting._2().matches("file:/.*|[^:]+")) {
        paths.put(new Path(setting._2()).toUri().getPath(), setting._1());
      }
    }
    return paths;
  }

  /** As for Spark's memory settings, a number without a unit means megabytes. */
  private static long size(SparkConf conf, String key, String standard) {
    return positive(conf, key, standard, text -> JavaUtils.byteStringAsMb(text) << 20);
  }

  private static long positive(
      SparkConf conf, String key, String standard, ToLongFunction<String> parser) {
    long value;
    try {
      value = parser.applyAsLong(conf.get(key, standard).strip());
    } catch (IllegalArgumentException malformed) {
      value = 0;
    }
    if (value <= 0) {
      throw invalid(conf, key, "a positive value such as " + standard);
    }
    return value;
  }

  private static IllegalArgumentException invalid(SparkConf conf, String key, String allowed) {
    return new IllegalArgumentException(
        key + " is `" + conf.get(key) + "`, but must be " + allowed);
  }
}
