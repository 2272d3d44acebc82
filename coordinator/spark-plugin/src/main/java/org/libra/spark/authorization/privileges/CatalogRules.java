package org.libra.spark.authorization.privileges;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.TableSpec;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.apache.spark.sql.execution.command.AlterTableRenameCommand;
import org.libra.spark.authorization.owners.TableObjects;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.NameRules;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import scala.Product;
import scala.jdk.javaapi.CollectionConverters;

/** Applies what the {@link CatalogAdapter}s say about names and options to one plan. */
public final class CatalogRules {
  private static final Pattern QUOTES = Pattern.compile("['\"`\\\\]");

  /** Matches what can follow the name of an Iceberg table: a metadata table, branch or tag. */
  private static final Pattern PART_OF_TABLE =
      Pattern.compile("\\w+|(branch|tag)_(?!.*\\.\\.)[\\w./-]+");

  private final SparkSession session;
  private final Grants grants;
  private final RequiredPrivileges privileges;

  /**
   * The new names in catalogs that may be case-sensitive. Each maps to the old name of a RENAME, or
   * to null.
   */
  private final Map<Securable, Securable> newNames = new HashMap<>();

  private boolean createsIcebergView;

  CatalogRules(SparkSession session, Grants grants, RequiredPrivileges privileges) {
    this.session = session;
    this.grants = grants;
    this.privileges = privileges;
  }

  /**
   * Returns the privilege to check for this one. Without an adapter, it is on the whole catalog.
   */
  RequiredPrivilege toCheck(RequiredPrivilege need) {
    Securable object = need.object();
    if (!object.isInCatalog() || object.kind() == Securable.Kind.CATALOG) {
      return need;
    }
    if (adapterOf(object) != CatalogAdapter.NONE) {
      refusesName(object, need.caller());
      return need;
    }
    RequiredPrivilege onCatalog =
        new RequiredPrivilege(need.caller(), need.privilege(), object.catalog());
    privileges.uses().add(onCatalog);
    if (object.kind() == Securable.Kind.TABLE) {
      refuseIfBound(object, need.caller());
      refuseIfBound(object, Caller.current());
    }
    return onCatalog;
  }

  /**
   * Refuses a user whom any policy in a catalog without an adapter binds. There, any name may refer
   * to the policy's table.
   */
  private void refuseIfBound(Securable table, Caller user) {
    String catalog = table.name().get(0);
    if (grants.mayBind(user)
        && !grants.allows(
            new RequiredPrivilege(user.withFullToken(), Privilege.OWN, table.catalog()))
        && grants.allPolicies.stream()
            .anyMatch(it -> it.table().name().get(0).equalsIgnoreCase(catalog) && it.names(user))) {
      forbid(
          "use " + table,
          "A policy in the catalog %s applies to this user, but Libra has no adapter for that catalog."
              .formatted(catalog),
          user);
    }
  }

  /** Refuses a name that the catalog may read as another one. Returns whether it has done so. */
  private boolean refusesName(Securable object, Caller caller) {
    if (caller.isAdmin() || !grants.requiresPrivilegeCheck(Caller.current())) {
      return false;
    }
    Optional<String> reason =
        adapterOf(object).names.ambiguity(object.name(), object.kind() == Securable.Kind.TABLE);
    reason.ifPresent(it -> forbid("use the name " + object.fullName(), it, caller));
    return reason.isPresent();
  }

  /**
   * Like {@link #refusesName}, for a name that may end with a part of a table, such as {@code
   * tag_v1.0}. The name of the table that the look-up finds is checked again.
   */
  boolean refusesLookUp(Securable table, Caller caller) {
    List<String> name = table.name();
    boolean mayBePart =
        name.size() > 3
            && adapterOf(table).isIceberg()
            && PART_OF_TABLE.matcher(name.get(name.size() - 1)).matches();
    return refusesName(
        mayBePart ? Securable.catalogObject(table.kind(), table.parent().name(), null) : table,
        caller);
  }

  /** Records the new name of a table or view of the metastore. It stays in its schema. */
  void addNewName(AlterTableRenameCommand rename, Caller caller) {
    SessionCatalog metastore = session.sessionState().catalog();
    if (!metastore.isTempView(rename.oldName())) {
      TableIdentifier old = metastore.qualifyIdentifier(rename.oldName());
      TableIdentifier next = new TableIdentifier(rename.newName().table(), old.database());
      addNewName(TableObjects.inMetastore(next, null), TableObjects.inMetastore(old, null), caller);
    }
  }

  /** Records the name of a new object. {@code old} is its name before a RENAME, or null. */
  void addNewName(Securable object, Securable old, Caller caller) {
    if (caller.isAdmin() || grants.mode == Grants.Mode.OFF || object.name().size() < 2) {
      return;
    }
    CatalogAdapter adapter = adapterOf(object);
    // A metastore refuses an ambiguous new name itself.
    if (adapter != CatalogAdapter.NONE
        && !adapter.names.ignoresCase
        && !refusesName(object, caller)) {
      newNames.put(object, old);
    }
  }

