package org.libra.spark.launch;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerApplicationEnd;
import org.apache.spark.scheduler.SparkListenerApplicationStart;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.libra.spark.usage.Usage;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Tells the {@code BatchDriver} about the Spark application of its program: id, web page, what its
 * tasks consume, and the tables that it uses. A program can start one SparkContext after another,
 * so all listeners share what they know.
 */
public final class BatchListener extends SparkListener {
  /** The environment variable with the folder of the batch. */
  static final String FOLDER = "SPARK_LIBRA_FOLDER";

  private static final Logger LOG = LoggerFactory.getLogger(BatchListener.class);
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final String FILE = "application";
  private static final long INTERVAL_MS = 1_000;

  /** Each report of the driver has the names of the tables, so their number is limited. */
  private static final int MAX_TABLES = 1_000;

  private static final Usage USAGE = new Usage();
  private static final Set<String> READS = new LinkedHashSet<>();
  private static final Set<String> WRITES = new LinkedHashSet<>();
  private static String applicationId = "";
  private static long writtenAt;

  private final int coresPerTask;
  private boolean isUiKnown;

  public BatchListener(SparkConf conf) {
    coresPerTask = conf.getInt("spark.task.cpus", 1);
  }

  /** What the listener has written last; empty if there is no Spark application. */
  public static Map<String, Object> read(Path folder) {
    try {
      return JSON.readValue(folder.resolve(FILE).toFile(), new TypeReference<>() {});
    } catch (IOException noApplication) {
      return Map.of();
    }
  }

  /** Notes the tables of a plan that runs. */
  public static synchronized void noteTables(Set<String> reads, Set<String> writes) {
    boolean hasNewReads = READS.size() < MAX_TABLES && READS.addAll(reads);
    boolean hasNewWrites = WRITES.size() < MAX_TABLES && WRITES.addAll(writes);
    if (hasNewReads || hasNewWrites) {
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

  /** The address of the web page is known now. */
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
      USAGE.add(Usage.of(event, coresPerTask));
      if (BatchProgram.Clock.now() - writtenAt > INTERVAL_MS) {
        write();
      }
    }
  }

  @Override
  public void onApplicationEnd(SparkListenerApplicationEnd event) {
    write();
  }

  private static synchronized void write() {
    String folder = System.getenv(FOLDER);
    if (folder == null) {
      return;
    }
    ObjectNode application = JSON.createObjectNode().put("applicationId", applicationId);
    Option<SparkContext> context = SparkContext$.MODULE$.getActive();
    context.flatMap(SparkContext::uiWebUrl).foreach(url -> application.put("uiUrl", url));
    READS.forEach(application.putArray("reads")::add);
    WRITES.forEach(application.putArray("writes")::add);
    ObjectNode consumed = application.putObject("usage");
    USAGE.write(consumed);
    consumed.put("coreSeconds", consumed.remove("coreMs").asLong() / 1000.0);
    Path file = Path.of(folder, FILE);
    Path next = Path.of(folder, FILE + ".new");
    try {
      Files.write(next, JSON.writeValueAsBytes(application));
      Files.move(next, file, StandardCopyOption.ATOMIC_MOVE);
    } catch (IOException error) {
      LOG.debug("cannot write {}", file, error);
    }
    writtenAt = BatchProgram.Clock.now();
  }
}
