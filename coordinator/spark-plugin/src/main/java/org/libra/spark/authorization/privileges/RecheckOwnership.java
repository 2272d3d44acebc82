package org.libra.spark.authorization.privileges;

import java.util.List;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.write.locks.LockedCommand;

/**
 * Checks again, under the lock, that the user may replace a table or redefine a view. The object
 * may have been given away or created while the statement waited for the lock. A user who redefines
 * a view becomes its owner, and could so take it back.
 */
public record RecheckOwnership(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    if (LockedCommand.current() == null
        || !CommandTable.of(plan).lock().keepsOwner()
        || !grants.isEnforcedFor(caller)) {
      return plan;
    }
    StatementLookups.forgetAll();
    RequiredPrivileges needs = new RequiredPrivileges(session, grants);
    needs.add(plan, caller);
    // Check only ownership. The query was checked before, and now includes the tables that policies
    // read, which need no grant.
    List<RequiredPrivilege> missing =
        needs.missing().stream()
            .filter(it -> it.privilege() == Privilege.OWN)
            .filter(it -> it.object().kind() == Securable.Kind.TABLE)
            .toList();
    if (!missing.isEmpty()) {
      PrivilegeCheck.refuse(missing, grants, caller);
    }
    return plan;
  }
}
