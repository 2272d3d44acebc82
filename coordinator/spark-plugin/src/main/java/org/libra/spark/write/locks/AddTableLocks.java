package org.libra.spark.write.locks;

import java.net.URI;
import java.util.List;
import java.util.Locale;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.PersistedView$;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.RenameTable;
import org.apache.spark.sql.catalyst.plans.logical.ReplaceTable;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.command.CreateTableLikeCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.command.DDLUtils;
import org.apache.spark.sql.execution.command.SaveAsV1TableCommand;
import org.apache.spark.sql.execution.datasources.RefreshResource;
import org.apache.spark.sql.execution.datasources.V1WriteCommand;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.commands.CommandEffects;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.catalog.commands.CommandEffects.Lock;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.HiveClients;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.conflicts.FileWrite;
import org.libra.spark.write.files.HiveInsert;
import scala.Option;
import scala.Product;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the locks that a statement needs, and wraps the statement in a {@link LockedCommand}.
 * Statements that replace, create or drop the same table then run one after the other.
 *
 * <p>An INSERT into an unpartitioned table needs no lock, because {@code
 * JobDirectoryCommitProtocol} isolates it, and checks at the commit that the table is still the
 * same. An INSERT into a partitioned table takes a shared lock, because other statements drop
 * partitions from the catalog. So does an INSERT into a Hive table, because Hive's writer takes no
 * lock for its commit.
 */
public record AddTableLocks(SparkSession session) implements PlanRule {

  /**
   * Returns whether EXPLAIN is planning this statement. EXPLAIN must show the original plan,
   * without the plug-in's changes.
   */
  public static boolean isExplained() {
    return DriverContext.isInExplain();
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    List<LogicalPlan> commands = Plans.commands(plan);
    if (commands.isEmpty() || LockedCommand.current() != null) {
      return plan;
    }
    LockedCommand locked = new LockedCommand(session, plan);
    commands.forEach(command -> add(command, locked));
    if (FileWrite.readsItsTarget(plan)) {
      locked.keepForCommit();
    }
    if (locked.changesNothing() || isExplained()) {
      return plan;
    }
    return Plans.wrapper(plan.nodeName(), locked);
  }

  /** Changes a table's entry in the catalog, while no other statement alters or drops the table. */
  public static void runLocked(List<String> table, SparkSession session, Runnable change) {
    LogicalPlan plan =
        Plans.wrapper(
            "ALTER",
            (name, options) -> {
              change.run();
              return new String[0];
            });
    LockedCommand locked = new LockedCommand(session, plan);
    locked.needs(name(table), true);
    locked.needsGrantAtOnce();
    locked.executeCommand("ALTER", CaseInsensitiveStringMap.empty());
  }

  private void add(LogicalPlan command, LockedCommand locked) {
    CommandEffects effects = CommandTable.of(command);
    if (effects.lock().keepsOwner() || effects.lock() == Lock.CREATED_TABLE) {
      addDefinition(command, effects.lock(), locked);
      return;
    }
    if (effects.has(Trait.DROPS) || effects.has(Trait.RENAMES)) {
      locked.removesTables();
    }
    boolean beginsWithJob =
        command instanceof V1WriteCommand
            || effects.changes() == Changes.FILE_CTAS
            || (command instanceof SaveAsV1TableCommand save && save.mode() == SaveMode.Overwrite);
    if (!beginsWithJob || !TableSettings.usesLibraCommitProtocol()) {
      locked.needsGrantAtOnce();
    }
    Lock lock = effects.lock();
    if (!(beginsWithJob || lock == Lock.DIRECTORY) || !TableSettings.usesLibraCommitProtocol()) {
      locked.changesAtOnce();
    }
    FileInsert insert = FileInsert.of(command);
    if (lock == Lock.FILE_INSERT && insert != null) {
      if (!TableSettings.usesLibraCommitProtocol()) {
        locked.changes(insert.directory());
      }
      if (insert.table().isDefined()) {
        addInsert((V1WriteCommand) command, insert.table().get(), insert.replaces(), locked);
      }
    } else if (lock == Lock.HIVE_INSERT) {
      addHiveInsert(command, fields(command, CatalogTable.class).get(0), locked);
    } else if (lock == Lock.DIRECTORY) {
      Path directory =
          new Path(fields(command, CatalogStorageFormat.class).get(0).locationUri().get());
      locked.needs(directory.toString(), true);
      locked.changes(directory);
    } else if (lock == Lock.REFRESH && command instanceof RefreshResource refresh) {
      locked.changes(new Path(refresh.path()));
    } else if (lock == Lock.NEW_TABLE) {
      addCreation(command, fields(command, CatalogTable.class).get(0), locked);
    } else if (lock == Lock.NEW_TABLE_LIKE && command instanceof CreateTableLikeCommand like) {
      addTable(like.targetTable(), true, locked);
      if (like.fileFormat().locationUri().isEmpty()) {
        locked.creates(like.targetTable(), Option.empty());
      }
    } else if (lock == Lock.TABLES) {
      addTables(command, locked);
    } else if (command instanceof RenameTable rename
        && rename.child() instanceof ResolvedTable old
        && CatalogAdapter.of(old.catalog()) == CatalogAdapter.DELTA
        && TableEntries.of(old.table()) != null) {
      // The metastore moves the directory of a managed Delta table.
      addTable(Catalogs.inMetastore(old.identifier()), true, locked);
    }
  }

