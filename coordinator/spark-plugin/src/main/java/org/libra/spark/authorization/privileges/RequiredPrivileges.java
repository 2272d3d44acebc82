package org.libra.spark.authorization.privileges;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.analysis.ResolvedPersistentView;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.analysis.ResolvedTempView;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.expressions.AttributeReference;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.PlanExpression;
import org.apache.spark.sql.catalyst.expressions.PythonFuncExpression;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.DropNamespace;
import org.apache.spark.sql.catalyst.plans.logical.InsertIntoStatement;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.RenameTable;
import org.apache.spark.sql.catalyst.plans.logical.SetViewProperties;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.TableSpec;
import org.apache.spark.sql.catalyst.plans.logical.UnsetViewProperties;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.command.AlterTableRenameCommand;
import org.apache.spark.sql.execution.command.AlterTableSerDePropertiesCommand;
import org.apache.spark.sql.execution.command.CreateTableLikeCommand;
import org.apache.spark.sql.execution.command.DropDatabaseCommand;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.execution.command.ShowColumnsCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.apache.spark.sql.execution.datasources.jdbc.JDBCRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2ScanRelation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.apache.spark.sql.execution.datasources.v2.StreamingDataSourceV2ScanRelation;
import org.apache.spark.sql.execution.streaming.sources.WriteToMicroBatchDataSourceV1;
import org.libra.spark.authorization.Caller;
import org.libra.spark.authorization.Privilege;
import org.libra.spark.authorization.RequestContext;
import org.libra.spark.authorization.Securable;
import org.libra.spark.authorization.grants.Grants;
import org.libra.spark.authorization.grants.HomeDirectories;
import org.libra.spark.authorization.grants.PythonPrivileges;
import org.libra.spark.authorization.grants.RequiredPrivilege;
import org.libra.spark.authorization.owners.CatalogEntry;
import org.libra.spark.authorization.owners.IcebergViews;
import org.libra.spark.authorization.owners.ObjectNames;
import org.libra.spark.authorization.owners.PresentOwners;
import org.libra.spark.authorization.owners.RecordSchemaOwner;
import org.libra.spark.authorization.owners.StatementLookups;
import org.libra.spark.authorization.owners.TableObjects;
import org.libra.spark.authorization.policies.PolicyBarrier;
import org.libra.spark.authorization.views.GlobalTempViews;
import org.libra.spark.authorization.views.MetricViews;
import org.libra.spark.cache.tables.SharedOptions;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.CommandEffects;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.system.SystemTable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.common.ViewScope;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.MetricViewNodes;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.SqlSearchPath;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.scheduling.usage.OperationTracker;
import org.libra.spark.session.settings.SessionSettings;
import org.libra.spark.session.settings.SettingRules;
import org.libra.spark.write.streams.StreamedFiles;
import scala.Option;
import scala.Product;
import scala.Tuple2;
import scala.collection.Iterable;
import scala.collection.Iterator;
import scala.collection.immutable.Map;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the privileges that a plan needs, and the tables that it reads and writes. */
public final class RequiredPrivileges {

  /**
   * The fields in which Spark's commands hold their target, such as the table to change. Plans in
   * other fields are treated as inputs.
   */
  private static final Set<NodeField> TARGETS =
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
  private final Set<RequiredPrivilege> needs = new LinkedHashSet<>();
  private final PlanLineage lineage;

  /**
   * Counts the calls of {@link #need}, to detect whether a lookup has required any privilege. The
   * size of {@link #needs} cannot show that, because the set drops duplicates.
   */
  private int demanded;

  /** Judges the paths and options of the command that is being added. */
  private PathPrivileges paths;

  private final TableUses uses;
  private final CatalogRules catalogRules;

  private boolean hasViewOfOthers;
  private boolean isInViewOfUserCatalog;
  private boolean hasMetricView;
  private boolean usesHome;
  private boolean hasFunctionOfOperator;

  public RequiredPrivileges(SparkSession session, Grants grants) {
    this.session = session;
    this.grants = grants;
    paths = new PathPrivileges(session, this);
    lineage = new PlanLineage(session);
    uses = new TableUses(session, grants);
    catalogRules = new CatalogRules(session, grants, this);
  }

  public boolean hasTables() {
    return lineage.tables().findAny().isPresent();
  }

  /** Returns the tables and views that the plan reads or writes. */
  List<Securable> tables() {
    return lineage.tables().filter(it -> it.kind() == Securable.Kind.TABLE).toList();
  }

  /** Returns what the plan does to tables. */
  public PlanLineage lineage() {
    return lineage;
  }

  public CatalogRules catalogRules() {
    return catalogRules;
  }

  /** Returns how the plan uses tables, for the policies on them. */
  public TableUses uses() {
    return uses;
  }

  /** Returns whether the plan contains code that can have side effects. */
  public boolean runsCode() {
    return hasFunctionOfOperator
        || needs.stream()
            .anyMatch(it -> it.privilege() == Privilege.CODE || it.privilege() == Privilege.PYTHON);
  }

  /** Returns the required privileges that the user lacks. */
  public List<RequiredPrivilege> missing() {
    addSessionSettings(Caller.current());
    List<RequiredPrivilege> missing = missingPrivileges();
    return missing.isEmpty() ? uses.forbiddenByPolicies() : missing;
  }

  /**
   * Returns what a user lacks before Spark may resolve a table: nothing if the user has one of
   * these privileges, or if the table does not exist. Otherwise it is the first of them.
   */
  public List<RequiredPrivilege> missingToResolve(
      List<String> name, List<Privilege> anyOf, Caller user) {
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    Identifier table = Catalogs.identifier(name);
    RequiredPrivilege byName =
        new RequiredPrivilege(user, anyOf.get(0), TableObjects.of(catalog, table, null));
    // Ask the catalog only if no grant gives the privilege.
    if (!(catalog instanceof TableCatalog)
        || byName.isLeftToCatalog()
        || (grants.ranger == null && grants.allows(byName))) {
      return List.of();
    }
    List<RequiredPrivilege> first = null;
    for (Privilege privilege : new LinkedHashSet<>(anyOf)) {
      RequiredPrivileges one = new RequiredPrivileges(session, grants);
      one.named(catalog, table, new Demand(privilege, false), user);
      List<RequiredPrivilege> missing = one.missingPrivileges();
      if (missing.isEmpty()) {
        return missing;
      }
      first = first == null ? missing : first;
    }
    return first;
  }

