package org.libra.spark.authorization.owners;

import java.util.concurrent.Callable;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.PersistedView$;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ReplaceTable;
import org.apache.spark.sql.catalyst.plans.logical.ReplaceTableAsSelect;
import org.apache.spark.sql.classic.Dataset$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterTableSetPropertiesCommand;
import org.apache.spark.sql.execution.command.AlterTableUnsetPropertiesCommand;
import org.apache.spark.sql.execution.command.AlterViewAsCommand;
import org.apache.spark.sql.execution.command.AlterViewSchemaBindingCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.command.SaveAsV1TableCommand;
import org.libra.spark.cache.tables.InlineCurrentUser;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;

/**
 * Preserves the owner of a table or view when another user replaces it.
 *
 * <p>Plain Spark makes whoever replaces it the new owner, so an administrator's nightly job would
 * lock the original owner out.
 *
 * <p>A view runs with its owner's privileges. So if a non-administrator replaces or redefines a
 * view, that user does become the new owner.
 */
public record KeepOwnerOnReplace(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (plan instanceof SaveAsV1TableCommand save && save.mode() == SaveMode.Overwrite) {
      CatalogTable table = save.tableDesc();
      String owner = find(() -> CatalogLookupResult.ownerOfTable(table.identifier(), session));
      boolean isKept = owner == null || owner.equals(table.owner());
      return isKept
          ? plan
          : save.copy(CaseClass.copy(table, "owner", owner), save.mode(), save.query());
    }
    TableIdentifier view = redefinedView(plan);
    if (view != null && wouldGainPrivileges() && !DriverContext.isInExplain()) {
      return withCallerAsOwner(view, plan);
    }
    String owner = ownerOfReplaced(plan);
    if (owner == null || owner.equals(CurrentUserContext.getCurrentUser())) {
      return plan;
    }
    // Evaluate current_user() in the query now. The command will run as the table's owner, but the
    // query must see the user who sent it.
    LogicalPlan command =
        plan instanceof ReplaceTableAsSelect replace
            ? CaseClass.copy(
                replace, "query", new InlineCurrentUser(session).apply(replace.query()))
            : plan;
    return Plans.wrapper(plan.nodeName(), (name, options) -> runAs(owner, command));
  }

  static boolean wouldGainPrivileges() {
    return Grants.current().requiresPrivilegeCheck(Caller.current()) && !Caller.current().isAdmin();
  }

  /** Returns the persistent view redefined by this ALTER VIEW; null for any other plan. */
  private TableIdentifier redefinedView(LogicalPlan plan) {
    TableIdentifier view = null;
    if (plan instanceof AlterViewAsCommand alter) {
      view = alter.name();
    } else if (plan instanceof AlterViewSchemaBindingCommand alter) {
      view = alter.name();
    } else if (plan instanceof AlterTableSetPropertiesCommand alter && alter.isView()) {
      view = hasViewProperty(alter.properties().keys()) ? alter.tableName() : null;
    } else if (plan instanceof AlterTableUnsetPropertiesCommand alter && alter.isView()) {
      view = hasViewProperty(alter.propKeys()) ? alter.tableName() : null;
    }
    return view == null || session.sessionState().catalog().isTempView(view) ? null : view;
  }

  /**
   * Returns whether any key is a {@code view.*} property. Spark uses these properties to store the
   * current schema and the settings for the view's query.
   */
  private static boolean hasViewProperty(scala.collection.Iterable<String> keys) {
    return keys.exists(key -> key.startsWith(CatalogTable.VIEW_PREFIX()));
  }

  /** Returns a command that makes the caller the view's owner, and then alters the view. */
  private LogicalPlan withCallerAsOwner(TableIdentifier view, LogicalPlan alter) {
    String owner = find(() -> CatalogLookupResult.ownerOfTable(view, session));
    String caller = Caller.current().name();
    if (owner == null || owner.equals(caller)) {
      return alter;
    }
    return Plans.wrapper(
        alter.nodeName(),
        (name, options) -> {
          // Change the owner first, so that the new query never runs with the old owner's
          // privileges.
          CatalogEntry.setOwnerInMetastore(view, caller, session);
          boolean isAltered = false;
          try {
            Dataset$.MODULE$.ofRows(session, alter);
            isAltered = true;
            return new String[0];
          } finally {
            if (!isAltered) {
              CatalogEntry.setOwnerInMetastore(view, owner, session);
            }
          }
        });
  }

  /** Returns the owner of the table or view that a command replaces; null if there is none. */
  private String ownerOfReplaced(LogicalPlan plan) {
    if (plan instanceof CreateViewCommand view
        && view.replace()
        && view.viewType() == PersistedView$.MODULE$) {
      return wouldGainPrivileges()
          ? null
          : find(() -> CatalogLookupResult.ownerOfTable(view.name(), session));
    }
    LogicalPlan name =
        plan instanceof ReplaceTable table
            ? table.name()
            : plan instanceof ReplaceTableAsSelect table ? table.name() : null;
    if (name instanceof ResolvedIdentifier table
        && !UserCatalogs.isUserCatalog(table.catalog().name())) {
      return find(() -> CatalogEntry.load(table.catalog(), table.identifier(), session).owner());
    }
    return null;
  }

  private static String find(Callable<String> lookup) {
    try {
      String owner = lookup.call();
      return owner == null || owner.isEmpty() ? null : owner;
    } catch (Exception notThere) {
      // Treat the owner as unknown, so that a table that cannot be loaded can still be replaced.
      return null;
    }
  }

  /**
   * Runs a command with the owner as Spark's current user, so that Spark records that owner.
   * Privileges are not affected, because they depend on {@link Caller}.
   */
  private String[] runAs(String owner, LogicalPlan command) {
    ThreadLocal<String> user = CurrentUserContext.CURRENT_USER();
    String before = user.get();
    user.set(owner);
    try {
      Dataset$.MODULE$.ofRows(session, command);
      return new String[0];
    } finally {
      user.set(before);
    }
  }
}