  /**
   * Returns a refusal for each new name that is too close to an existing one. Tables whose names
   * differ only in case share their policies. A table and a schema of one name share their
   * directory, so the maintenance of that table would delete the files of others.
   */
  List<RequiredPrivilege> takenNames() {
    List<RequiredPrivilege> taken = new ArrayList<>();
    newNames.forEach(
        (object, old) ->
            conflictOf(object, old)
                .ifPresent(
                    reason ->
                        taken.add(
                            new RequiredPrivilege(
                                Caller.current(),
                                Privilege.OWN,
                                Securable.forbiddenAction(
                                    "create " + object, reason + " Choose another name.")))));
    return taken;
  }

  private Optional<String> conflictOf(Securable object, Securable old) {
    boolean isTable = object.kind() == Securable.Kind.TABLE;
    // A Hadoop catalog can have tables without a schema, but it cannot list them.
    boolean isHadoop =
        adapterOf(object) == CatalogAdapter.ICEBERG_HADOOP
            && !CatalogAdapter.extendsMetastore(Catalogs.get(object.name().get(0), session));
    // A catalog that knows the user may let them create, but not list.
    List<Securable> spellings =
        object.isInUserCatalog() || (isHadoop && isTable && object.name().size() == 2)
            ? List.of()
            : new ObjectNames(session).spellings(object);
    if (spellings.contains(object)) {
      // Spark usually reports an existing name itself. Refuse only the cases that it would miss.
      return wouldShareName(object, old != null)
          ? Optional.of("A table or view has this name.")
          : Optional.empty();
    }
    if (spellings.stream().anyMatch(it -> !it.equals(old))) {
      return Optional.of("The name exists in another case.");
    }
    if (adapterOf(object).names != NameRules.NESTED) {
      return Optional.empty();
    }
    if (isTable && isSchema(object)) {
      return Optional.of("A schema has this name.");
    }
    for (Securable schema = isTable ? object.parent() : object;
        schema.name().size() > (isHadoop ? 1 : 2);
        schema = schema.parent()) {
      if (isTable(schema)) {
        return Optional.of("A table has the name " + schema.fullName() + ".");
      }
    }
    return Optional.empty();
  }

  private boolean isSchema(Securable object) {
    SupportsNamespaces catalog = (SupportsNamespaces) Catalogs.get(object.name().get(0), session);
    String[] name = Catalogs.namespace(object.name());
    return object.isInUserCatalog()
        ? isShown(() -> catalog.loadNamespaceMetadata(name))
        : catalog.namespaceExists(name);
  }

  private boolean isTable(Securable object) {
    TableCatalog catalog = (TableCatalog) Catalogs.get(object.name().get(0), session);
    Identifier name = Catalogs.identifier(object.name());
    return object.isInUserCatalog()
        ? isShown(() -> catalog.loadTable(name))
        : catalog.tableExists(name);
  }

  /**
   * Returns whether the catalog shows an object to the user. It may also refuse a name that does
   * not exist. This takes a load, because the answer to HEAD has no body that tells a refusal from
   * a failure.
   */
  private static boolean isShown(Callable<?> load) {
    try {
      load.call();
      return true;
    } catch (NoSuchNamespaceException | NoSuchTableException missing) {
      return false;
    } catch (Exception error) {
      if (CatalogRefusal.in(error).isEmpty()) {
        throw Errors.throwUnchecked(error);
      }
      return false;
    }
  }

  /**
   * Returns whether Spark would give an existing name to a second object, whose owner could then
   * grant privileges on both. In place of Spark's catalog, Iceberg joins two catalogs. It does not
   * compare them for a RENAME, or for its views.
   */
  private boolean wouldShareName(Securable object, boolean isRename) {
    CatalogPlugin catalog = Catalogs.get(object.name().get(0), session);
    if (object.kind() != Securable.Kind.TABLE
        || !CatalogAdapter.extendsMetastore(catalog)
        || !CatalogAdapter.of(catalog).isIceberg()) {
      return false;
    }
    return isRename
        || createsIcebergView
            != ((ViewCatalog) catalog).viewExists(Catalogs.identifier(object.name()));
  }

