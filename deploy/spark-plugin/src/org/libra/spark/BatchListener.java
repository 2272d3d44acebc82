package org.libra.spark;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Map;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerApplicationEnd;
import org.apache.spark.scheduler.SparkListenerApplicationStart;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Tells the {@link BatchDriver} about the Spark application of its program: id, web page, and what its tasks consume.
 */
final class BatchListener extends SparkListener {
  /** The environment variable with the folder of the batch. */
  static final String FOLDER = "SPARK_LIBRA_FOLDER";

  private static final Logger LOG = LoggerFactory.getLogger(BatchListener.class);
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final String FILE = "application";
  private static final long INTERVAL_MS = 1_000;

  private final int coresPerTask;
  private final Usage usage = new Usage();
  private String applicationId = "";
  private long writtenAt;
  private boolean isUiKnown;

  BatchListener(SparkConf conf) {
    coresPerTask = conf.getInt("spark.task.cpus", 1);
  }

  /** What the listener has written last; empty if there is no Spark application. */
  static Map<String, Object> read(Path folder) {
    try {
      return JSON.readValue(folder.resolve(FILE).toFile(), new TypeReference<>() {});
    } catch (IOException noApplication) {
      return Map.of();
    }
  }

  @Override
  public void onApplicationStart(SparkListenerApplicationStart event) {
    applicationId = event.appId().getOrElse(() -> "");
    write();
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
    usage.add(Usage.of(event, coresPerTask));
    if (BatchProgram.Clock.now() - writtenAt > INTERVAL_MS) {
      write();
    }
  }

  @Override
  public void onApplicationEnd(SparkListenerApplicationEnd event) {
    write();
  }

  private void write() {
    String folder = System.getenv(FOLDER);
    if (folder == null) {
      return;
    }
    ObjectNode application = JSON.createObjectNode().put("applicationId", applicationId);
    Option<SparkContext> context = SparkContext$.MODULE$.getActive();
    context.flatMap(SparkContext::uiWebUrl).foreach(url -> application.put("uiUrl", url));
    ObjectNode consumed = application.putObject("usage");
    usage.write(consumed);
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