  /**
   * Adds the lock that lets one command at a time create a table. It also keeps {@code OWNER TO}
   * away from a command that reads the owner, and later stores it again. The catalog or the table
   * format commits such a command atomically. So the lock gets no commit grant, and a dead server
   * cannot keep it.
   */
  private void addDefinition(LogicalPlan command, Lock lock, LockedCommand locked) {
    if (lock != Lock.VIEW) {
      locked.keepForCommit();
    }
    for (ResolvedIdentifier resolved : fields(command, ResolvedIdentifier.class)) {
      if (UserCatalogs.isUserCatalog(resolved.catalog().name())) {
        continue;
      }
      String name = name(Catalogs.fullName(resolved.catalog(), resolved.identifier()));
      if (lock == Lock.VIEW || command instanceof ReplaceTable || !exists(resolved)) {
        locked.needs(name, true);
      } else if (lock == Lock.REPLACED_TABLE) {
        // With Delta's saveAsTable, each replacement can be one partition. A loser runs again.
        locked.needs(name, false);
      }
    }
    for (TableIdentifier view : fields(command, TableIdentifier.class)) {
      boolean isTemporary =
          command instanceof CreateViewCommand create
              ? create.viewType() != PersistedView$.MODULE$
              : catalog().isTempView(view);
      if (!isTemporary) {
        locked.needs(name(view), true);
      }
    }
  }

  private static boolean exists(ResolvedIdentifier table) {
    try {
      return ((TableCatalog) table.catalog()).tableExists(table.identifier());
    } catch (Exception broken) {
      // The command reports the error, unless it may replace such a table.
      return false;
    }
  }

  /**
   * Adds the locks that an INSERT needs. An overwrite of a single partition locks only that
   * partition exclusively, so that other partitions can be overwritten concurrently.
   */
  private void addInsert(
      V1WriteCommand insert, CatalogTable table, boolean replaces, LockedCommand locked) {
    locked.reliesOn(table);
    List<String> columns = CollectionConverters.asJava(table.partitionColumnNames());
    if (!replaces && columns.isEmpty() && !DDLUtils.isHiveTable(table)) {
      return;
    }
    String name = name(table.identifier());
    // IF NOT EXISTS needs an exclusive table lock, so that no other statement creates the partition
    // after the existence check.
    boolean mayBeSkipped = isSet((LogicalPlan) insert, "ifPartitionNotExists");
    if (replaces && !mayBeSkipped && insert.staticPartitions().size() == columns.size()) {
      for (String column : columns) {
        locked.needs(name, false);
        name += "/" + column + "=" + insert.staticPartitions().apply(column);
      }
    }
    locked.needs(name, replaces || mayBeSkipped);
  }

