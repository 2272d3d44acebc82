package org.libra.spark.write.reruns;

import java.util.List;
import java.util.Optional;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTableAsSelectPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.IcebergLog;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.compat.delta.DeltaSnapshot;
import org.libra.spark.write.conflicts.FileWrite;
import scala.jdk.javaapi.CollectionConverters;

/** The table that a write changes, as it was when Spark analyzed the write. */
sealed interface WriteTarget {
  /** Returns null if the table does not exist. */
  Path directory();

  /** Makes the caches of the table's format see the commits of other writers. */
  default void refresh() {}

  /** Returns whether this is the same table as an earlier one, with the same schema. */
  boolean continues(WriteTarget earlier);

  /** Returns null unless the plan is one command of a kind that can lose a conflict. */
  static WriteTarget of(LogicalPlan plan, SparkSession session) {
    List<LogicalPlan> commands = Plans.commands(plan);
    if (commands.size() != 1) {
      return null;
    }
    LogicalPlan command = commands.get(0);
    if (FileWrite.of(command) != null) {
      return Files.of(command);
    } else if (command instanceof V2CreateTableAsSelectPlan create) {
      ResolvedIdentifier name = (ResolvedIdentifier) create.name();
      return new Defined((TableCatalog) name.catalog(), name.identifier());
    } else if (command instanceof SaveIntoDataSourceCommand save) {
      var options = Plans.map(CollectionConverters.asJava(save.options()));
      return TableFormats.isDeltaObject(save.dataSource()) && save.options().contains("path")
          ? new Delta(
              Errors.orThrow(
                  () -> DeltaSnapshot.ofPath(save.options().apply("path"), options, session)))
          : null;
    }
    LogicalPlan relation = CommandTable.writtenRelation(command);
    if (relation != null) {
      return ofObject(relation.collectLeaves().head());
    }
    // Delta's OPTIMIZE and RESTORE have their table in their first field.
    return TableFormats.isDeltaObject(command) ? ofObject(command.productElement(0)) : null;
  }

  private static WriteTarget ofObject(Object source) {
    if (source instanceof DataSourceV2Relation relation) {
      return ofObject(relation.table());
    } else if (source instanceof ResolvedTable resolved) {
      return ofObject(resolved.table());
    } else if (source instanceof LogicalRelation it
        && it.relation() instanceof HadoopFsRelation files) {
      return ofObject(files.location());
    } else if (source instanceof Table table && TableFormats.isIcebergTable(table)) {
      IcebergLog log = IcebergLog.knownTo(table);
      return log == null ? null : new Iceberg(table, log);
    }
    DeltaSnapshot snapshot = DeltaSnapshot.knownTo(source);
    return snapshot == null ? null : new Delta(snapshot);
  }

  /**
   * The name of a table that the write creates or replaces. Such a write means the same whatever
   * table has that name meanwhile.
   */
  record Defined(TableCatalog catalog, Identifier name) implements WriteTarget {
    @Override
    public Path directory() {
      return present().map(WriteTarget::directory).orElse(null);
    }

    @Override
    public void refresh() {
      present().ifPresent(WriteTarget::refresh);
    }

    @Override
    public boolean continues(WriteTarget earlier) {
      return equals(earlier);
    }

    private Optional<WriteTarget> present() {
      try {
        return Optional.ofNullable(ofObject(TableEntries.reload(catalog, name)));
      } catch (Exception missingOrBroken) {
        // A statement can replace a missing or broken table, so this is no error.
        return Optional.empty();
      }
    }
  }

  record Delta(DeltaSnapshot snapshot) implements WriteTarget {
    @Override
    public Path directory() {
      return snapshot.directory();
    }

    @Override
    public void refresh() {
      snapshot.updateLog();
    }

    @Override
    public boolean continues(WriteTarget earlier) {
      return earlier instanceof Delta it && snapshot.definition().equals(it.snapshot.definition());
    }
  }

  record Iceberg(Table table, IcebergLog log) implements WriteTarget {
    @Override
    public Path directory() {
      return new Path(log.location());
    }

    @Override
    public void refresh() {
      TableFormats.refreshIcebergTable(table);
    }

    @Override
    public boolean continues(WriteTarget earlier) {
      return earlier instanceof Iceberg it && log.continues(it.log);
    }
  }

  /**
   * A directory of plain files.
   *
   * @param definition empty unless the write names a table
   */
  record Files(Path directory, List<Object> definition) implements WriteTarget {
    static Files of(LogicalPlan command) {
      Object entry = NodeField.CATALOG_TABLE.of(command);
      entry =
          entry instanceof scala.Option<?> it
              ? it.getOrElse(() -> null)
              : NodeField.TABLE.of(command);
      return new Files(
          FileWrite.of(command).directory(),
          entry instanceof CatalogTable table
              ? List.of(table.createTime(), table.schema(), table.partitionColumnNames())
              : List.of());
    }

    @Override
    public boolean continues(WriteTarget earlier) {
      return equals(earlier);
    }
  }
}