  /** Like {@link #missing}, but ignores settings and policies, which need the analyzed plan. */
  public List<RequiredPrivilege> missingPrivileges() {
    List<RequiredPrivilege> missing = new ArrayList<>();
    // A read-only token is checked in each mode. But unless authorization is on, it may read all
    // tables,
    // also inside the views of others.
    boolean mayReadAll = Caller.current().hasReadOnlyToken() && grants.mode != Grants.Mode.ON;
    for (RequiredPrivilege need : needs) {
      if ((mayReadAll && need.privilege() == Privilege.SELECT) || need.isLeftToCatalog()) {
        continue;
      }
      // Ask the catalog only if no grant gives the privilege.
      if (!isForRanger(need) && !grants.allows(need.withOwner(""))) {
        missing.add(need.withOwner(PresentOwners.of(need.object(), session)));
      }
    }
    missing.removeIf(this::isAllowed);
    if (!mayReadAll) {
      missing.addAll(uses.deniedByRanger());
    }
    return missing;
  }

  /** Returns whether Ranger decides. It gives a read-only token no more than Libra does. */
  private boolean isForRanger(RequiredPrivilege need) {
    return grants.ranger != null
        && need.object().isInCatalog()
        && !need.object().isInUserCatalog()
        && (!need.caller().hasReadOnlyToken() || need.privilege() == Privilege.SELECT);
  }

  /**
   * Refuses a session whose settings could change what the plan reads or writes. A plan that needs
   * no privilege is exempt, so RESET always works.
   */
  private void addSessionSettings(Caller caller) {
    if ((needs.isEmpty() && !usesHome) || caller.isAdmin() || grants.mode == Grants.Mode.OFF) {
      return;
    }
    for (String key : SessionSettings.lockedKeysOfLaunch(session)) {
      refuse(
          "use tables or files on a server that was launched with the locked setting "
              + key
              + " (open a session without it)",
          caller);
    }
    SessionSettings.restricted(session)
        .forEach(
            (key, verdict) -> {
              boolean isLocked = verdict.access() == SettingRules.Access.LOCKED;
              if (isLocked || hasViewOfOthers || uses.isBound()) {
                refuse(
                    "%s while the session has the setting %s, which %s (RESET removes it)"
                        .formatted(
                            isLocked
                                ? "use tables or files"
                                : hasViewOfOthers
                                    ? "read a view of another owner"
                                    : "read a table with a policy",
                            key,
                            verdict.reason()),
                    caller);
              }
            });
    if (hasViewOfOthers && SqlSearchPath.isInUse(session)) {
      refuse(
          "read a view of another owner after SET PATH, which changes how names in views are"
              + " resolved",
          caller);
    }
  }

  /** Requires an administrator. {@code action} completes the sentence "bob may not …". */
  public void refuse(String action, Caller caller) {
    need(Privilege.OWN, Securable.adminAction(action), caller);
  }

  /** Returns the part that adds the privileges for paths, sources and options. */
  public PathPrivileges paths() {
    return paths;
  }

  /** Returns whether a command has its target in this field. */
  public static boolean isTarget(NodeField field) {
    return TARGETS.contains(field);
  }

  /** Requires CODE, with the message of {@link RequiredPrivilege#missingWithoutCode}. */
  public void needCodeTo(String action, String risk, Caller caller) {
    refuseCodeOfOthers(caller);
    needs.addAll(RequiredPrivilege.missingWithoutCode(caller, action, risk));
  }

  /** Requires CODE. */
  public void needCode(Caller caller) {
    refuseCodeOfOthers(caller);
    need(Privilege.CODE, Securable.ALL_CODE, caller);
  }

  /** Throws if code is in a view whose author is unknown, or is another plain user. */
  void refuseCodeOfOthers(Caller caller) {
    if (grants.protectsCatalogTokens()
        && (isInViewOfUserCatalog
            || isResolvingViewOfUserCatalog()
            || !(caller.isAdmin() || caller.name().equals(Caller.current().name())))) {
      throw Errors.permissionDenied(
          "A view that this statement reads has code, which could take the reader's catalog token."
              + " Run the view's query yourself, or use a function that the operator has"
              + " installed.");
    }
  }

  /** During its analysis, the parts of a view are checked without a node for the view. */
  private static boolean isResolvingViewOfUserCatalog() {
    return ViewScope.current().stream()
            .anyMatch(
                it -> it.description() != null && IcebergViews.isInUserCatalog(it.description()))
        // Delta reads the log of a table with code of its own.
        && (!CallStack.isInDeltaOrIceberg() || CallStack.isInTimeTravelSubquery());
  }

  private boolean isAllowed(RequiredPrivilege need) {
    return need.isLeftToCatalog()
        || grants.allows(need)
        || RecordSchemaOwner.isOwnerOfSchema(need, session);
  }

  /** Returns the privileges that the caller lacks to manage an object, for example to run GRANT. */
  public static List<RequiredPrivilege> missingToManage(Securable object, SparkSession session) {
    RequiredPrivileges needs = new RequiredPrivileges(session, Grants.current());
    if (object.isInUserCatalog()) {
      // The catalog does not tell who may manage a table.
      needs.refuse("change policies or grants in a catalog with identity: user", Caller.current());
    } else {
      needs.addOwnership(object, Caller.current());
    }
    return needs.missing();
  }

  /** Requires the OWN privilege on this object. A user needs it, for example, to run GRANT. */
  void addOwnership(Securable object, Caller caller) {
    if (object.kind() == Securable.Kind.TABLE) {
      addTable(object.name(), Privilege.OWN, caller);
    } else {
      need(Privilege.OWN, object, caller);
    }
  }

  /** Requires a privilege on the table with this full name. */
  void addTable(List<String> name, Privilege privilege, Caller caller) {
    named(name, new Demand(privilege, false), caller);
  }