  /** Checks the options and properties that a command passes to the catalog of its target. */
  void addCommand(LogicalPlan command, Privilege privilege, Caller caller) {
    createsIcebergView |= command.nodeName().equals("CreateIcebergView");
    CatalogPlugin catalog =
        privilege == null || privilege == Privilege.SELECT ? null : Catalogs.ofTarget(command);
    if (catalog == null) {
      return;
    }
    List<Object> maps = new ArrayList<>();
    Stream.of(NodeField.WRITE_OPTIONS, NodeField.PROPERTIES)
        .forEach(field -> maps.add(field.of(command)));
    if (NodeField.TABLE_SPEC.of(command) instanceof TableSpec table) {
      maps.addAll(List.of(table.properties(), table.options()));
    }
    Set<String> keys = new HashSet<>();
    for (Object map : maps) {
      if (map instanceof scala.collection.Map<?, ?> options) {
        options.keys().foreach(key -> keys.add(key.toString()));
      }
    }
    keys.remove(TableCatalog.PROP_COMMENT);
    addOptions(catalog, keys, caller);
    if (privilege != Privilege.MODIFY && CatalogAdapter.of(catalog) == CatalogAdapter.JDBC) {
      CollectionConverters.asJava(command.productIterator().toList())
          .forEach(it -> refuseQuotes(it, caller));
    }
  }

  /** Names and comments become part of the DDL that runs with the catalog's database account. */
  private void refuseQuotes(Object value, Caller caller) {
    if (value instanceof String text && QUOTES.matcher(text).find()) {
      forbid(
          "send the text " + text + " to a JDBC catalog",
          "Names and comments must have no quotes or backslashes there.",
          caller);
    } else if (value instanceof LogicalPlan query) {
      if (!(query instanceof ResolvedTable)) {
        Stream.of(query.schema().fieldNames()).forEach(it -> refuseQuotes(it, caller));
      }
    } else if (value instanceof scala.collection.Iterable<?> elements) {
      CollectionConverters.asJava(elements).forEach(it -> refuseQuotes(it, caller));
    } else if (value instanceof Product fields) {
      refuseQuotes(fields.productIterator().toList(), caller);
    }
  }

  /**
   * Checks the options that a statement gives for a table in this catalog. Those of files and table
   * formats cannot select another table, and {@link PathPrivileges} checks their paths.
   */
  void addOptions(CatalogPlugin catalog, Collection<String> keys, Caller caller) {
    CatalogAdapter adapter = CatalogAdapter.of(catalog);
    if (adapter == CatalogAdapter.JDBC) {
      allowOnly(SourceAdapter.JDBC.harmlessOptions(), keys, "a JDBC table", catalog.name(), caller);
    } else if (adapter == CatalogAdapter.NONE) {
      allowOnly(List.of(), keys, "a table in a catalog without an adapter", catalog.name(), caller);
    }
  }

  /**
   * Checks the options of the table with this full name, before the analysis. That connects to a
   * database with these options, and keeps them in the session's cache, from which views read too.
   */
  public void addOptions(
      List<String> name, Collection<String> keys, Privilege privilege, Caller caller) {
    if (keys.stream().allMatch(UnresolvedRelation.REQUIRED_WRITE_PRIVILEGES()::equals)) {
      return;
    }
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    addOptions(catalog, keys, caller);
    CatalogTable table =
        name.size() == 3 && CatalogAdapter.extendsMetastore(catalog)
            ? TableEntries.load(Catalogs.inMetastore(Catalogs.identifier(name)), session)
            : null;
    if (table == null) {
      return;
    }
    privileges.addTable(name, privilege, caller);
    Source source = Source.named(table.provider().getOrElse(() -> "hive"), session);
    if (source.adapter() == SourceAdapter.JDBC || !source.hasKnownLocation()) {
      String what =
          source.adapter() == SourceAdapter.JDBC
              ? "a JDBC table"
              : "a table of the source " + source.name();
      allowOnly(source.adapter().harmlessOptions(), keys, what, catalog.name(), caller);
    }
  }

  private void allowOnly(
      List<String> harmless, Collection<String> keys, String table, String catalog, Caller caller) {
    String setting = CatalogAdapter.allowedOptionsKey(catalog);
    Set<String> allowed = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    allowed.addAll(harmless);
    Stream.of(session.sparkContext().conf().get(setting, "").split(","))
        .map(String::strip)
        .filter(it -> !it.isEmpty())
        .forEach(allowed::add);
    for (String key : keys) {
      if (!allowed.contains(key) && !key.equals(UnresolvedRelation.REQUIRED_WRITE_PRIVILEGES())) {
        forbid(
            "use the option " + key + " with " + table,
            "Allowed options: %s. An operator can add more in the server setting %s."
                .formatted(allowed.isEmpty() ? "none" : String.join(", ", allowed), setting),
            caller);
      }
    }
  }

  private CatalogAdapter adapterOf(Securable object) {
    return CatalogAdapter.of(object.name().get(0), session);
  }

  private void forbid(String action, String reason, Caller caller) {
    privileges.need(Privilege.OWN, Securable.forbiddenAction(action, reason), caller);
  }
}
