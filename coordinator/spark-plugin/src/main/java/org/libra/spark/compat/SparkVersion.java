package org.libra.spark.compat;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.Optional;
import java.util.Properties;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.package$;

/**
 * Checks that this jar was built for the running Spark version.
 *
 * <p>The plug-in uses internal classes of Spark, which change between minor versions. So a jar
 * supports only one minor version, including its patch releases and vendor builds.
 */
public final class SparkVersion {
  private static final Pattern MINOR = Pattern.compile("\\d+\\.\\d+");

  /**
   * Thrown if this jar was built for another Spark version than the running one. The message is one
   * sentence for the operator.
   */
  public static final class MismatchException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private MismatchException(String sentence) {
      super(sentence);
    }
  }

  private SparkVersion() {}

  /** Throws {@link MismatchException} if this jar does not support the running Spark version. */
  public static void checkCompatible() {
    Optional<String> mismatch = mismatchMessage();
    if (mismatch.isPresent()) {
      throw new MismatchException(mismatch.get());
    }
  }

  /** Returns the minor version of Spark that this jar was built for, such as {@code 4.3}. */
  public static String buildVersion() {
    try (InputStream file = SparkVersion.class.getResourceAsStream("build.properties")) {
      if (file == null) {
        throw new IllegalStateException(
            "Libra's plug-in lacks build.properties: build it with build.sh or Maven");
      }
      Properties build = new Properties();
      build.load(file);
      return minor(build.getProperty("spark.version"));
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  /** Returns the running Spark's full version, such as {@code 4.1.0-amzn-0}. */
  public static String runtimeVersion() {
    return package$.MODULE$.SPARK_VERSION();
  }

  /**
   * Returns an error message if this jar was built for another Spark version than the running one;
   * otherwise empty.
   */
  public static Optional<String> mismatchMessage() {
    return mismatchMessage(buildVersion(), runtimeVersion());
  }

  static Optional<String> mismatchMessage(String builtFor, String running) {
    if (minor(running).equals(builtFor)) {
      return Optional.empty();
    }
    return Optional.of(
        String.format(
            "Libra's plug-in was built for Spark %s, but this is Spark %s: use libra-spark-%3$s.jar"
                + " if your release of Libra has it, or build the jar for this Spark with"
                + " coordinator/spark-plugin/build.sh.",
            builtFor, running, minor(running)));
  }

  private static String minor(String version) {
    Matcher start = MINOR.matcher(version);
    return start.lookingAt() ? start.group() : version;
  }
}