  /** Requires the privilege to write a stream to the table with this full name, if it exists. */
  void addSinkIfExists(List<String> name, Caller caller) {
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    Demand demand = new Demand(Privilege.MODIFY, false);
    uses.inStream(() -> named(catalog, Catalogs.identifier(name), demand, caller));
  }

  /** Requires the privilege to create a table with this name, or to replace it if it exists. */
  public void addCreation(List<String> name, Caller caller) {
    named(new ObjectNames(session).fullName(name), new Demand(Privilege.OWN, true), caller);
  }

  /** Requires the PATH privilege on each location in the options or properties of a table. */
  public void addOptions(java.util.Map<String, String> options, Caller caller) {
    paths.addTableOptions(Map.from(CollectionConverters.asScala(options)), caller);
  }

  /** Requires the PATH privilege on a data source that has no path or URL, such as Kafka. */
  public void addProvider(String name, Caller caller) {
    paths.addProvider(name, caller);
  }

  /**
   * Returns whether the caller may read or change a table, if it has the given owner. Loads no
   * table.
   */
  boolean isVisible(Securable table) {
    Caller caller = Caller.current();
    // Ask for the schema's owner only if no grant gives either privilege.
    for (Predicate<RequiredPrivilege> allows :
        List.<Predicate<RequiredPrivilege>>of(grants::allows, this::isAllowed)) {
      for (Privilege privilege : List.of(Privilege.SELECT, Privilege.MODIFY)) {
        needs.clear();
        need(privilege, table, caller);
        String access = privilege == Privilege.SELECT ? "select" : "update";
        if (needs.stream()
            .allMatch(
                it ->
                    isForRanger(it)
                        ? grants.ranger.refusal(caller, access, it.object()).isEmpty()
                        : allows.test(it))) {
          return true;
        }
      }
    }
    return false;
  }

  /** Returns whether the caller may see a table's files and statistics, which policies hide. */
  boolean areDetailsVisible(TableIdentifier table) {
    return areDetailsVisible(demand -> identifier(table, demand, Caller.current()));
  }

  boolean areDetailsVisible(CatalogPlugin catalog, Identifier table) {
    return areDetailsVisible(demand -> named(catalog, table, demand, Caller.current()));
  }

  private boolean areDetailsVisible(Consumer<Demand> addTable) {
    for (Privilege privilege : List.of(Privilege.SELECT, Privilege.MODIFY)) {
      needs.clear();
      uses.clear();
      addTable.accept(new Demand(privilege, false));
      if (needs.stream().allMatch(it -> isForRanger(it) || isAllowed(it))
          && uses.deniedByRanger().isEmpty()) {
        return !uses.isBound();
      }
    }
    return false;
  }

  /**
   * Like {@link #add}, for a plan to which policies cannot be applied.
   *
   * @param how completes the sentence "bob may not use hr.pay …"
   */
  void addWithoutPolicies(LogicalPlan plan, String how, Caller caller) {
    add(plan, caller);
    uses.forbidAll(how);
  }

  /** Adds the privileges that the caller needs to run the plan. */
  public void add(LogicalPlan plan, Caller caller) {
    paths.addColumnsOfFiles(plan, caller);
    if (plan instanceof View view) {
      addView(view, caller);
      return;
    }
    if (plan instanceof PolicyBarrier barrier) {
      // Spark's cache plans its entries again. The policies' own tables need no privilege of the
      // reader.
      uses.harmless(() -> need(Privilege.SELECT, barrier.table(), caller));
      return;
    }
    if (MetricViewNodes.isPlaceholder(plan) || MetricViewNodes.isResolved(plan)) {
      addMetricView(plan, caller);
      return;
    }
    if (plan instanceof Command
        || plan instanceof InsertIntoStatement
        || CommandTable.named(plan.getClass().getSimpleName()).has(Trait.STREAM)) {
      String name = plan.getClass().getSimpleName().replace("$", "");
      lineage.inCommand(
          plan, () -> uses.inCommand(plan, name, () -> addCommand(plan, name, caller)));
      return;
    }
    addRelation(plan, caller);
    for (Iterator<LogicalPlan> children = plan.children().iterator(); children.hasNext(); ) {
      add(children.next(), caller);
    }
    addAll(plan.expressions(), caller);
    if (hasMetricView && plan.expressions().exists(MetricViews::readsHiddenColumn)) {
      refuse("use a source column of a metric view unless the column is a dimension", caller);
    }
  }

  /** Adds the privileges for reading a metric view. They are those of an ordinary view. */
  private void addMetricView(LogicalPlan node, Caller caller) {
    hasMetricView = true;
    LogicalPlan body = MetricViews.body(node);
    add(body, caller);
    if (MetricViews.isBody(body)) {
      return;
    }
    // Spark has resolved the definition in the reader's session: authorization was off then, or the
    // plug-in does not support its measures.
    TableIdentifier name = MetricViewNodes.name(node);
    Securable view = TableObjects.inMetastore(name, null);
    need(Privilege.SELECT, view, caller);
    if (grants.requiresPrivilegeCheck(Caller.current())) {
      String action = "read the metric view " + view + ", whose measures Libra cannot check";
      refuse(action, caller);
      refuse(action, grants.lookUpUser(CatalogEntry.load(view, session).owner()));
    }
  }

  /**
   * Adds the privileges for reading a view. A persistent view's query needs the privileges of the
   * view's owner. A temporary view's query needs those of the caller, and if another user has
   * created it, those of that user too.
   */
  private void addView(View view, Caller caller) {
    if (view.isTempView()) {
      noteView(view, false);
      add(view.child(), caller);
      addSettingsOfView(view, caller);
      String creator = view.desc().owner();
      if (GlobalTempViews.isGlobal(view.desc().identifier(), session)
          && !creator.equals(caller.name())) {
        needs.addAll(GlobalTempViews.toRead(view, caller));
        add(view.child(), grants.lookUpUser(creator));
      }
      return;
    }
    uses.inView(() -> table(view.desc(), Privilege.SELECT, caller));
    if (IcebergViews.isInUserCatalog(view.desc())) {
      addViewOfUserCatalog(view);
      return;
    }
    boolean isChecked = grants.requiresPrivilegeCheck(Caller.current());
    String owner =
        isChecked
            ? PresentOwners.userOfView(view.desc(), session)
            : TableObjects.userOfView(view.desc());
    boolean hasOwner = owner != null && !owner.isEmpty();
    hasViewOfOthers |= hasOwner && !owner.equals(Caller.current().name());
    noteView(view, hasViewOfOthers);
    Caller user = hasOwner ? grants.lookUpUser(owner) : caller;
    uses.inViewOf(user, () -> add(view.child(), user));
    addSettingsOfView(view, user);
    MetricViews.measuresOf(view).forEach(measure -> uses.inViewOf(user, () -> add(measure, user)));
  }

