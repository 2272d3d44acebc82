package org.libra.spark.authorization.privileges;

import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.DropNamespace;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.RenameTable;
import org.apache.spark.sql.catalyst.plans.logical.SetViewProperties;
import org.apache.spark.sql.catalyst.plans.logical.TableSpec;
import org.apache.spark.sql.catalyst.plans.logical.UnsetViewProperties;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.command.AlterTableRenameCommand;
import org.apache.spark.sql.execution.command.AlterTableSerDePropertiesCommand;
import org.apache.spark.sql.execution.command.CreateTableLikeCommand;
import org.apache.spark.sql.execution.command.DropDatabaseCommand;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.execution.command.ShowColumnsCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.libra.spark.authorization.owners.PresentOwners;
import org.libra.spark.authorization.owners.TableObjects;
import org.libra.spark.authorization.views.GlobalTempViews;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.CommandEffects;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.common.NodeField;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.Product;
import scala.Tuple2;
import scala.collection.Iterable;
import scala.collection.immutable.Map;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Adds the privileges for a command, from its row in {@link CommandTable} and from its fields. */
final class CommandPrivileges {
  /**
   * The fields in which Spark's commands hold their target, such as the table to change. Plans in
   * other fields are treated as inputs.
   */
  static final Set<NodeField> TARGETS =
      Set.of(
          NodeField.CHILD,
          NodeField.IDENT,
          NodeField.LOGICAL_RELATION,
          NodeField.NAME,
          NodeField.NAMESPACE,
          NodeField.ORIGINAL_TABLE,
          NodeField.RELATION,
          NodeField.TABLE,
          NodeField.TARGET,
          NodeField.TARGET_TABLE);

  private static final Set<NodeField> PATHS = Set.of(NodeField.LOCATION, NodeField.PATH);

  /**
   * The properties that determine what an Iceberg view reads, and with whose privileges. Only
   * administrators may change them.
   */
  private static final Pattern VIEW_MEANING =
      Pattern.compile("view\\..*|spark\\.sql\\..*|table_type|(.*\\.)?owner");

  private final SparkSession session;
  private final Grants grants;
  private final RequiredPrivileges privileges;

  CommandPrivileges(SparkSession session, Grants grants, RequiredPrivileges privileges) {
    this.session = session;
    this.grants = grants;
    this.privileges = privileges;
  }

  void addCommand(LogicalPlan command, String name, Caller caller) {
    CommandEffects effects = CommandTable.named(name);
    Privilege privilege = effects.privilege();
    boolean isOwn =
        command instanceof ExternalCommandExecutor external
            && external.runner().getClass().getName().startsWith("org.libra.spark.");
    if (effects.has(Trait.LOADS_CLASS) || (privilege == Privilege.CODE && !isOwn)) {
      privileges.needCode(caller);
    }
    if (!effects.isListed()) {
      privileges.refuse("run " + name, caller);
    }

    Demand demand =
        privilege == Privilege.CREATE ? toCreate(command) : new Demand(privilege, false);
    privileges.needAll(GlobalTempViews.toRun(command, caller, session));
    if (effects.has(Trait.READS_TARGET)) {
      privileges.add(Reflection.<LogicalPlan>callGetterChain(command, "target"), caller);
    }
    if (addDeltaCommand(command, name, demand, caller) || dropsMissingSchema(command)) {
      privileges.addAll(command.expressions(), caller);
      return;
    }
    privileges.withPathsOf(command, () -> addFields(command, demand, caller));
    privileges.catalogRules().addCommand(command, privilege, caller);
    FileInsert insert = FileInsert.of(command);
    if (insert != null) {
      privileges.paths().addNewOptions(insert.options(), insert.table(), caller);
      if (insert.table().isEmpty()) {
        privileges.paths().addOutput(insert, caller);
      }
    } else if (command instanceof ShowColumnsCommand show && show.databaseName().isDefined()) {
      TableIdentifier table = new TableIdentifier(show.tableName().table(), show.databaseName());
      privileges.objects.addInMetastore(table, demand, caller);
    } else if (command instanceof CreateTempViewUsing view) {
      privileges
          .paths()
          .addRead(view.provider(), List.of(), CollectionConverters.asJava(view.options()), caller);
    } else if (command instanceof SaveIntoDataSourceCommand save) {
      Object source = save.dataSource();
      privileges
          .paths()
          .addWrite(
              source.getClass().getName(),
              List.of(),
              CollectionConverters.asJava(save.options()),
              caller);
      if (TableFormats.isDeltaObject(source) && save.options().contains("path")) {
        privileges.objects.recordTableIn(
            Securable.path(save.options().apply("path")).fullName(), Privilege.MODIFY);
      }
    } else if (command instanceof SetViewProperties set) {
      addViewProperties(set.child(), set.properties().keys(), caller);
    } else if (command instanceof UnsetViewProperties unset) {
      addViewProperties(unset.child(), unset.propertyKeys(), caller);
    } else if (command instanceof RenameTable rename) {
      addNewName(rename, caller);
    } else if (command instanceof AlterTableRenameCommand rename) {
      privileges.catalogRules().addNewName(rename, caller);
      addNewName(rename, caller);
    } else if (command instanceof CreateTableLikeCommand like) {
      privileges.paths().addCopiedStorage(like, caller);
    } else if (command instanceof AlterTableSerDePropertiesCommand alter) {
      privileges.paths().addChangedStorage(alter, caller);
    } else if (command instanceof WriteToStream stream) {
      privileges.streams.addStreamStart(stream, caller);
    }
  }

