package org.libra.spark.authorization.privileges;

import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.analysis.ResolvedPersistentView;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.analysis.ResolvedTempView;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.jdbc.JDBCRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2ScanRelation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.apache.spark.sql.execution.datasources.v2.StreamingDataSourceV2ScanRelation;
import org.apache.spark.sql.execution.streaming.sources.WriteToMicroBatchDataSourceV1;
import org.libra.spark.authorization.owners.TableObjects;
import org.libra.spark.authorization.python.PythonPrivileges;
import org.libra.spark.cache.tables.SharedOptions;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.system.SystemTable;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import org.libra.spark.write.streams.StreamedFiles;
import scala.jdk.javaapi.CollectionConverters;

/** Adds the privileges for the nodes that name data: relations, and the targets of commands. */
final class RelationPrivileges {
  private final SparkSession session;
  private final Grants grants;
  private final RequiredPrivileges privileges;

  RelationPrivileges(SparkSession session, Grants grants, RequiredPrivileges privileges) {
    this.session = session;
    this.grants = grants;
    this.privileges = privileges;
  }

  void addRelation(LogicalPlan plan, Caller caller) {
    privileges.addCode(plan, caller);
    privileges.needAll(PythonPrivileges.toRun(plan, caller));
    if (plan instanceof LogicalRelation
        || plan instanceof HiveTableRelation
        || plan instanceof DataSourceV2Relation) {
      privileges.uses().inRelation(plan, () -> addTarget(plan, Demand.READ, caller));
    } else if (plan instanceof StreamingDataSourceV2ScanRelation microBatch) {
      privileges
          .uses()
          .inStream(() -> privileges.streams.addStreamSource(microBatch.relation(), caller));
    } else if (plan instanceof WriteToMicroBatchDataSourceV1 batch
        && batch.catalogTable().isDefined()) {
      // The output mode was checked when the stream started.
      privileges
          .uses()
          .harmless(
              () ->
                  privileges.objects.addCatalogTable(
                      batch.catalogTable().get(), Privilege.MODIFY, caller));
    } else if (plan instanceof DataSourceV2ScanRelation scan) {
      privileges.add((LogicalPlan) scan.relation(), caller);
    } else if (plan instanceof ResolvedTable
        || plan instanceof ResolvedPersistentView
        || isViewOfIceberg(plan)) {
      // The statement reads only the metadata of this table or view. That needs SELECT too.
      privileges.uses().inLookup(() -> addTarget(plan, Demand.READ, caller));
    } else if (plan.getClass().getSimpleName().startsWith(SparkClasses.STREAM_SOURCE_PREFIX)) {
      privileges.uses().inStream(() -> privileges.streams.addStreamSource(plan, caller));
    } else if (plan instanceof LeafNode
        && plan.resolved()
        && !SparkClasses.LEAVES_WITHOUT_STORED_DATA.contains(plan.getClass().getSimpleName())) {
      privileges.refuse("read from " + plan.nodeName() + ", which Libra does not know", caller);
    }
  }

  /** Adds the privileges for the target of a command. */
  void addTarget(LogicalPlan target, Demand demand, Caller caller) {
    if (SystemTable.isIn(target)) {
      // Each reader gets only their own rows, and ResolveSystemTables has refused all changes.
      return;
    }
    if (target instanceof ResolvedTable table) {
      privileges.objects.addTableOrDirectory(
          TableObjects.of(table.catalog(), table.identifier(), table.table()),
          demand.privilege(),
          caller);
    } else if (isViewOfIceberg(target)) {
      privileges.objects.addInCatalog(
          Reflection.<CatalogPlugin>callGetterChain(target, "catalog"),
          Reflection.callGetterChain(target, "identifier"),
          demand,
          caller);
    } else if (target.nodeName().equals("ResolvedPathBasedNonDeltaTable")) {
      privileges.paths().addPath(Reflection.callGetterChain(target, "path"), caller);
    } else if (target instanceof ResolvedIdentifier identifier) {
      privileges.objects.addInCatalog(
          identifier.catalog(), identifier.identifier(), demand, caller);
    } else if (target instanceof ResolvedPersistentView view) {
      privileges.objects.addInCatalog(view.catalog(), view.identifier(), demand, caller);
    } else if (target instanceof ResolvedNamespace namespace) {
      List<String> name = new ArrayList<>(List.of(namespace.catalog().name()));
      name.addAll(CollectionConverters.asJava(namespace.namespace()));
      privileges.objects.addSchema(name, demand, caller);
    } else if (target instanceof DataSourceV2Relation relation) {
      addV2Relation(relation, demand.privilege(), caller);
    } else if (target instanceof LogicalRelation relation) {
      addV1Relation(relation, demand.privilege(), caller);
    } else if (target instanceof HiveTableRelation relation) {
      privileges.objects.addCatalogTable(relation.tableMeta(), demand.privilege(), caller);
    } else if (target instanceof SubqueryAlias alias) {
      addTarget(alias.child(), demand, caller);
    } else if (!(target instanceof ResolvedTempView)) {
      privileges.add(target, caller);
      if (demand.privilege() == Privilege.MODIFY) {
        // A write to a view changes its underlying tables, so require MODIFY on them too.
        CollectionConverters.asJava(target.children())
            .forEach(child -> addTarget(child, demand, caller));
      }
    }
  }