  /**
   * Libra does not know who has written such a view. So it has only the reader's privileges, also
   * inside the view of another owner.
   */
  private void addViewOfUserCatalog(View view) {
    noteView(view, hasViewOfOthers);
    boolean before = isInViewOfUserCatalog;
    isInViewOfUserCatalog = true;
    add(view.child(), Caller.current());
    isInViewOfUserCatalog = before;
  }

  private void noteView(View view, boolean isOfOtherUser) {
    if (grants.hidesDataFrom(Caller.current())) {
      RequestContext.disclosureOfThread().checkView(view.desc().qualifiedName(), isOfOtherUser);
      if (isOfOtherUser) {
        OperationTracker.recordViewOfOthers();
      }
    }
  }

  /**
   * Refuses a view that has kept a locked setting of its creator's session, if it reads a view of
   * another owner. Spark passes some settings on to that view.
   */
  private void addSettingsOfView(View view, Caller owner) {
    if (!grants.requiresPrivilegeCheck(Caller.current())) {
      return;
    }
    CollectionConverters.asJava(view.desc().viewSQLConfigs())
        .forEach(
            (key, value) -> {
              if (SessionSettings.judge(key, value, session).access() == SettingRules.Access.LOCKED
                  && Plans.allNodes(view.child()).stream()
                      .anyMatch(
                          it ->
                              it instanceof View inner
                                  && !inner.isTempView()
                                  && !inner.desc().owner().equals(owner.name()))) {
                refuse(
                    ("use the view %s, because it reads another owner's view and was created with"
                            + " the restricted setting %s (recreate it without that setting)")
                        .formatted(view.desc().identifier(), key),
                    owner);
              }
            });
  }

  private void add(Expression expression, Caller caller) {
    // Most expressions of a wide plan only pass a column on.
    if (expression instanceof AttributeReference) {
      return;
    }
    if (expression instanceof PlanExpression<?> subquery
        && subquery.plan() instanceof LogicalPlan plan) {
      add(plan, caller);
    }
    if (expression instanceof PythonFuncExpression function) {
      needs.addAll(PythonPrivileges.toRun(function, caller, session.sessionState().conf()));
    } else {
      addCode(expression, caller);
    }
    uses.addExpression(expression);
    addAll(expression.children(), caller);
  }

  private void addAll(Seq<Expression> expressions, Caller caller) {
    for (Iterator<Expression> all = expressions.iterator(); all.hasNext(); ) {
      add(all.next(), caller);
    }
  }

  private void addCode(Object node, Caller caller) {
    if (!SparkClasses.isUserCode(node)) {
      return;
    }
    FunctionOrigin origin = FunctionOrigin.of(node, session);
    hasFunctionOfOperator |= origin == FunctionOrigin.OPERATOR;
    if (origin == FunctionOrigin.USER) {
      needCode(caller);
    }
  }

  private void addRelation(LogicalPlan plan, Caller caller) {
    addCode(plan, caller);
    needs.addAll(PythonPrivileges.toRun(plan, caller));
    if (plan instanceof LogicalRelation
        || plan instanceof HiveTableRelation
        || plan instanceof DataSourceV2Relation) {
      uses.inRelation(plan, () -> target(plan, Demand.READ, caller));
    } else if (plan instanceof StreamingDataSourceV2ScanRelation microBatch) {
      uses.inStream(() -> stream(microBatch.relation(), caller));
    } else if (plan instanceof WriteToMicroBatchDataSourceV1 batch
        && batch.catalogTable().isDefined()) {
      // The output mode was checked when the stream started.
      uses.harmless(() -> table(batch.catalogTable().get(), Privilege.MODIFY, caller));
    } else if (plan instanceof DataSourceV2ScanRelation scan) {
      add((LogicalPlan) scan.relation(), caller);
    } else if (plan instanceof ResolvedTable
        || plan instanceof ResolvedPersistentView
        || isViewOfIceberg(plan)) {
      // The statement reads only the metadata of this table or view. That needs SELECT too.
      uses.inLookup(() -> target(plan, Demand.READ, caller));
    } else if (plan.getClass().getSimpleName().startsWith(SparkClasses.STREAM_SOURCE_PREFIX)) {
      uses.inStream(() -> stream(plan, caller));
    } else if (plan instanceof LeafNode
        && plan.resolved()
        && !SparkClasses.LEAVES_WITHOUT_STORED_DATA.contains(plan.getClass().getSimpleName())) {
      refuse("read from " + plan.nodeName() + ", which Libra does not know", caller);
    }
  }

  /**
   * Adds the privileges for reading a streaming source. The source node's fields are matched by
   * type, because the node's class differs between Spark versions.
   */
  private void stream(Product source, Caller caller) {
    CatalogPlugin catalog = null;
    Table table = null;
    Identifier identifier = null;
    boolean isKnown = false;
    for (Object element : CollectionConverters.asJava(source.productIterator().toList())) {
      Object value =
          element instanceof Option<?> option && option.isDefined() ? option.get() : element;
      if (value instanceof CatalogPlugin it) {
        catalog = it;
      } else if (value instanceof Identifier it) {
        identifier = it;
      } else if (value instanceof Table it) {
        table = it;
      } else if (value instanceof org.apache.spark.sql.execution.datasources.DataSource it) {
        isKnown = true;
        paths.addNewOptions(it.options(), it.catalogTable(), caller);
        if (it.catalogTable().isDefined()) {
          table(it.catalogTable().get(), Privilege.SELECT, caller);
          if (StreamedFiles.removesFiles(it)) {
            table(it.catalogTable().get(), Privilege.MODIFY, caller);
          }
        } else {
          paths.addRead(
              it.className(), List.of(), CollectionConverters.asJava(it.options()), caller);
        }
        StreamedFiles.archiveDirectory(it).ifPresent(directory -> paths.addPath(directory, caller));
      }
    }
    if (catalog != null && identifier != null) {
      table(TableObjects.of(catalog, identifier, table), Privilege.SELECT, caller);
    } else if (!isKnown) {
      source(table == null ? source : table, caller);
    }
  }