  private void addFields(LogicalPlan command, Demand demand, Caller caller) {

    for (int i = 0; i < command.productArity(); i++) {
      NodeField field = NodeField.at(command, i);
      // In SHOW COLUMNS, the schema is only a part of the table's name.
      if (!(command instanceof ShowColumnsCommand && field == NodeField.DATABASE_NAME)) {
        addField(field, command.productElement(i), demand, caller);
      }
    }
  }

  /** Returns whether the command is a DROP SCHEMA IF EXISTS that finds nothing to do. */
  private boolean dropsMissingSchema(LogicalPlan command) {
    if (command instanceof DropDatabaseCommand drop) {
      return drop.ifExists() && !catalog().databaseExists(drop.databaseName());
    }
    return command instanceof DropNamespace drop
        && drop.ifExists()
        && drop.namespace() instanceof ResolvedNamespace schema
        && schema.catalog() instanceof SupportsNamespaces schemas
        && !schemas.namespaceExists(
            CollectionConverters.asJava(schema.namespace()).toArray(String[]::new));
  }

  /**
   * Adds the privileges for Delta commands that need more than the generic scan of their fields.
   *
   * @return true if all privileges were added; false if the fields must still be scanned
   */
  private boolean addDeltaCommand(LogicalPlan command, String name, Demand demand, Caller caller) {
    switch (name) {
      case "VacuumTableCommand" -> {
        // VACUUM USING INVENTORY reads a table or query that Delta resolves only at run time. That
        // read cannot be checked here, so require CODE.
        if (Reflection.<Boolean>callGetterChain(command, "inventoryQuery", "isDefined")
            || Reflection.<Boolean>callGetterChain(command, "inventoryTable", "isDefined")) {
          privileges.needCode(caller);
        }
        return false;
      }
      case "CloneTableCommand" -> {
        // Check only the source. The target is checked with the enclosing CreateDeltaTableCommand.
        privileges.objects.addDeltaTable(
            TableFormats.deltaTable(Reflection.callGetterChain(command, "sourceTable")),
            Privilege.SELECT,
            caller);
      }
      case "CreateDeltaTableCommand" -> {
        CatalogTable table = Reflection.callGetterChain(command, "table");
        if (table.tableType() != CatalogTableType.MANAGED()) {
          privileges.paths().addPath(new Path(table.location()).toString(), caller);
        }
        if (!Reflection.<Boolean>callGetterChain(command, "tableByPath")) {
          privileges.objects.addInMetastore(table.identifier(), demand, caller);
        }
        addField(NodeField.QUERY, Reflection.callGetterChain(command, "query"), demand, caller);
      }
      case "DeltaInsertReplaceOnOrUsingCommand" -> {
        TableFormats.DeltaTable table =
            TableFormats.deltaTable(Reflection.callGetterChain(command, "deltaTable"));
        privileges.objects.addDeltaTable(table, Privilege.MODIFY, caller);
        privileges.objects.addDeltaTable(table, Privilege.SELECT, caller);
        addField(NodeField.QUERY, Reflection.callGetterChain(command, "query"), demand, caller);
      }
      case "ConvertToDeltaCommand" -> {
        // Delta looks the name up in Spark's own catalog, and ignores temporary views.
        TableIdentifier table = Reflection.callGetterChain(command, "tableIdentifier");
        String current =
            String.join(".", session.sessionState().catalogManager().currentNamespace());
        String schema = table.database().getOrElse(() -> current);
        privileges.objects.addByFullName(
            List.of(Catalogs.SESSION_CATALOG, schema, table.table()), demand, caller);
        if (Source.named(schema, session).hasKnownLocation()) {
          // A name such as parquet.`x` may also mean the relative path x.
          privileges.paths().addPath(table.table(), caller);
        }
      }
      default -> {
        return false;
      }
    }
    return true;
  }

