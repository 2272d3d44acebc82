package org.libra.spark.session.python;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.Serializable;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import org.apache.spark.SparkContext;
import org.apache.spark.api.python.SimplePythonFunction;
import org.apache.spark.network.util.JavaUtils;
import org.apache.spark.scheduler.ActiveJob;
import org.apache.spark.scheduler.DAGScheduler;
import org.apache.spark.scheduler.Stage;
import org.apache.spark.serializer.DeserializationStream;
import org.apache.spark.serializer.SerializationStream;
import org.apache.spark.serializer.SerializerInstance;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.compat.python.WorkerInternals;
import org.libra.spark.smallqueries.task.BudgetedRdd;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag;

/**
 * Adds an {@link ExecutorSetup} and the plug-in's jar to each stage that contains a Python
 * function. If a catalog has the user's identity, each stage gets a {@link CatalogSetup}. The stage
 * of a small query gets the jar too. So executors need no installation. Only the scheduler's thread
 * calls this.
 */
final class StageSerializer extends SerializerInstance {
  private final SerializerInstance plain;
  private final SparkContext context;
  private final String jarUri;
  private final String settings;

  StageSerializer(SerializerInstance plain, SparkContext context, String jarUri, String settings) {
    this.plain = plain;
    this.context = context;
    this.jarUri = jarUri;
    this.settings = settings;
  }

  static void install(SparkContext context, String settings) throws IOException {
    // A copy, because an upgrade can replace the jar of a running server.
    var jar = ExecutorSetup.copyOfPluginJar(context.env()).toFile();
    String uri = context.env().rpcEnv().fileServer().addJar(jar);
    WorkerInternals.wrapStageSerializer(
        context.dagScheduler(), plain -> new StageSerializer(plain, context, uri, settings));
  }

  @Override
  public <T> ByteBuffer serialize(T value, ClassTag<T> type) {
    if (!settings.isEmpty()) {
      keepUploadsInTheirSessions();
    }
    if (!(value instanceof Tuple2<?, ?> stage)) {
      return plain.serialize(value, type);
    }
    if (stage._1() instanceof BudgetedRdd) {
      addJarToJobsOf(stage._1());
    }
    Serializable code = stage;
    if (!UserCatalogs.names().isEmpty()) {
      addJarToJobsOf(stage._1());
      code = new CatalogSetup(stage);
    }
    ByteBuffer bytes = plain.serialize(code, ClassTag.AnyRef());
    if (!hasPython(bytes)) {
      return bytes;
    }
    addJarToJobsOf(stage._1());
    return plain.serialize(new ExecutorSetup(code, settings), ClassTag.AnyRef());
  }

  /**
   * Spark gives a job without a session the files of all sessions, in the executor's working
   * directory. Unconfined processes can load code from there. So it gets only the server's files.
   */
  private void keepUploadsInTheirSessions() {
    for (ActiveJob job : CollectionConverters.asJava(context.dagScheduler().activeJobs())) {
      if (job.artifacts().state().isEmpty()) {
        var ofServer = context.addedFiles().get("default");
        WorkerInternals.retainFiles(
            job.artifacts(), uri -> ofServer.exists(it -> it.contains(uri)));
      }
    }
  }

  /** Java's serialization names each class. This also finds functions that no plan node shows. */
  private static boolean hasPython(ByteBuffer bytes) {
    return new String(JavaUtils.bufferToArray(bytes.duplicate()), StandardCharsets.ISO_8859_1)
        .contains(SimplePythonFunction.class.getName());
  }

  private void addJarToJobsOf(Object rdd) {
    DAGScheduler scheduler = context.dagScheduler();
    for (Stage stage : CollectionConverters.asJava(scheduler.runningStages())) {
      for (ActiveJob job : CollectionConverters.asJava(scheduler.activeJobs())) {
        if (stage.rdd() == rdd && stage.jobIds().contains(job.jobId())) {
          WorkerInternals.addJar(job.artifacts(), jarUri, context.startTime());
        }
      }
    }
  }

  @Override
  public <T> T deserialize(ByteBuffer bytes, ClassTag<T> type) {
    return plain.deserialize(bytes, type);
  }

  @Override
  public <T> T deserialize(ByteBuffer bytes, ClassLoader loader, ClassTag<T> type) {
    return plain.deserialize(bytes, loader, type);
  }

  @Override
  public SerializationStream serializeStream(OutputStream stream) {
    return plain.serializeStream(stream);
  }

  @Override
  public DeserializationStream deserializeStream(InputStream stream) {
    return plain.deserializeStream(stream);
  }
}
