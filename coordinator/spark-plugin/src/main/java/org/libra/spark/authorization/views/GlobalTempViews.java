package org.libra.spark.authorization.views;

import java.util.List;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterTableRenameCommand;
import org.apache.spark.sql.execution.command.AlterViewAsCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.command.DropTempViewCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;

/**
 * Says what a user lacks to use a global temporary view of another user. While authorization is on,
 * {@code GlobalTempViewsByUser} hides such views. These checks cover the rest: plans that were
 * resolved earlier, the mode report, and read-only tokens.
 */
public final class GlobalTempViews {
  private GlobalTempViews() {}

  /** Returns what a caller lacks to read a global temporary view of another user. */
  public static List<RequiredPrivilege> toRead(View view, Caller caller) {
    // A read-only token is checked in each mode, but it may read all data unless the mode is on.
    if (caller.isAdmin()
        || (caller.hasReadOnlyToken() && Grants.current().mode != Grants.Mode.ON)) {
      return List.of();
    }
    String action =
        "read the global temporary view %s, which %s has created"
            .formatted(view.desc().identifier().table(), view.desc().owner());
    return List.of(RequiredPrivilege.ofAdministrator(caller, action));
  }

  /** Returns what a caller lacks to run a command that may change such a view. */
  public static List<RequiredPrivilege> toRun(
      LogicalPlan command, Caller caller, SparkSession session) {
    String view = null;
    if (command instanceof CreateViewCommand create
        && create.replace()
        && create.viewType().toString().startsWith("Global")) {
      view = create.name().table();
    } else if (command instanceof CreateTempViewUsing create
        && create.replace()
        && create.global()) {
      view = create.tableIdent().table();
    } else if (command instanceof AlterViewAsCommand alter && isGlobal(alter.name(), session)) {
      view = alter.name().table();
    } else if (command instanceof AlterTableRenameCommand rename
        && isGlobal(rename.oldName(), session)) {
      view = rename.oldName().table();
    } else if (command instanceof DropTempViewCommand drop
        && isGlobalSchema(String.join(".", drop.ident().namespace()), session)) {
      view = drop.ident().name();
    }
    return view == null ? List.of() : toChange(view, caller, session);
  }

  /** Returns what a caller lacks to change the global temporary view with this name. */
  public static List<RequiredPrivilege> toChange(String view, Caller caller, SparkSession session) {
    var present = session.sessionState().catalog().getRawGlobalTempView(view);
    if (present.isEmpty() || present.get().tableMeta().owner().equals(caller.name())) {
      return List.of();
    }
    String action =
        "replace, rename or drop the global temporary view %s, which %s has created"
            .formatted(view, present.get().tableMeta().owner());
    return List.of(RequiredPrivilege.ofAdministrator(caller, action));
  }

  /** Returns whether a name is in the schema of global temporary views. */
  public static boolean isGlobal(TableIdentifier name, SparkSession session) {
    return name.database().exists(schema -> isGlobalSchema(schema, session));
  }

  private static boolean isGlobalSchema(String schema, SparkSession session) {
    return session.sessionState().catalog().globalTempDatabase().equalsIgnoreCase(schema);
  }
}