  private void addViewProperties(LogicalPlan view, Iterable<String> keys, Caller caller) {
    if (RelationPrivileges.isViewOfIceberg(view)
        && keys.exists(key -> VIEW_MEANING.matcher(key).matches())) {
      privileges.refuse("run ALTER VIEW with these properties", caller);
    }
  }

  /** Checks the new name of a RENAME. A move to another schema needs CREATE on that schema. */
  private void addNewName(RenameTable rename, Caller caller) {
    ObjectNames names = new ObjectNames(session);
    Securable old = names.oldName(rename).orElse(null);
    if (old == null) {
      return;
    }
    List<Securable> possible = names.possibleNewNames(rename, old);
    privileges.lineage().addRename(old, possible.get(0));
    for (Securable next : possible) {
      privileges.catalogRules().addNewName(next, old, caller);
      addNameInPolicy(old, next, caller);
      if (!next.parent().equals(old.parent())) {
        privileges.need(Privilege.CREATE, next.parent(), caller);
      }
    }
  }

  /**
   * Refuses to rename another owner's table to a name that a policy reads. Otherwise a restricted
   * user could fill a table, give it away, and rename it to control the policy.
   */
  private void addNameInPolicy(Securable old, Securable next, Caller caller) {
    grants
        .policyThatTrusts(next, caller)
        .filter(it -> !caller.name().equals(PresentOwners.of(old, session)))
        .ifPresent(
            policy ->
                privileges.refuse(
                    "rename another owner's table to "
                        + next
                        + ", which the policy "
                        + policy.label()
                        + " reads",
                    caller));
  }

  private void addNewName(AlterTableRenameCommand rename, Caller caller) {
    if (!catalog().isTempView(rename.oldName())) {
      TableIdentifier old = catalog().qualifyIdentifier(rename.oldName());
      TableIdentifier next =
          new TableIdentifier(rename.newName().table(), old.database(), old.catalog());
      Securable from = TableObjects.inMetastore(old, null);
      Securable to = TableObjects.inMetastore(next, null);
      privileges.lineage().addRename(from, to);
      addNameInPolicy(from, to, caller);
    }
  }

  /**
   * Returns the privileges that a CREATE command needs on its target. If the target exists,
   * replacing it needs OWN, and appending to it needs MODIFY.
   */
  private static Demand toCreate(Product command) {
    Privilege ifExists = null;
    for (int i = 0; i < command.productArity(); i++) {
      Object value = command.productElement(i);
      NodeField field = NodeField.at(command, i);
      boolean isTemporary =
          (field == NodeField.IS_TEMP && value.equals(true))
              || (field == NodeField.VIEW_TYPE && value.toString().contains("Temp"));
      if (isTemporary) {
        return Demand.NONE;
      }
      if (field == NodeField.OR_CREATE
          || (field == NodeField.REPLACE && value.equals(true))
          || value == SaveMode.Overwrite) {
        ifExists = Privilege.OWN;
      } else if (value == SaveMode.Append) {
        ifExists = Privilege.MODIFY;
      }
    }
    return new Demand(ifExists, true);
  }

