package org.libra.spark.write.streams;

import java.util.List;
import java.util.Optional;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.util.CaseInsensitiveMap$;
import org.apache.spark.sql.execution.datasources.DataSource;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.storage.Directories;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/** Finds the files that a stream from files reads, moves or deletes. */
public final class StreamedFiles {
  private StreamedFiles() {}

  /**
   * Returns whether a whole plan is the list of a micro-batch's files, before Spark has added the
   * name of their table. Spark reads no row until it has planned the whole micro-batch, which has
   * the name.
   */
  public static boolean lacksTableNameYet(LogicalPlan plan) {
    return plan instanceof LogicalRelation files
        && files.isStreaming()
        && files.catalogTable().isEmpty()
        && SparkThreads.isOfStream(Thread.currentThread());
  }

  /**
   * Returns the files that a micro-batch reads in the name of a table, but outside its directory.
   * The list of files comes from the checkpoint, which may be that of another source.
   */
  public static List<String> outsideOfTable(LogicalRelation relation) {
    if (!relation.isStreaming()
        || !(relation.relation() instanceof HadoopFsRelation files)
        || TableFormats.isDeltaObject(files.location())) {
      return List.of();
    }
    Path directory = new Path(relation.catalogTable().get().location());
    return CollectionConverters.asJava(files.location().rootPaths()).stream()
        .filter(file -> !Directories.isSameOrAncestor(directory, file))
        .map(Path::toString)
        .toList();
  }

  /** Returns whether a stream deletes or moves the files that it has read. */
  public static boolean removesFiles(DataSource source) {
    return option(source, "cleanSource").filter(mode -> !mode.equalsIgnoreCase("off")).isPresent();
  }

  /** Returns the directory to which a stream moves the files that it has read. */
  public static Optional<String> archiveDirectory(DataSource source) {
    return option(source, "sourceArchiveDir");
  }

  private static Optional<String> option(DataSource source, String key) {
    return OptionConverters.toJava(CaseInsensitiveMap$.MODULE$.apply(source.options()).get(key));
  }
}
