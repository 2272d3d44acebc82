package org.libra.spark;

import example.remote.RemoteFileSystem;
import java.io.File;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.Job;
import org.apache.hadoop.mapreduce.lib.output.FileOutputFormat;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.internal.io.FileCommitProtocol;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.files.JobDirectory;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/** A write whose tasks have ended. It runs no query, so a test can afford hundreds of commits. */
final class StagedJob {
  private final JobDirectoryCommitProtocol protocol;
  private final Job job;
  private final List<FileCommitProtocol.TaskCommitMessage> messages = new ArrayList<>();

  /**
   * Stages an empty file {@code TASK-ID} for each partition of each task.
   *
   * @param mode {@code append}, {@code dynamic}, {@code static}, or {@code static/PARTITION}
   * @param tasks the partitions of each task, with spaces between them
   */
  StagedJob(String table, String id, String mode, String... tasks) throws IOException {
    boolean isDynamic = mode.equals("dynamic");
    job = Job.getInstance(new Configuration(false));
    Configuration conf = job.getConfiguration();
    conf.set("fs.webhdfs.impl", RemoteFileSystem.class.getName());
    conf.set("fs.oss.impl", RemoteFileSystem.class.getName());
    conf.setInt("libra.partition-depth", tasks[0].split(" ")[0].split("=").length - 1);
    if (mode.startsWith("static")) {
      conf.set("libra.save-mode", "Overwrite");
      conf.set("libra.static-partitions", mode.substring("static".length()));
    }
    protocol = new JobDirectoryCommitProtocol(id, table, isDynamic);
    Path output = isDynamic ? protocol.stagingDir() : new Path(table);
    FileOutputFormat.setOutputPath(job, output);
    protocol.setupJob(job);
    for (int task = 0; task < tasks.length; task++) {
      List<String> partitions = List.of(tasks[task].split(" "));
      for (String partition : partitions) {
        touch(
            "%s/_temporary/%d/task_%d/%s/%d-%s"
                .formatted(
                    output.toUri().getPath(),
                    JobDirectory.directoryNumber(id),
                    task,
                    partition,
                    task,
                    id));
      }
      var reported = CollectionConverters.asScala(isDynamic ? partitions : List.of()).toSet();
      messages.add(
          new FileCommitProtocol.TaskCommitMessage(
              new Tuple2<>(scala.collection.immutable.Map$.MODULE$.empty(), reported)));
    }
  }

  /** Creates an empty local file, with its parents. */
  static void touch(String path) throws IOException {
    File file = new File(path);
    file.getParentFile().mkdirs();
    file.createNewFile();
  }

  /** Commits as an operation of a client, and returns its field {@code written}. */
  String commit() {
    String id = UUID.randomUUID().toString();
    WriteAttempts.onRequest(
        ExecutePlanRequest.newBuilder().setSessionId(id).setOperationId(id).build());
    var keys = List.of(DriverContext.SESSION_ID_PROPERTY, DriverContext.OPERATION_ID_PROPERTY);
    keys.forEach(key -> DriverContext.setLocalProperty(key, id));
    try {
      protocol.commitJob(job, Plans.seq(messages));
      return "yes";
    } catch (Exception error) {
      protocol.abortJob(job);
      return WriteAttempts.current().cancelAndGetStatus().changes().equals("none")
          ? "no"
          : "unknown";
    } finally {
      keys.forEach(key -> DriverContext.setLocalProperty(key, null));
    }
  }
}