  static boolean isViewOfIceberg(LogicalPlan plan) {
    return plan.nodeName().equals("ResolvedV2View");
  }

  private void addV1Relation(LogicalRelation relation, Privilege privilege, Caller caller) {
    if (SharedOptions.hasFilesOfAnotherRead(relation)
        && (privileges.views.hasViewOfOthers() || grants.hasPolicies())) {
      privileges.refuse(
          "read one table with different options for its files at the same time", Caller.current());
    }
    if (relation.relation() instanceof HadoopFsRelation files) {
      privileges.paths().addNewOptions(files.options(), relation.catalogTable(), caller);
    }
    if (relation.catalogTable().isDefined()) {
      privileges.objects.addCatalogTable(relation.catalogTable().get(), privilege, caller);
      StreamedFiles.outsideOfTable(relation)
          .forEach(file -> privileges.paths().addPath(file, caller));
    } else if (!(relation.relation() instanceof HadoopFsRelation files
        && TableFormats.isDeltaObject(files.location()))) {
      addSource(relation.relation(), caller);
    } else if (!relation.isStreaming()) {
      // Check only batch reads, because a micro-batch may lack the name of its table. The
      // privileges for a stream were checked when it started.
      for (Path directory : CollectionConverters.asJava(files.location().rootPaths())) {
        privileges.objects.addTableOrDirectory(
            Securable.path(directory.toString()), privilege, caller);
      }
    }
  }

  private void addV2Relation(DataSourceV2Relation relation, Privilege privilege, Caller caller) {
    relation.options().forEach((key, value) -> privileges.paths().addOption(key, value, caller));
    if (relation.catalog().isDefined() && relation.identifier().isDefined()) {
      Identifier identifier = relation.identifier().get();
      privileges
          .catalogRules()
          .addOptions(relation.catalog().get(), relation.options().keySet(), caller);
      privileges.objects.addTableOrDirectory(
          TableObjects.of(relation.catalog().get(), identifier, relation.table()),
          privilege,
          caller);
    } else if (TableFormats.deltaTable(relation.table()) != null) {
      privileges.objects.addDeltaTable(
          TableFormats.deltaTable(relation.table()), privilege, caller);
    } else {
      addSource(relation.table(), caller);
    }
  }

  /** Adds the privileges for data that is in no catalog, such as files or a JDBC database. */
  void addSource(Object source, Caller caller) {
    TableFormats.DeltaTable delta = TableFormats.deltaTable(source);
    if (delta != null) {
      privileges.objects.addDeltaTable(delta, Privilege.SELECT, caller);
    } else if (source instanceof HadoopFsRelation files) {
      privileges.paths().addListedFiles(files.location(), files.fileFormat().getClass(), caller);
    } else if (source instanceof FileTable files) {
      privileges.paths().addListedFiles(files.fileIndex(), files.fallbackFileFormat(), caller);
    } else if (source instanceof JDBCRelation database) {
      privileges.paths().addPath(database.jdbcOptions().url(), caller);
    } else if (SparkClasses.isUserCode(source)) {
      privileges.needCode(caller);
    } else if (!SparkClasses.SOURCES_WITHOUT_STORED_DATA.contains(
        source.getClass().getSimpleName())) {
      privileges.need(Privilege.PATH, Source.thatMade(source).securable(), caller);
    }
  }
}