  /**
   * Adds the privileges required by one field of a command, such as its target table or its query.
   */
  private void addField(NodeField field, Object value, Demand demand, Caller caller) {
    if (value instanceof Option<?> option) {
      if (option.isDefined()) {
        addField(field, option.get(), demand, caller);
      }
    } else if (value instanceof LogicalPlan plan) {
      if (TARGETS.contains(field) && !demand.equals(Demand.NONE)) {
        privileges.relations.addTarget(plan, demand, caller);
      } else {
        privileges.add(plan, caller);
      }
    } else if (value instanceof Table && TableFormats.deltaTable(value) != null) {
      privileges.objects.addDeltaTable(TableFormats.deltaTable(value), demand.privilege(), caller);
    } else if (value instanceof Expression expression) {
      privileges.add(expression, caller);
    } else if (value instanceof String text && PATHS.contains(field)) {
      privileges.paths().addPath(text, caller);
    } else if (value instanceof String schema && field == NodeField.DATABASE_NAME) {
      privileges.objects.addSchema(schema, demand, caller);
    } else if (value instanceof TableIdentifier table) {
      // The new name in a RENAME needs no privilege, because the table stays in its schema.
      if (field != NodeField.NEW_NAME) {
        privileges.objects.addInMetastore(
            table, field == NodeField.SOURCE_TABLE ? Demand.READ : demand, caller);
      }
    } else if (value instanceof CatalogTable table) {
      addDefinition(table, demand, caller);
    } else if (value instanceof FunctionIdentifier function) {
      // A function has no owner or grants of its own, so check the privilege on its schema.
      boolean replaces = demand.privilege() != null && catalog().isPersistentFunction(function);
      Privilege privilege = demand.creates() && !replaces ? Privilege.CREATE : demand.privilege();
      String schema = function.database().getOrElse(() -> catalog().getCurrentDatabase());
      privileges.objects.addSchema(schema, new Demand(privilege, false), caller);
    } else if (value instanceof CatalogStorageFormat storage) {
      privileges.paths().addStorage(storage, CatalogStorageFormat.empty(), caller);
    } else if (value instanceof TableSpec table) {
      addField(NodeField.LOCATION, table.location(), demand, caller);
      addField(NodeField.PROVIDER, table.provider(), demand, caller);
      addField(NodeField.PROPERTIES, table.properties(), demand, caller);
      privileges.paths().addTableOptions(table.options(), caller);
    } else if (value instanceof String provider
        && field == NodeField.PROVIDER
        && demand.creates()) {
      privileges.paths().addProvider(provider, caller);
    } else if (value instanceof Map<?, ?> properties && field == NodeField.SERDE_PROPERTIES) {
      privileges.paths().addSourceOptions(properties, caller);
    } else if (value instanceof Map<?, ?> options && field == NodeField.WRITE_OPTIONS) {
      privileges.paths().addNewOptions(options, Option.empty(), caller);
    } else if (value instanceof Map<?, ?> properties
        && (field == NodeField.PROPERTIES || field == NodeField.PROPS)) {
      privileges.paths().addProperties(properties, Option.empty(), caller);
    } else if (value instanceof Seq<?> parts
        && field == NodeField.TABLE
        && parts.nonEmpty()
        && parts.head() instanceof String) {
      // Iceberg's commands hold only the name of their table, and not a resolved plan.
      List<String> table =
          CollectionConverters.asJava(parts).stream().map(Object::toString).toList();
      privileges.objects.addByFullName(new ObjectNames(session).fullName(table), demand, caller);
    } else if (value instanceof Tuple2<?, ?> pair && field == NodeField.PARTITION_SPECS_AND_LOCS) {
      addField(NodeField.LOCATION, pair._2(), demand, caller);
    } else if (value instanceof Tuple2<?, ?> pair && field == NodeField.CATALOG_AND_IDENT) {
      privileges.objects.addInCatalog(
          (CatalogPlugin) pair._1(), (Identifier) pair._2(), demand, caller);
    } else if (value instanceof Iterable<?> elements && !(value instanceof Map)) {
      CollectionConverters.asJava(elements)
          .forEach(element -> addField(field, element, demand, caller));
    }
  }

  /**
   * Adds the privileges needed to create or alter a table with this definition. The location and
   * the data source are checked only if they are new or changed.
   */
  private void addDefinition(CatalogTable table, Demand demand, Caller caller) {
    if (!demand.creates()
        && TableEntries.catalogOf(table, session)
            .filter(it -> !CatalogAdapter.extendsMetastore(Catalogs.get(it, session)))
            .isPresent()) {
      // Another catalog has described its table. The metastore may have a different one of that
      // name.
      privileges.objects.addCatalogTable(table, demand.privilege(), caller);
      return;
    }
    TableIdentifier name = catalog().qualifyIdentifier(table.identifier());
    CatalogTable known;
    try {
      known = StatementLookups.record(name, session);
    } catch (Exception notThere) {
      known = null;
    }
    privileges
        .paths()
        .addStorage(
            table.storage(),
            known == null ? CatalogStorageFormat.empty() : known.storage(),
            caller);
    if (known == null || demand.creates()) {
      privileges.paths().addProperties(table.properties(), Option.apply(known), caller);
    }
    if (known == null || !known.provider().equals(table.provider())) {
      addField(NodeField.PROVIDER, table.provider(), demand, caller);
    }
    privileges.objects.addInMetastore(name, demand, caller);
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }
}
