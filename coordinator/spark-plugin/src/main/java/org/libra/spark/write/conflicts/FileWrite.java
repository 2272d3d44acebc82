package org.libra.spark.write.conflicts;

import java.util.List;
import java.util.Map;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.libra.spark.cache.tables.RefreshFileLists;
import org.libra.spark.catalog.commands.CommandEffects.Lock;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.storage.Directories;
import scala.jdk.javaapi.CollectionConverters;

/**
 * A command that replaces plain files, or appends to them.
 *
 * @param name the name of the table, or the directory, for error messages
 * @param options the options of the write, which can have credentials for the directory
 * @param usesHiveWriter whether Hive moves the files, after the job's commit to a staging directory
 */
public record FileWrite(
    String name, Path directory, Map<String, String> options, boolean usesHiveWriter) {

  /** Returns null for all other commands. */
  public static FileWrite of(LogicalPlan command) {
    FileInsert insert = FileInsert.of(command);
    if (insert != null) {
      Path directory = insert.directory();
      String name = insert.table().fold(directory::toString, FileWrite::nameOf);
      SaveMode mode = insert.insert().mode();
      return mode == SaveMode.Overwrite || mode == SaveMode.Append
          ? new FileWrite(name, directory, CollectionConverters.asJava(insert.options()), false)
          : null;
    }
    Lock lock = CommandTable.of(command).lock();
    if (lock != Lock.HIVE_INSERT && lock != Lock.DIRECTORY) {
      return null;
    }
    if (lock == Lock.HIVE_INSERT) {
      CatalogTable table = (CatalogTable) NodeField.TABLE.of(command);
      return new FileWrite(nameOf(table), new Path(table.location()), Map.of(), true);
    }
    CatalogStorageFormat storage =
        (CatalogStorageFormat)
            command.productIterator().find(CatalogStorageFormat.class::isInstance).get();
    Path directory = new Path(storage.locationUri().get());
    return new FileWrite(directory.toString(), directory, Map.of(), true);
  }

  private static String nameOf(CatalogTable table) {
    return table.identifier().unquotedString();
  }

  /** Returns whether a command of the plan writes to a directory that the plan reads. */
  public static boolean readsItsTarget(LogicalPlan plan) {
    return Plans.commands(plan).stream()
        .map(FileWrite::of)
        .anyMatch(it -> it != null && !it.readsIn(plan).isEmpty());
  }

  /**
   * Returns the relations that read the target, by name or by path, also in views and subqueries.
   */
  List<LogicalPlan> readsIn(LogicalPlan plan) {
    String target = canonical(directory);
    return Plans.allNodes(plan).stream()
        .filter(
            node ->
                rootsOf(node).stream()
                    .map(FileWrite::canonical)
                    .anyMatch(root -> root.startsWith(target) || target.startsWith(root)))
        .toList();
  }

  /** Returns whether a relation names only parts of the target, as a path with a wildcard does. */
  boolean isReadInPartsBy(LogicalPlan relation) {
    String target = canonical(directory);
    return rootsOf(relation).stream().map(FileWrite::canonical).noneMatch(target::startsWith);
  }

  boolean hasDirectory(Path other) {
    return canonical(directory).equals(canonical(other));
  }

  /** Returns the files and directories that a node reads; none if it reads no plain files. */
  static List<Path> rootsOf(LogicalPlan node) {
    FileIndex index = RefreshFileLists.listOf(node);
    CatalogTable table = RefreshFileLists.tableOf(node);
    if (node instanceof HiveTableRelation
        || (index != null && table != null && table.partitionColumnNames().nonEmpty())) {
      return CollectionConverters.asJava(table.storage().locationUri().map(Path::new).toList());
    }
    return index == null ? List.of() : CollectionConverters.asJava(index.rootPaths());
  }

  private static String canonical(Path path) {
    return Errors.orThrow(() -> Directories.nameInRegistry(path));
  }
}
