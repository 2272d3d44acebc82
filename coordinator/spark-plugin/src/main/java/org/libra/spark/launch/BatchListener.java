package org.libra.spark.launch;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.List;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerApplicationEnd;
import org.apache.spark.scheduler.SparkListenerApplicationStart;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.libra.spark.protocol.BatchMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.MayBeAbsent;
import org.libra.spark.protocol.OperationsReport.LifecycleChange;
import org.libra.spark.protocol.OperationsReport.StreamProgress;
import org.libra.spark.usage.LatestProgress;
import org.libra.spark.usage.TaskUsage;
import org.libra.spark.usage.UsedTables;
import org.libra.spark.usage.WrittenFiles;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Runs in the batch program, and writes its application id, UI URL, resource usage, streams and
 * tables to a file for {@code BatchDriver}. The state is static, because a program can start
 * several SparkContexts in turn.
 */
public final class BatchListener extends SparkListener {
  /** The environment variable with the directory of the batch. */
  static final String DIRECTORY = "SPARK_LIBRA_DIRECTORY";

  private static final Logger LOG = LoggerFactory.getLogger(BatchListener.class);
  private static final String FILE = "application";
  private static final long INTERVAL_MS = 1_000;

  /** Limits the number of table names, because every report of the driver contains all of them. */
  private static final int MAX_TABLES = 1_000;

  private static final TaskUsage USAGE = new TaskUsage();
  private static final UsedTables TABLES = new UsedTables();
  private static final LatestProgress STREAMS = new LatestProgress();
  private static String applicationId = "";
  private static long writtenAt;

  private final double coresPerTask;
  private boolean isUiKnown;

  public BatchListener(SparkConf conf) {
    coresPerTask = conf.getDouble("spark.task.cpus", 1);
  }

  /** The content of the file that the listener writes and {@code BatchDriver} reads. */
  public record Progress(
      @MayBeAbsent String applicationId,
      @MayBeAbsent String uiUrl,
      @MayBeAbsent BatchMessages.ResourceUsage usage,
      List<StreamProgress> streams,
      List<String> reads,
      List<String> writes,
      List<LifecycleChange> lifecycleChanges) {}

  /**
   * Reads the progress file in the batch's directory. If the program has started no Spark
   * application, all fields of the result are null or empty.
   */
  public static Progress readProgress(Path directory) {
    try {
      return Json.read(Files.readString(directory.resolve(FILE)), Progress.class);
    } catch (IOException noApplication) {
      return new Progress(null, null, null, List.of(), List.of(), List.of(), List.of());
    }
  }

  /** Adds the tables that a plan reads and writes to the batch's progress file. */
  public static synchronized void recordTables(UsedTables tables) {
    if (TABLES.addAll(tables, MAX_TABLES)) {
      write();
    }
  }

  /** Adds the progress of a streaming query to the batch's progress file. */
  public static synchronized void recordStream(StreamProgress progress) {
    if (STREAMS.update(progress)) {
      write();
    }
  }

  @Override
  public void onApplicationStart(SparkListenerApplicationStart event) {
    synchronized (BatchListener.class) {
      applicationId = event.appId().getOrElse(() -> "");
      write();
    }
  }

  /**
   * Rewrites the progress file when the first job starts, because by then Spark knows the URL of
   * its web UI.
   */
  @Override
  public void onJobStart(SparkListenerJobStart event) {
    if (!isUiKnown) {
      isUiKnown = true;
      write();
    }
  }

  @Override
  public void onTaskEnd(SparkListenerTaskEnd event) {
    synchronized (BatchListener.class) {
      USAGE.add(TaskUsage.of(event, coresPerTask));
      if (Threads.monotonicMillis() - writtenAt > INTERVAL_MS) {
        write();
      }
    }
  }

  @Override
  public void onOtherEvent(SparkListenerEvent event) {
    WrittenFiles.of(event).ifPresent(it -> recordWrittenFiles(it.files()));
  }

  private static synchronized void recordWrittenFiles(long files) {
    USAGE.addWrittenFiles(files);
    write();
  }

  @Override
  public void onApplicationEnd(SparkListenerApplicationEnd event) {
    write();
  }

  private static synchronized void write() {
    String directory = System.getenv(DIRECTORY);
    if (directory == null) {
      return;
    }
    Option<SparkContext> context = SparkContext$.MODULE$.getActive();
    String uiUrl = context.flatMap(SparkContext::uiWebUrl).getOrElse(() -> null);
    Progress progress =
        new Progress(
            applicationId,
            uiUrl,
            USAGE.toResourceUsage(),
            STREAMS.toList(),
            TABLES.reads(),
            TABLES.writes(),
            TABLES.lifecycleChanges());
    Path file = Path.of(directory, FILE);
    Path next = Path.of(directory, FILE + ".new");
    try {
      Files.writeString(next, Json.write(progress));
      Files.move(next, file, StandardCopyOption.ATOMIC_MOVE);
    } catch (IOException error) {
      LOG.debug("cannot write {}", file, error);
    }
    writtenAt = Threads.monotonicMillis();
  }
}