  /**
   * The privilege that a command needs on its target.
   *
   * @param privilege the privilege that is needed if the target exists; null if none is needed
   * @param creates whether the command creates the target if it is missing
   */
  private record Demand(Privilege privilege, boolean creates) {
    static final Demand NONE = new Demand(null, false);
    static final Demand READ = new Demand(Privilege.SELECT, false);
  }

  private void addCommand(LogicalPlan command, String name, Caller caller) {
    CommandEffects effects = CommandTable.named(name);
    Privilege privilege = effects.privilege();
    boolean isOwn =
        command instanceof ExternalCommandExecutor it
            && it.runner().getClass().getName().startsWith("org.libra.spark.");
    if (effects.has(Trait.LOADS_CLASS) || (privilege == Privilege.CODE && !isOwn)) {
      needCode(caller);
    }
    if (!effects.isListed()) {
      refuse("run " + name, caller);
    }

    Demand demand =
        privilege == Privilege.CREATE ? toCreate(command) : new Demand(privilege, false);
    needs.addAll(GlobalTempViews.toRun(command, caller, session));
    if (effects.has(Trait.READS_TARGET)) {
      add(Reflection.<LogicalPlan>callGetterChain(command, "target"), caller);
    }
    if (addDeltaCommand(command, name, demand, caller) || dropsMissingSchema(command)) {
      addAll(command.expressions(), caller);
      return;
    }
    addFields(command, demand, caller);
    catalogRules.addCommand(command, privilege, caller);
    FileInsert insert = FileInsert.of(command);
    if (insert != null) {
      paths.addNewOptions(insert.options(), insert.table(), caller);
      if (insert.table().isEmpty()) {
        paths.addOutput(insert, caller);
      }
    } else if (command instanceof ShowColumnsCommand show && show.databaseName().isDefined()) {
      TableIdentifier table = new TableIdentifier(show.tableName().table(), show.databaseName());
      identifier(table, demand, caller);
    } else if (command instanceof CreateTempViewUsing view) {
      paths.addRead(
          view.provider(), List.of(), CollectionConverters.asJava(view.options()), caller);
    } else if (command instanceof SaveIntoDataSourceCommand save) {
      Object source = save.dataSource();
      paths.addWrite(
          source.getClass().getName(),
          List.of(),
          CollectionConverters.asJava(save.options()),
          caller);
      if (TableFormats.isDeltaObject(source) && save.options().contains("path")) {
        recordTableIn(Securable.path(save.options().apply("path")).fullName(), Privilege.MODIFY);
      }
    } else if (command instanceof SetViewProperties set) {
      viewProperties(set.child(), set.properties().keys(), caller);
    } else if (command instanceof UnsetViewProperties unset) {
      viewProperties(unset.child(), unset.propertyKeys(), caller);
    } else if (command instanceof RenameTable rename) {
      addNewName(rename, caller);
    } else if (command instanceof AlterTableRenameCommand rename) {
      catalogRules.addNewName(rename, caller);
      addNewName(rename, caller);
    } else if (command instanceof CreateTableLikeCommand like) {
      paths.addCopiedStorage(like, caller);
    } else if (command instanceof AlterTableSerDePropertiesCommand alter) {
      paths.addChangedStorage(alter, caller);
    } else if (command instanceof WriteToStream stream) {
      addStream(stream, caller);
    }
  }

