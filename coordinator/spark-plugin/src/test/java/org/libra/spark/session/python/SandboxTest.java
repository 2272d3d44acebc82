package org.libra.spark.session.python;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.spark.JobArtifactSet;
import org.apache.spark.JobArtifactState;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkEnv;
import org.apache.spark.SparkException;
import org.apache.spark.SparkFiles;
import org.apache.spark.TaskContext$;
import org.apache.spark.TaskContextImpl;
import org.apache.spark.sql.internal.ReadOnlySQLConf;
import org.apache.spark.sql.internal.SQLConf;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.compat.python.PythonReaders;
import org.libra.spark.compat.python.ReaderProbe;
import org.libra.spark.compat.python.WorkerInternals;
import scala.Option;
import scala.collection.immutable.Map$;
import scala.jdk.javaapi.CollectionConverters;

/** The rules that need no Python. The tests in {@code python_workers} run real workers. */
class SandboxTest {
  private static SparkConf conf() {
    return new SparkConf(false).set(SandboxSettings.SANDBOX_KEY, "true");
  }

  @ParameterizedTest
  @CsvSource({
    "spark.libra.python.sandbox, yes",
    "spark.libra.python.memory, much",
    "spark.libra.python.maxFileSize, 0",
    "spark.libra.python.maxProcesses, -1",
    "spark.libra.python.readableDirectories, '/models,s3a://models'",
    "spark.python.use.daemon, false",
    "spark.sql.execution.pyspark.python, python3"
  })
  void anUnusableSettingIsNamedAndLeavesTheSandboxOn(String key, String value) {
    SparkConf conf = conf().set(key, value);
    assertTrue(SandboxSettings.isOn(conf));
    String problem = SandboxSettings.of(conf, "python3").problem();
    assertTrue(problem.startsWith(key + " is `" + value + "`, but must be "), problem);
  }

  @ParameterizedTest
  @CsvSource({
    "spark.libra.python.readableDirectories, true",
    "spark.pyspark.python, true",
    "spark.executorEnv.PYTHONPATH, true",
    "spark.executor.pyspark.memory, false"
  })
  void theSessionOfAnExclusiveServerCannotShapeItsSandbox(String key, boolean isRefused) {
    SparkConf conf = conf().set("spark.libra.settingsOfSession", "spark.app.name," + key);
    assertEquals(isRefused, SandboxSettings.of(conf, "python3").problem().contains(key));
  }

  @Test
  void localDataPathsAreFoundInTheSettings() {
    SparkConf conf =
        conf()
            .set("spark.sql.warehouse.dir", "file:/data/tables")
            .set("spark.libra.homeDirectory", "/data/homes")
            .set("spark.sql.catalog.lake.warehouse", "s3a://bucket/tables");
    assertEquals(
        List.of("/data/homes", "/data/tables"),
        List.copyOf(SandboxSettings.of(conf, "python3").dataPaths().keySet()));
    assertFalse(SandboxSettings.isOn(new SparkConf(false)));
  }

  @Test
  void aWorkerGetsOnlyAllowedPropertiesAndTheJvmKeepsAll() {
    TaskContextImpl task = TaskContext$.MODULE$.empty();
    task.getLocalProperties().putAll(Map.of("spark.scheduler.pool", "etl", "spark.example", "x"));
    TaskProperties.restrict(task);

    var sent = CollectionConverters.asScala(task.getLocalProperties());
    assertEquals(1, sent.size());
    assertEquals("spark.scheduler.pool -> etl", sent.mkString());
    SQLConf settings = new ReadOnlySQLConf(task);
    assertEquals("x", task.getLocalProperty("spark.example"));
    assertEquals("x", settings.getConfString("spark.example"));
    assertEquals("x", settings.getAllConfs().apply("spark.example"));
  }

  @Test
  void aJobWithoutASessionGetsNoUploads(@TempDir Path directory) throws IOException {
    try (var spark = LocalSpark.start(directory.resolve("warehouse")).session()) {
      SparkContext context = spark.sparkContext();
      String upload = Files.createFile(directory.resolve("upload.txt")).toString();
      JobArtifactSet.withActiveJobArtifactState(
          new JobArtifactState("session", Option.empty()),
          () -> {
            context.addFile(upload);
            return null;
          });
      context.addFile(Files.createFile(directory.resolve("server.txt")).toString());
      Path root = Path.of(SparkFiles.getRootDirectory());
      Files.delete(root.resolve("server.txt"));
      WorkerInternals.wrapStageSerializer(
          context.dagScheduler(), plain -> new StageSerializer(plain, context, "", "{}"));

      context.range(0, 1, 1, 1).count();
      assertTrue(Files.exists(root.resolve("server.txt")));
      assertFalse(Files.exists(root.resolve("upload.txt")));

      // Without the sandbox, Spark's behavior stays.
      WorkerInternals.wrapStageSerializer(
          context.dagScheduler(),
          old ->
              new StageSerializer(
                  context.env().closureSerializer().newInstance(), context, "", ""));
      context.range(0, 1, 1, 1).count();
      assertTrue(Files.exists(root.resolve("upload.txt")));
    }
  }

  @Test
  void noWorkerStartsAfterAFailedProbe(@TempDir Path warehouse) {
    try (var spark = LocalSpark.start(warehouse).session()) {
      SparkEnv env = spark.sparkContext().env();
      Launcher launcher = new Launcher(env, SandboxSettings.of(conf(), "true"));
      WorkerInternals.setFactorySource(env, new Daemons(env, launcher));
      var error =
          assertThrows(
              SparkException.class,
              () ->
                  env.createPythonWorker("python3", "pyspark.worker", Map$.MODULE$.empty(), true));
      assertTrue(error.getMessage().contains("cannot be confined: true has ended with 0"));
    }
  }

  @Test
  void theProbeNoticesAReaderThatMissesItsFilter(@TempDir Path warehouse) {
    try (var spark = LocalSpark.start(warehouse).session()) {
      assertEquals(spark.sparkContext().env(), SparkEnv.get());
      assertEquals(Optional.empty(), ReaderProbe.problem(TaskContext$.MODULE$.empty()));
      // A task ignores a second filter.
      TaskContextImpl task = TaskContext$.MODULE$.empty();
      PythonReaders.filter(task, (output, maxRows) -> output);
      assertTrue(ReaderProbe.problem(task).orElseThrow().contains("cannot validate"));
    }
  }
}