  /**
   * Adds the locks for an INSERT that uses Hive's writer. That writer empties a partition's
   * directory if the partition is not in the catalog yet. So even an append could delete another
   * statement's new files.
   */
  private void addHiveInsert(LogicalPlan insert, CatalogTable table, LockedCommand locked) {
    boolean mayDelete = isSet(insert, "overwrite") || table.partitionColumnNames().nonEmpty();
    addInsert((V1WriteCommand) insert, table, mayDelete, locked);
    var staticPartitions =
        CollectionConverters.asJava(((V1WriteCommand) insert).staticPartitions());
    boolean overwrites = isSet(insert, "overwrite") && !isSet(insert, "ifPartitionNotExists");
    locked.writesWithHive(
        new HiveInsert(
            catalog().externalCatalog(),
            table,
            staticPartitions,
            overwrites,
            () -> HiveClients.stagingDirectoryOf(insert)));
    // Spark's native writer can also append to Parquet and ORC tables, and takes no partition
    // locks. For these formats, lock the whole table exclusively if files may be deleted.
    boolean hasOtherWriter =
        table.storage().serde().exists(it -> it.matches("(?i).*(parquet|orc).*"));
    addTable(table.identifier(), mayDelete && hasOtherWriter, locked);
  }

  private void addCreation(LogicalPlan command, CatalogTable table, LockedCommand locked) {
    List<SaveMode> mode = fields(command, SaveMode.class);
    if (mode.contains(SaveMode.Append) && catalog().tableExists(table.identifier())) {
      return;
    }
    addTable(table.identifier(), true, locked);
    Option<URI> location = table.storage().locationUri();
    // Spark needs an empty directory for a managed table, and for CREATE TABLE AS with a LOCATION.
    // Register the table, so that files left by a crashed attempt are deleted first.
    if (location.isEmpty() || mode.contains(SaveMode.ErrorIfExists)) {
      locked.creates(table.identifier(), location);
    }
  }

  private void addTables(LogicalPlan command, LockedCommand locked) {
    fields(command, CatalogTable.class)
        .forEach(table -> addTable(table.identifier(), true, locked));
    List<TableIdentifier> tables = fields(command, TableIdentifier.class);
    for (TableIdentifier table : tables) {
      // In a RENAME, an unqualified new name uses the schema of the old name.
      Option<String> schema = table.database().orElse(() -> tables.get(0).database());
      addTable(new TableIdentifier(table.table(), schema), true, locked);
    }
    for (ResolvedIdentifier resolved : fields(command, ResolvedIdentifier.class)) {
      // Take no lock in such a catalog: the user is not authorized yet, and the catalog drops a
      // table atomically.
      if (UserCatalogs.isUserCatalog(resolved.catalog().name())) {
        continue;
      }
      List<String> parts = Catalogs.fullName(resolved.catalog(), resolved.identifier());
      locked.needs(name(parts), true);
      if (parts.size() == 3 && CatalogAdapter.extendsMetastore(resolved.catalog())) {
        locked.changes(Catalogs.inMetastore(resolved.identifier()));
      }
    }
  }

  private void addTable(TableIdentifier table, boolean isExclusive, LockedCommand locked) {
    locked.needs(name(table), isExclusive);
    locked.changes(table);
  }

  /** Returns the command's fields of the given type. */
  private static <T> List<T> fields(LogicalPlan command, Class<T> type) {
    List<Object> all = CollectionConverters.asJava(((Product) command).productIterator().toList());
    return all.stream().filter(type::isInstance).map(type::cast).toList();
  }

  private static boolean isSet(LogicalPlan command, String flag) {
    Product fields = (Product) command;
    return (Boolean) fields.productElement(fields.productElementNames().indexOf(flag));
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }

  private String name(TableIdentifier table) {
    return name(
        List.of(
            table.catalog().getOrElse(() -> Catalogs.SESSION_CATALOG),
            table.database().getOrElse(() -> catalog().getCurrentDatabase()),
            table.table()));
  }

  private static String name(List<String> parts) {
    return String.join(".", parts).toLowerCase(Locale.ROOT);
  }
}
