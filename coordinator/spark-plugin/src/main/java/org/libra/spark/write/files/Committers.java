package org.libra.spark.write.files;

import java.io.IOException;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.OutputCommitter;
import org.apache.hadoop.mapreduce.TaskAttemptContext;
import org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter;
import org.apache.hadoop.mapreduce.lib.output.FileOutputCommitterFactory;
import org.apache.hadoop.mapreduce.lib.output.PathOutputCommitterFactory;
import org.apache.parquet.hadoop.ParquetOutputCommitter;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.storage.TableSettings;

/** Creates and classifies Hadoop's committers, which move the files of a job into the table. */
public final class Committers {
  /** The setting for a job's committer class. */
  public static final String COMMITTER_CLASS_KEY = "spark.sql.sources.outputCommitterClass";

  private static final String S3A_PACKAGE = "org.apache.hadoop.fs.s3a.commit.";

  /** A Parquet committer that delegates to the committer configured for the file system. */
  private static final String BINDING =
      "org.apache.spark.internal.io.cloud.BindingParquetOutputCommitter";

  private static final Set<String> UNKNOWN_IN_USE = ConcurrentHashMap.newKeySet();

  private Committers() {}

  /**
   * Gives a job Hadoop's classic committer in place of the manifest committer, which Hadoop chooses
   * by itself for GCS and ABFS. The plug-in cannot keep the old files of an OVERWRITE with that
   * one.
   */
  public static void replaceManifestCommitter(Path table, Configuration job) {
    if (isManifestFactory(factoryOf(table, job))) {
      job.set(
          PathOutputCommitterFactory.COMMITTER_FACTORY_CLASS,
          FileOutputCommitterFactory.class.getName());
    }
  }

  private static String factoryOf(Path table, Configuration job) {
    String key = PathOutputCommitterFactory.COMMITTER_FACTORY_CLASS;
    String ofScheme =
        PathOutputCommitterFactory.COMMITTER_FACTORY_SCHEME + "." + table.toUri().getScheme();
    return job.getTrimmed(job.getTrimmed(key, "").isEmpty() ? ofScheme : key, "");
  }

  private static boolean isManifestFactory(String name) {
    return name.startsWith("org.apache.hadoop.") && name.endsWith("ManifestCommitterFactory");
  }

  /**
   * Returns whether one of Spark's formats will get Hadoop's or Parquet's committer. False in
   * doubt.
   */
  public static boolean willUseFileCommitter(Path table, Configuration job) throws IOException {
    for (String key : Set.of(COMMITTER_CLASS_KEY, SQLConf.PARQUET_OUTPUT_COMMITTER_CLASS().key())) {
      String name = job.get(key);
      if (name != null
          && !SparkClasses.FILE_COMMITTERS.contains(name)
          && !(name.equals(BINDING) && TableSettings.usesCloudCommitters())) {
        return false;
      }
    }
    String factory = factoryOf(table, job);
    if (factory.equals(S3A_PACKAGE + "S3ACommitterFactory")) {
      return Stream.of(job, table.getFileSystem(job).getConf())
          .allMatch(it -> it.getTrimmed("fs.s3a.committer.name", "file").equals("file"));
    }
    return job.get("mapreduce.job.outputformat.class") == null
        && (factory.isEmpty()
            || isManifestFactory(factory)
            || factory.equals(FileOutputCommitterFactory.class.getName()));
  }

  /**
   * Returns the committer that Spark's commit protocol for object stores would use. If the job must
   * use Hadoop's default committer instead, this configures the job for it and returns null.
   *
   * @param replacesPartitions whether the job is a dynamic overwrite, which the committers of s3a
   *     cannot do
   */
  public static OutputCommitter createCloudCommitter(
      Path table, TaskAttemptContext context, boolean replacesPartitions) throws IOException {
    Configuration conf = context.getConfiguration();
    // Protect concurrent writes: by default, a finishing job aborts all uploads to its table.
    conf.setBoolean("fs.s3a.committer.abort.pending.uploads", false);
    OutputCommitter found = PathOutputCommitterFactory.createCommitter(table, context);
    if (!replacesPartitions && !(found instanceof FileOutputCommitter)) {
      return found;
    }
    conf.set(
        PathOutputCommitterFactory.COMMITTER_FACTORY_CLASS,
        FileOutputCommitterFactory.class.getName());
    if (BINDING.equals(conf.get(COMMITTER_CLASS_KEY))) {
      conf.set(COMMITTER_CLASS_KEY, ParquetOutputCommitter.class.getName());
    }
    return null;
  }

  /** Returns whether this committer is known to keep output files hidden until the job commits. */
  public static boolean isKnownToHideUncommittedFiles(String name) {
    return SparkClasses.FILE_COMMITTERS.contains(name)
        || (TableSettings.usesCloudCommitters()
            && (name.startsWith(S3A_PACKAGE) || name.equals(BINDING)));
  }

  /** Records that a job used an unrecognized committer, so that Libra can warn administrators. */
  public static void recordUnknownCommitter(String name) {
    UNKNOWN_IN_USE.add(name);
  }

  public static Set<String> unknownCommittersUsed() {
    return Set.copyOf(UNKNOWN_IN_USE);
  }
}