  private void addFields(LogicalPlan command, Demand demand, Caller caller) {
    PathPrivileges outer = paths;
    paths = outer.forCommand(command);
    for (int i = 0; i < command.productArity(); i++) {
      NodeField field = NodeField.at(command, i);
      // In SHOW COLUMNS, the schema is only a part of the table's name.
      if (!(command instanceof ShowColumnsCommand && field == NodeField.DATABASE_NAME)) {
        element(field, command.productElement(i), demand, caller);
      }
    }
    paths = outer;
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
          needCode(caller);
        }
        return false;
      }
      case "CloneTableCommand" -> {
        // Check only the source. The target is checked with the enclosing CreateDeltaTableCommand.
        table(
            TableFormats.deltaTable(Reflection.callGetterChain(command, "sourceTable")),
            Privilege.SELECT,
            caller);
      }
      case "CreateDeltaTableCommand" -> {
        CatalogTable table = Reflection.callGetterChain(command, "table");
        if (table.tableType() != CatalogTableType.MANAGED()) {
          paths.addPath(new Path(table.location()).toString(), caller);
        }
        if (!Reflection.<Boolean>callGetterChain(command, "tableByPath")) {
          identifier(table.identifier(), demand, caller);
        }
        element(NodeField.QUERY, Reflection.callGetterChain(command, "query"), demand, caller);
      }
      case "DeltaInsertReplaceOnOrUsingCommand" -> {
        TableFormats.DeltaTable table =
            TableFormats.deltaTable(Reflection.callGetterChain(command, "deltaTable"));
        table(table, Privilege.MODIFY, caller);
        table(table, Privilege.SELECT, caller);
        element(NodeField.QUERY, Reflection.callGetterChain(command, "query"), demand, caller);
      }
      case "ConvertToDeltaCommand" -> {
        // Delta looks the name up in Spark's own catalog, and ignores temporary views.
        TableIdentifier table = Reflection.callGetterChain(command, "tableIdentifier");
        String current =
            String.join(".", session.sessionState().catalogManager().currentNamespace());
        String schema = table.database().getOrElse(() -> current);
        named(List.of(Catalogs.SESSION_CATALOG, schema, table.table()), demand, caller);
        if (Source.named(schema, session).hasKnownLocation()) {
          // A name such as parquet.`x` may also mean the relative path x.
          paths.addPath(table.table(), caller);
        }
      }
      default -> {
        return false;
      }
    }
    return true;
  }

  private void viewProperties(LogicalPlan view, Iterable<String> keys, Caller caller) {
    if (isViewOfIceberg(view) && keys.exists(key -> VIEW_MEANING.matcher(key).matches())) {
      refuse("run ALTER VIEW with these properties", caller);
    }
  }

  private static boolean isViewOfIceberg(LogicalPlan plan) {
    return plan.nodeName().equals("ResolvedV2View");
  }

  /** Checks the new name of a RENAME. A move to another schema needs CREATE on that schema. */
  private void addNewName(RenameTable rename, Caller caller) {
    ObjectNames names = new ObjectNames(session);
    Securable old = names.oldName(rename).orElse(null);
    if (old == null) {
      return;
    }
    List<Securable> possible = names.possibleNewNames(rename, old);
    lineage.addRename(old, possible.get(0));
    for (Securable next : possible) {
      catalogRules.addNewName(next, old, caller);
      addNameInPolicy(old, next, caller);
      if (!next.parent().equals(old.parent())) {
        need(Privilege.CREATE, next.parent(), caller);
      }
    }
  }

  /**
   * A restricted user could fill a table, give it away, and then rename it for a policy to read.
   */
  private void addNameInPolicy(Securable old, Securable next, Caller caller) {
    grants
        .policyThatTrusts(next, caller)
        .filter(it -> !caller.name().equals(PresentOwners.of(old, session)))
        .ifPresent(
            it ->
                refuse(
                    "rename another owner's table to "
                        + next
                        + ", which the policy "
                        + it.label()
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
      lineage.addRename(from, to);
      addNameInPolicy(from, to, caller);
    }
  }

  /**
   * Adds the privileges for a stream's checkpoint directory, and for its sink if that is not a
   * table.
   */
  private void addStream(WriteToStream stream, Caller caller) {
    if (!stream.deleteCheckpointOnStop()
        && !HomeDirectories.current().isCheckpointOf(caller, stream.resolvedCheckpointLocation())) {
      paths.addPath(stream.resolvedCheckpointLocation(), caller);
    }
    if (stream.catalogTable().isEmpty() && stream.catalogAndIdent().isEmpty()) {
      sink(stream.sink(), caller);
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
  private void element(NodeField field, Object value, Demand demand, Caller caller) {
    if (value instanceof Option<?> option) {
      if (option.isDefined()) {
        element(field, option.get(), demand, caller);
      }
    } else if (value instanceof LogicalPlan plan) {
      if (TARGETS.contains(field) && !demand.equals(Demand.NONE)) {
        target(plan, demand, caller);
      } else {
        add(plan, caller);
      }
    } else if (value instanceof Table && TableFormats.deltaTable(value) != null) {
      table(TableFormats.deltaTable(value), demand.privilege(), caller);
    } else if (value instanceof Expression expression) {
      add(expression, caller);
    } else if (value instanceof String text && PATHS.contains(field)) {
      paths.addPath(text, caller);
    } else if (value instanceof String schema && field == NodeField.DATABASE_NAME) {
      schema(schema, demand, caller);
    } else if (value instanceof TableIdentifier table) {
      // The new name in a RENAME needs no privilege, because the table stays in its schema.
      if (field != NodeField.NEW_NAME) {
        identifier(table, field == NodeField.SOURCE_TABLE ? Demand.READ : demand, caller);
      }
    } else if (value instanceof CatalogTable table) {
      definition(table, demand, caller);
    } else if (value instanceof FunctionIdentifier function) {
      // A function has no owner or grants of its own, so check the privilege on its schema.
      boolean replaces = demand.privilege() != null && catalog().isPersistentFunction(function);
      Privilege privilege = demand.creates() && !replaces ? Privilege.CREATE : demand.privilege();
      String schema = function.database().getOrElse(() -> catalog().getCurrentDatabase());
      schema(schema, new Demand(privilege, false), caller);
    } else if (value instanceof CatalogStorageFormat storage) {
      paths.addStorage(storage, CatalogStorageFormat.empty(), caller);
    } else if (value instanceof TableSpec table) {
      element(NodeField.LOCATION, table.location(), demand, caller);
      element(NodeField.PROVIDER, table.provider(), demand, caller);
      element(NodeField.PROPERTIES, table.properties(), demand, caller);
      paths.addTableOptions(table.options(), caller);
    } else if (value instanceof String provider
        && field == NodeField.PROVIDER
        && demand.creates()) {
      paths.addProvider(provider, caller);
    } else if (value instanceof Map<?, ?> properties && field == NodeField.SERDE_PROPERTIES) {
      paths.addSourceOptions(properties, caller);
    } else if (value instanceof Map<?, ?> options && field == NodeField.WRITE_OPTIONS) {
      paths.addNewOptions(options, Option.empty(), caller);
    } else if (value instanceof Map<?, ?> properties
        && (field == NodeField.PROPERTIES || field == NodeField.PROPS)) {
      paths.addProperties(properties, Option.empty(), caller);
    } else if (value instanceof Seq<?> parts
        && field == NodeField.TABLE
        && parts.nonEmpty()
        && parts.head() instanceof String) {
      // Iceberg's commands hold only the name of their table, and not a resolved plan.
      List<String> table =
          CollectionConverters.asJava(parts).stream().map(Object::toString).toList();
      named(new ObjectNames(session).fullName(table), demand, caller);
    } else if (value instanceof Tuple2<?, ?> pair && field == NodeField.PARTITION_SPECS_AND_LOCS) {
      element(NodeField.LOCATION, pair._2(), demand, caller);
    } else if (value instanceof Tuple2<?, ?> pair && field == NodeField.CATALOG_AND_IDENT) {
      named((CatalogPlugin) pair._1(), (Identifier) pair._2(), demand, caller);
    } else if (value instanceof Iterable<?> elements && !(value instanceof Map)) {
      CollectionConverters.asJava(elements)
          .forEach(element -> element(field, element, demand, caller));
    }
  }

  /** Adds the privileges for the target of a command. */
  private void target(LogicalPlan target, Demand demand, Caller caller) {
    if (SystemTable.isIn(target)) {
      // Each reader gets only their own rows, and ResolveSystemTables has refused all changes.
      return;
    }
    if (target instanceof ResolvedTable table) {
      table(
          TableObjects.of(table.catalog(), table.identifier(), table.table()),
          demand.privilege(),
          caller);
    } else if (isViewOfIceberg(target)) {
      named(
          Reflection.<CatalogPlugin>callGetterChain(target, "catalog"),
          Reflection.callGetterChain(target, "identifier"),
          demand,
          caller);
    } else if (target.nodeName().equals("ResolvedPathBasedNonDeltaTable")) {
      paths.addPath(Reflection.callGetterChain(target, "path"), caller);
    } else if (target instanceof ResolvedIdentifier identifier) {
      named(identifier.catalog(), identifier.identifier(), demand, caller);
    } else if (target instanceof ResolvedPersistentView view) {
      named(view.catalog(), view.identifier(), demand, caller);
    } else if (target instanceof ResolvedNamespace namespace) {
      List<String> name = new ArrayList<>(List.of(namespace.catalog().name()));
      name.addAll(CollectionConverters.asJava(namespace.namespace()));
      schema(name, demand, caller);
    } else if (target instanceof DataSourceV2Relation relation) {
      table(relation, demand.privilege(), caller);
    } else if (target instanceof LogicalRelation relation) {
      table(relation, demand.privilege(), caller);
    } else if (target instanceof HiveTableRelation relation) {
      table(relation.tableMeta(), demand.privilege(), caller);
    } else if (target instanceof SubqueryAlias alias) {
      target(alias.child(), demand, caller);
    } else if (!(target instanceof ResolvedTempView)) {
      add(target, caller);
      if (demand.privilege() == Privilege.MODIFY) {
        // A write to a view changes its underlying tables, so require MODIFY on them too.
        CollectionConverters.asJava(target.children())
            .forEach(child -> target(child, demand, caller));
      }
    }
  }

  /** Adds the privileges for the table or view with this full name. The object need not exist. */
  private void named(List<String> name, Demand demand, Caller caller) {
    Identifier identifier = Catalogs.identifier(name);
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    int before = demanded;
    if (catalog instanceof TableCatalog) {
      named(catalog, identifier, demand, caller);
    }
    if (demanded == before) {
      // The lookup did not find the table, but a later table inherits the grants on its name.
      need(demand.privilege(), Securable.table(catalog, identifier, null), caller);
    }
  }

  /** Adds the privileges for a table or view in this catalog. The object need not exist. */
  private void named(CatalogPlugin catalog, Identifier identifier, Demand demand, Caller caller) {
    String directory = TableObjects.directory(catalog, identifier);
    if (directory != null) {
      table(Securable.path(directory), Privilege.OWN, caller);
      return;
    }
    if (PresentOwners.isInMetastore(catalog, identifier, session)) {
      identifier(Catalogs.inMetastore(identifier), demand, caller);
      return;
    }
    Securable table = Securable.table(catalog, identifier, null);
    // The look-up of an ambiguous name could already reach a place that the user has chosen.
    if (catalogRules.refusesLookUp(table, caller)) {
      return;
    }
    boolean exists = demand.privilege() != null;
    try {
      if (exists) {
        table = PresentOwners.load(catalog, identifier, session);
      }
    } catch (Exception error) {
      if (CatalogRefusal.in(error).isPresent()) {
        throw error;
      }
      exists = Catalogs.mayExist(error);
    }
    named(table, exists, demand, caller);
  }

  private void identifier(TableIdentifier named, Demand demand, Caller caller) {
    SessionCatalog catalog = catalog();
    // In a CREATE command, the name never refers to a temporary view: Spark ignores them there.
    boolean isTemporary =
        !demand.creates() && named.database().isEmpty() && catalog.isTempView(named);
    // A temporary view needs no privilege.
    if (isTemporary) {
      return;
    }
    TableIdentifier table = catalog.qualifyIdentifier(named);
    CatalogPlugin plugin = session.sessionState().catalogManager().v2SessionCatalog();
    String directory =
        TableObjects.directory(
            plugin, Identifier.of(new String[] {table.database().get()}, named.table()));
    if (directory != null) {
      paths.addPath(directory, caller);
      return;
    }
    String owner = null;
    boolean exists = demand.privilege() != null;
    try {
      owner = exists ? TableObjects.owner(StatementLookups.record(table, session)) : null;
    } catch (Exception error) {
      exists = Catalogs.mayExist(error);
    }
    named(TableObjects.inMetastore(table, owner), exists, demand, caller);
  }

  private void named(Securable object, boolean exists, Demand demand, Caller caller) {
    if (exists) {
      need(demand.privilege(), object, caller);
    } else if (demand.creates()) {
      lineage.add(object, Privilege.CREATE);
      needToCreate(object, caller);
    }
  }

  /** Libra asks for a privilege on the parent of a new object, but Ranger judges the new name. */
  private void needToCreate(Securable object, Caller caller) {
    demanded++;
    catalogRules.addNewName(object, null, caller);
    needs.add(
        catalogRules.toCheck(new RequiredPrivilege(caller, Privilege.CREATE, object.parent())));
    uses.add(new RequiredPrivilege(caller, Privilege.CREATE, object));
  }

  /**
   * Adds the privileges needed to create or alter a table with this definition. The location and
   * the data source are checked only if they are new or changed.
   */
  private void definition(CatalogTable table, Demand demand, Caller caller) {
    if (!demand.creates()
        && TableEntries.catalogOf(table, session)
            .filter(it -> !CatalogAdapter.extendsMetastore(Catalogs.get(it, session)))
            .isPresent()) {
      // Another catalog has described its table. The metastore may have a different one of that
      // name.
      table(table, demand.privilege(), caller);
      return;
    }
    TableIdentifier name = catalog().qualifyIdentifier(table.identifier());
    CatalogTable known;
    try {
      known = StatementLookups.record(name, session);
    } catch (Exception notThere) {
      known = null;
    }
    paths.addStorage(
        table.storage(), known == null ? CatalogStorageFormat.empty() : known.storage(), caller);
    if (known == null || demand.creates()) {
      paths.addProperties(table.properties(), Option.apply(known), caller);
    }
    if (known == null || !known.provider().equals(table.provider())) {
      element(NodeField.PROVIDER, table.provider(), demand, caller);
    }
    identifier(name, demand, caller);
  }

  private void table(CatalogTable table, Privilege privilege, Caller caller) {
    need(privilege, TableObjects.of(table, session), caller);
  }

  /** Requires a privilege on a table. A table that is addressed by its path needs PATH instead. */
  private void table(Securable table, Privilege privilege, Caller caller) {
    boolean isDirectory = table.kind() == Securable.Kind.PATH;
    need(isDirectory ? Privilege.PATH : privilege, table, caller);
    if (isDirectory) {
      recordTableIn(table.fullName(), privilege);
    }
  }

  private void recordTableIn(String directory, Privilege privilege) {
    // Find the table for the query history. Skip the lookup for internal plans of Delta and
    // Iceberg: there are many of them, and the history omits them.
    CatalogTable table =
        CallStack.isInDeltaOrIceberg() ? null : TableObjects.inDirectory(directory, catalog());
    if (table != null) {
      // A command on the directory leaves the table's definition as it is.
      lineage.add(
          TableObjects.inMetastore(table.identifier(), null),
          privilege == Privilege.SELECT ? privilege : Privilege.MODIFY);
    }
  }

  private void table(TableFormats.DeltaTable table, Privilege privilege, Caller caller) {
    if (table.entry().isDefined()) {
      table(table.entry().get(), privilege, caller);
    } else {
      table(Securable.path(table.directory()), privilege, caller);
    }
  }

  private void table(LogicalRelation relation, Privilege privilege, Caller caller) {
    if (SharedOptions.hasFilesOfAnotherRead(relation)
        && (hasViewOfOthers || grants.hasPolicies())) {
      refuse(
          "read one table with different options for its files at the same time", Caller.current());
    }
    if (relation.relation() instanceof HadoopFsRelation files) {
      paths.addNewOptions(files.options(), relation.catalogTable(), caller);
    }
    if (relation.catalogTable().isDefined()) {
      table(relation.catalogTable().get(), privilege, caller);
      StreamedFiles.outsideOfTable(relation).forEach(file -> paths.addPath(file, caller));
    } else if (!(relation.relation() instanceof HadoopFsRelation files
        && TableFormats.isDeltaObject(files.location()))) {
      source(relation.relation(), caller);
    } else if (!relation.isStreaming()) {
      // Check only batch reads, because a micro-batch may lack the name of its table. The
      // privileges
      // for a stream were checked when it started.
      for (Path directory : CollectionConverters.asJava(files.location().rootPaths())) {
        table(Securable.path(directory.toString()), privilege, caller);
      }
    }
  }

  private void table(DataSourceV2Relation relation, Privilege privilege, Caller caller) {
    relation.options().forEach((key, value) -> paths.addOption(key, value, caller));
    if (relation.catalog().isDefined() && relation.identifier().isDefined()) {
      Identifier identifier = relation.identifier().get();
      catalogRules.addOptions(relation.catalog().get(), relation.options().keySet(), caller);
      table(
          TableObjects.of(relation.catalog().get(), identifier, relation.table()),
          privilege,
          caller);
    } else if (TableFormats.deltaTable(relation.table()) != null) {
      table(TableFormats.deltaTable(relation.table()), privilege, caller);
    } else {
      source(relation.table(), caller);
    }
  }

  /** Adds the privileges for data that is in no catalog, such as files or a JDBC database. */
  private void source(Object source, Caller caller) {
    TableFormats.DeltaTable delta = TableFormats.deltaTable(source);
    if (delta != null) {
      table(delta, Privilege.SELECT, caller);
    } else if (source instanceof HadoopFsRelation files) {
      paths.addListedFiles(files.location(), files.fileFormat().getClass(), caller);
    } else if (source instanceof FileTable files) {
      paths.addListedFiles(files.fileIndex(), files.fallbackFileFormat(), caller);
    } else if (source instanceof JDBCRelation database) {
      paths.addPath(database.jdbcOptions().url(), caller);
    } else if (SparkClasses.isUserCode(source)) {
      needCode(caller);
    } else if (!SparkClasses.SOURCES_WITHOUT_STORED_DATA.contains(
        source.getClass().getSimpleName())) {
      need(Privilege.PATH, Source.thatMade(source).securable(), caller);
    }
  }

  private void sink(Object sink, Caller caller) {
    String text = sink.toString();
    String files = "FileSink[";
    if (text.startsWith(files)) {
      paths.addPath(text.substring(files.length(), text.length() - 1), caller);
    } else if (TableFormats.deltaTable(sink) == null) {
      // A Delta sink is skipped here, because element() checks it as a field of the command.
      source(sink, caller);
    }
  }

  private void schema(String name, Demand demand, Caller caller) {
    schema(List.of(Catalogs.SESSION_CATALOG, name), demand, caller);
  }

  private void schema(List<String> name, Demand demand, Caller caller) {
    Securable.Kind kind = name.size() == 1 ? Securable.Kind.CATALOG : Securable.Kind.SCHEMA;
    Securable schema = new ObjectNames(session).object(kind, name);
    if (demand.creates()) {
      needToCreate(schema, caller);
    } else if (demand.privilege() != null) {
      need(demand.privilege(), schema, caller);
    }
  }

  /** Requires a privilege on an object. */
  public void need(Privilege privilege, Securable object, Caller caller) {
    demanded++;
    RequiredPrivilege need = new RequiredPrivilege(caller, privilege, object);
    needs.add(catalogRules.toCheck(need));
    uses.add(need);
    if (object.kind() == Securable.Kind.TABLE) {
      lineage.add(object, privilege);
    }
  }

  /** Notes files in a home directory. They need no grant, but the rules on settings hold. */
  void noteHome() {
    usesHome = true;
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }
}
