package org.libra.spark.protocol;

import java.util.List;
import java.util.Map;

/** The messages between a coordinator and the driver of a batch. */
public final class BatchMessages {
  private BatchMessages() {}

  /**
   * A status report from a batch's driver to a coordinator.
   *
   * @param driverId the random id of the driver's process
   *
   * @param phase {@code starting}, {@code running} or {@code ended}
   *
   * @param exitCode null while the program runs, or if it vanished without an exit code
   *
   * @param error the output lines that explain a failure
   *
   * @param logLength how many bytes the program has written
   *
   * @param nodesWithFullLog the ids of the coordinators that have the whole log
   */
  public record Report(
      String driver,
      String phase,
      @MayBeAbsent String applicationId,
      @MayBeAbsent String uiUrl,
      @MayBeAbsent Integer exitCode,
      @MayBeAbsent List<String> error,
      long logLength,
      List<Integer> logCopies,
      @MayBeAbsent Totals usage,
      List<String> reads,
      List<String> writes) {}

  /** What the tasks of a program have consumed. */
  public record Totals(
      double coreSeconds,
      long readBytes,
      long writtenBytes,
      long shuffleBytes,
      long spillBytes,
      long tasks,
      long failedTasks) {}

  /**
   * A coordinator's answer to a {@link Report}.
   *
   * @param mustStopProgram whether the driver must stop the program, and then report its end
   *
   * @param logNodes the coordinators that store the log
   *
   * @param maxLogBytes the size limit of the stored log
   *
   * @param submitCommand the program to run; set only in the answer that permits the start
   */
  public record Response(
      boolean wanted,
      boolean stop,
      List<String> coordinators,
      List<LogNode> logNodes,
      long maxLogBytes,
      @MayBeAbsent Command submit)
      implements DriverResponse {}

  /** A node that stores the log, with its REST address. */
  public record LogNode(int id, String url) {}

  /**
   * How to run the program.
   *
   * @param command the arguments of {@code spark-submit}
   * @param conf Spark's settings
   * @param notes the first lines of the log
   */
  public record Command(
      List<String> command,
      Map<String, String> conf,
      Map<String, String> environment,
      List<Download> files,
      @MayBeAbsent List<String> notes) {}

  /**
   * A file that the driver must put into the program's working folder.
   *
   * @param url the file's path on every coordinator
   */
  public record Download(String name, String url, String sha256) {}

  /** Says how many bytes of the log a node has. */
  public record LogLength(long length) {}
}
