package org.libra.spark.write.rules;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.PersistedView$;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.CatalogUtils;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.Dataset$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.errors.QueryCompilationErrors;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.command.CommandUtils;
import org.apache.spark.sql.execution.command.CreateDataSourceTableAsSelectCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.command.SaveAsV1TableCommand;
import org.apache.spark.sql.execution.datasources.CreateTable;
import org.apache.spark.sql.execution.datasources.DataSource;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.cache.tables.RefreshFileLists;
import org.libra.spark.cache.tables.TableVersions;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.grants.Grants;
import org.libra.spark.storage.Directories;
import org.libra.spark.write.files.JobDirectory;
import org.libra.spark.write.files.ReplacedEntry;
import org.libra.spark.write.locks.LockedCommand;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Keeps a table or view if the command that replaces it fails. Spark drops the old one first, in
 * {@code mode("overwrite").saveAsTable} and in {@code CREATE OR REPLACE VIEW}.
 *
 * <p>A table of plain files is written as an overwrite of its directory, whose commit also stores
 * the {@link ReplacedEntry}. Other writers need a table to write to, so they get a temporary name.
 */
public record KeepUntilReplaced(SparkSession session) implements PlanRule {
  private static final Logger LOG = LoggerFactory.getLogger(KeepUntilReplaced.class);

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    LockedCommand locked = LockedCommand.current();
    if (locked == null) {
      return plan;
    }
    if (plan instanceof CreateViewCommand view
        && view.replace()
        && view.viewType() == PersistedView$.MODULE$) {
      CatalogTable old = load(view.name());
      if (old != null && old.viewText().isDefined()) {
        locked.runAfterFailure(() -> restoreIfMissing(old));
      }
    } else if (plan instanceof SaveAsV1TableCommand save && save.mode() == SaveMode.Overwrite) {
      return Plans.wrapper(
          plan.nodeName(),
          (name, options) -> {
            Errors.orThrow(() -> overwrite(save, locked));
            return new String[0];
          });
    }
    return plan;
  }

  private void restoreIfMissing(CatalogTable view) {
    try {
      catalog().createTable(view, true, false);
    } catch (Exception error) {
      LOG.warn("cannot restore the view {}", view.qualifiedName(), error);
    }
  }

  private void overwrite(SaveAsV1TableCommand save, LockedCommand locked) throws Exception {
    TableIdentifier name = catalog().qualifyIdentifier(save.tableDesc().identifier());
    CatalogTable table = CaseClass.copy(save.tableDesc(), "identifier", name);
    CatalogTable old = load(name);
    boolean hasFiles =
        Source.named(table.provider().get(), session).adapter() == SourceAdapter.FILES;
    Configuration conf =
        session.sessionState().newHadoopConfWithOptions(table.storage().properties());
    if (old == null) {
      if (hasFiles) {
        save.run(session);
      } else {
        // Such a writer first creates an empty table. Readers wait until it is filled.
        LockedCommand.awaitGrant();
        TableVersions.runAndBumpVersions(Set.of(locationOf(table)), conf, () -> save.run(session));
      }
      return;
    }
    refuseIfRead(old, save.query());
    Path directory = directoryOf(table, old, conf);
    if (hasFiles
        && analyze(table, save.query()) instanceof CreateDataSourceTableAsSelectCommand it) {
      overwriteDirectory(it, old, directory, conf, locked);
    } else {
      replaceByRename(save.copy(table, save.mode(), save.query()), old, directory, conf);
    }
    catalog().refreshTable(name);
  }

  /** Spark's own check misses subqueries, reads by path, and some uncached tables. */
  private void refuseIfRead(CatalogTable table, LogicalPlan query) throws Exception {
    for (LogicalPlan node : Plans.allNodes(query)) {
      CatalogTable read = RefreshFileLists.tableOf(node);
      FileIndex list = RefreshFileLists.listOf(node);
      boolean readsFiles =
          list != null
              && TableEntries.ownsFiles(table)
              && list.rootPaths()
                  .exists(root -> Directories.isSameOrAncestor(new Path(table.location()), root));
      if (readsFiles || (read != null && read.identifier().equals(table.identifier()))) {
        throw (Exception)
            QueryCompilationErrors.cannotOverwriteTableThatIsBeingReadFromError(table.identifier());
      }
    }
  }

  private Path locationOf(CatalogTable table) {
    return new Path(
        table
            .storage()
            .locationUri()
            .getOrElse(() -> catalog().defaultTablePath(table.identifier())));
  }

  /** Returns the new table's directory. Throws if a managed table would take files of others. */
  private Path directoryOf(CatalogTable table, CatalogTable old, Configuration conf)
      throws IOException {
    Path given = locationOf(table);
    FileSystem fs = given.getFileSystem(conf);
    Path directory = fs.makeQualified(given);
    boolean isOfOldTable =
        TableEntries.ownsFiles(old)
            && Directories.nameInRegistry(new Path(old.location()))
                .equals(Directories.nameInRegistry(directory));
    if (table.tableType() == CatalogTableType.MANAGED()
        && !isOfOldTable
        && !JobDirectory.isEmptyExceptForUnfinishedJobs(fs, directory)) {
      catalog().validateTableLocation(table);
    }
    return directory;
  }

  /** Lets Spark check the definition, and move the partition columns to the end. */
  private LogicalPlan analyze(CatalogTable table, LogicalPlan query) {
    LogicalPlan create = new CreateTable(table, SaveMode.Overwrite, Option.apply(query));
    return session.sessionState().executePlan(create, CommandExecutionMode.SKIP()).analyzed();
  }

  private void overwriteDirectory(
      CreateDataSourceTableAsSelectCommand create,
      CatalogTable old,
      Path directory,
      Configuration conf,
      LockedCommand locked)
      throws IOException {
    CatalogTable next = entryOf(create, directory);
    ReplacedEntry entry = new ReplacedEntry(session, old, next, conf);
    locked.setReplacedEntry(entry);
    Dataset$.MODULE$.ofRows(session, insertOf(next, create.query()));
    if (!entry.hasBegun()) {
      // The job had a committer or a commit protocol that the plug-in does not control.
      LockedCommand.awaitGrant();
      entry.storeDefinition();
      entry.storePartitions();
    }
    entry.deleteOldDirectories();
    CommandUtils.updateTableStats(session, TableEntries.load(next.identifier(), session));
  }

  /** Returns the entry that Spark's CREATE TABLE AS would store after its job. */
  private CatalogTable entryOf(CreateDataSourceTableAsSelectCommand create, Path directory) {
    CatalogTable table = create.table();
    SQLConf settings = session.sessionState().conf();
    StructType schema =
        PrivateMembers.withoutInternalMetadata(create.query().schema().asNullable());
    return CaseClass.copy(
        table,
        Map.of(
            "storage",
            CaseClass.copy(table.storage(), "locationUri", Option.apply(directory.toUri())),
            "schema",
            CharVarcharUtils.getRawSchema(schema, settings),
            "tracksPartitionsInCatalog",
            table.partitionColumnNames().nonEmpty() && settings.manageFilesourcePartitions()));
  }

  private LogicalPlan insertOf(CatalogTable table, LogicalPlan query) {
    Map<String, String> options =
        new HashMap<>(CollectionConverters.asJava(table.storage().properties()));
    options.put("path", CatalogUtils.URIToString(table.location()));
    DataSource source =
        CaseClass.create(
            DataSource.class,
            Map.of(
                "sparkSession", session,
                "className", table.provider().get(),
                "partitionColumns", table.partitionColumnNames(),
                "bucketSpec", table.bucketSpec(),
                "options", Plans.map(options)));
    return FileInsert.of(source.planForWriting(SaveMode.Overwrite, query)).replacingAll();
  }

  private void replaceByRename(
      SaveAsV1TableCommand save, CatalogTable old, Path directory, Configuration conf)
      throws Exception {
    CatalogTable table = save.tableDesc();
    TableIdentifier name = table.identifier();
    boolean isManaged = table.tableType() == CatalogTableType.MANAGED();
    if (!isManaged
        && TableEntries.ownsFiles(old)
        && ReplacedEntry.mayOverlap(new Path(old.location()), directory)) {
      throw refusal(table, "the new path overlaps the directory of the managed table");
    }
    if (mayHavePolicies(name)) {
      throw refusal(table, "the rows would first go to a table without its row filters and masks");
    }
    String id = UUID.randomUUID().toString().replace("-", "");
    TableIdentifier staged =
        new TableIdentifier("libra_new_" + id, name.database(), name.catalog());
    save.copy(CaseClass.copy(table, "identifier", staged), save.mode(), save.query()).run(session);
    try {
      LockedCommand.awaitGrant();
      catalog().dropTable(name, true, false);
      if (isManaged) {
        Directories.removeIfEmpty(directory.getFileSystem(conf), directory);
      }
      catalog().renameTable(staged, name);
    } catch (Exception error) {
      throw new IOException(
          "cannot replace %s; its new rows are in the table %s. Cause: %s"
              .formatted(name.unquotedString(), staged.unquotedString(), error),
          error);
    }
  }

  private boolean mayHavePolicies(TableIdentifier name) {
    Grants grants = Grants.current();
    Identifier table = Identifier.of(new String[] {name.database().get()}, name.table());
    return grants.hasPolicies()
        && (grants.ranger != null
            || !grants
                .policiesOn(
                    Securable.table(Catalogs.get(Catalogs.SESSION_CATALOG, session), table, null))
                .isEmpty());
  }

  private static RuntimeException refusal(CatalogTable table, String reason) {
    return Errors.raise(
        "UNSUPPORTED_FEATURE",
        "0A000",
        "saveAsTable cannot replace %s with a table of the format %s, because %s. Use insertInto with overwrite, or drop the table first."
            .formatted(table.qualifiedName(), table.provider().get(), reason));
  }

  /** Returns null if the catalog has no such table or view. */
  private CatalogTable load(TableIdentifier name) {
    try {
      return TableEntries.loadRaw(name, catalog());
    } catch (NoSuchNamespaceException | NoSuchTableException missing) {
      return null;
    }
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }
}
