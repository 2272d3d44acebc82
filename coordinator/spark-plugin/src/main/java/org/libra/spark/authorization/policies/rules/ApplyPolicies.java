package org.libra.spark.authorization.policies.rules;

import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.plans.logical.AnalysisHelper$;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.CostMode$;
import org.apache.spark.sql.execution.ExtendedMode$;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.libra.spark.authorization.policies.Restriction;
import org.libra.spark.authorization.policies.VisibleDetails;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.authorization.privileges.TableUses;
import org.libra.spark.cache.tables.RefreshStaleCacheEntries;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequestGrants;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.grants.policies.PolicyBarrier;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;
import org.libra.spark.scheduling.scans.ScanLimits;
import org.libra.spark.usage.OperationTracker;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.collection.immutable.Seq;

/**
 * Replaces each relation on which a policy binds the user with its {@link VisibleRows}, below a
 * {@link PolicyBarrier}. Refuses the plan if its thread or session could get around the policy.
 * {@link ProtectViews} then does the same for the views that hide data from the user.
 *
 * <p>The rule runs before each execution. If it ran only at the end of the analysis, a DataFrame
 * would keep the policies of that moment. If it ran in the optimizer, Spark would already have
 * replaced the relation with its cached rows.
 */
public record ApplyPolicies(SparkSession session) implements PlanRule {
  private static final Logger LOG = LoggerFactory.getLogger(ApplyPolicies.class);

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    StableSettings.beforePlan(plan, session);
    Grants grants = RequestGrants.lastChecked();
    Caller caller = Caller.current();
    boolean hasUser = !caller.name().isEmpty();
    if (grants.mode != Grants.Mode.ON || (caller.isAdmin() && hasUser) || Plans.definesView(plan)) {
      return plan;
    }
    if (plan instanceof ExplainCommand explain) {
      if (explain.mode() == ExtendedMode$.MODULE$ && grants.hasPolicies()) {
        refuseIfRestrictedCommand(explain.logicalPlan());
      }
      return explain.mode() == CostMode$.MODULE$ ? explainCost(explain) : plan;
    }
    if (!hasUser) {
      // A thread without a user must not get filtered rows: it may work for the table's owner.
      return Caller.ANONYMOUS.call(() -> restrict(plan, grants));
    }
    return restrict(plan, grants);
  }

  private LogicalPlan restrict(LogicalPlan plan, Grants grants) {
    List<LogicalPlan> nodes = Plans.allNodes(plan);
    List<ReadUnderPolicies> hidden =
        nodes.stream().flatMap(it -> ReadUnderPolicies.hiddenIn(it).stream()).toList();
    if (!hidden.isEmpty() && !hasPoliciesOfItsOwnUser()) {
      hidden.forEach(it -> it.begin(session));
    }
    LogicalPlan visible = grants.hasPolicies() ? protectAll(plan, grants) : plan;
    boolean hasView = nodes.stream().anyMatch(it -> it instanceof View view && !view.isTempView());
    return hasView && !hasPoliciesOfItsOwnUser()
        ? new ProtectViews(session, grants).apply(visible)
        : visible;
  }

  /** The logical plans of a command print the catalog's entries of its tables, with statistics. */
  private void refuseIfRestrictedCommand(LogicalPlan explained) {
    LogicalPlan analyzed;
    try {
      analyzed =
          session.sessionState().executePlan(explained, CommandExecutionMode.SKIP()).analyzed();
    } catch (Exception error) {
      // EXPLAIN meets the same error, and reports it in its own way.
      return;
    }
    if (analyzed.exists(Command.class::isInstance) && usesOf(analyzed).isBound()) {
      throw Errors.permissionDenied(
          "%s may not use EXPLAIN EXTENDED for this command, because a policy applies to one of its tables. Use EXPLAIN."
              .formatted(Caller.current().name()));
    }
  }

  /** Runs EXPLAIN COST now, because Spark would return a refusal as the text of a plan. */
  private LogicalPlan explainCost(ExplainCommand explain) {
    Seq<Row> rows = explain.run(session);
    String denied = "[" + Errors.PERMISSION_DENIED + "] ";
    if (rows.size() == 2 && rows.last().getString(0).startsWith(denied)) {
      throw Errors.permissionDenied(rows.last().getString(0).substring(denied.length()));
    }
    return LocalRelation.fromExternalRows(explain.output(), rows);
  }

  private LogicalPlan protectAll(LogicalPlan plan, Grants grants) {
    RequiredPrivileges needs = new RequiredPrivileges(session, grants);
    needs.add(plan, Caller.current());
    if (plan instanceof Command && needs.uses().isBound()) {
      // An append reads no rows, but the causes of its error can name partitions.
      RequestContext.disclosureOfThread().restrict();
      ScanLimits.hideSizes();
    }
    if (VisibleDetails.isDescription(plan) && needs.uses().isBound()) {
      List<Row> rows = VisibleDetails.ofDescription(Plans.runUnchecked(plan, session));
      return LocalRelation.fromExternalRows(plan.output(), Plans.seq(rows));
    }
    return AnalysisHelper$.MODULE$.allowInvokingTransformsInAnalyzer(
        () -> protectAll(plan, needs.uses()));
  }

  private LogicalPlan protectAll(LogicalPlan node, TableUses known) {
    if (node instanceof PolicyBarrier barrier && !barrier.isOfView()) {
      return node;
    }
    // The privilege check skips some parts of a plan, such as a command's target. Collect the uses
    // of those parts now.
    boolean isUnknown =
        (node instanceof View || VisibleRows.isRelation(node))
            && Plans.allNodes(node).stream().allMatch(it -> known.tableOf(it).isEmpty());
    TableUses uses = isUnknown ? usesOf(node) : known;
    if (VisibleRows.isRelation(node)) {
      if (Caller.current().name().isEmpty()
          && Grants.current().ranger != null
          && tableOf(node).isPresent()) {
        throw Errors.permissionDenied(
            "Libra cannot apply Ranger's policies, because the query's user is unknown.");
      }
      List<Restriction> all = uses.restrictionsOn(node);
      return all.isEmpty() || hasPoliciesOfItsOwnUser() ? node : protect(node, all);
    }
    return Plans.mapInputs(node, input -> protectAll(input, uses));
  }

  private TableUses usesOf(LogicalPlan plan) {
    RequiredPrivileges needs = new RequiredPrivileges(session, RequestGrants.lastChecked());
    needs.add(plan, Caller.current());
    return needs.uses();
  }

  /**
   * Returns whether Spark is replanning a plan whose policies were already applied. A cache entry
   * is rebuilt on the thread of whoever wrote the table, and must keep the policies of the user who
   * cached it.
   */
  private static boolean hasPoliciesOfItsOwnUser() {
    return RefreshStaleCacheEntries.isRebuilding()
        || CallStack.isRecaching()
        || CallStack.isInRecursion();
  }

  private LogicalPlan protect(LogicalPlan relation, List<Restriction> restrictions) {
    List<Policy> policies = Restriction.policiesOf(restrictions);
    if (Caller.current().name().isEmpty()) {
      throw TableUses.refuse(policies, "without a user");
    }
    OperationTracker.recordPolicies(policies.stream().map(Policy::label).toList());
    VisibleRows visible = new VisibleRows(relation);
    for (Restriction restriction : restrictions) {
      try {
        visible.add(restriction).requireSameMeaning();
      } catch (Exception error) {
        throw refuseBrokenPolicy(restriction.policy(), error);
      }
    }
    LogicalPlan rows = visible.plan();
    Predicate<String> settings = ReaderSettings.thatAffect(visible);
    rows = ReadUnderPolicies.ofTable(policies, settings, rows).beginWithPlan(rows, session);
    return barrier(tableOf(relation).orElseThrow(), policies, rows, visible);
  }

  private static LogicalPlan barrier(
      Securable table, List<Policy> policies, LogicalPlan rows, VisibleRows visible) {
    if (visible.readsHiddenRows()) {
      VerifyBarriers.requireBarrier(visible.scan(), policies);
    }
    return new PolicyBarrier(table, policies, rows);
  }

  private Optional<Securable> tableOf(LogicalPlan relation) {
    return usesOf(relation).tableOf(relation);
  }

  private static RuntimeException refuseBrokenPolicy(Policy policy, Exception error) {
    LOG.warn("the policy {} does not work", policy.label(), error);
    return Errors.permissionDenied(
        "%s may not read %s, because its policy %s does not work: %s. %s"
            .formatted(
                Caller.current().name(),
                policy.table(),
                policy.name(),
                PolicyChecks.summaryOf(error),
                policy.author().isEmpty()
                    ? "Ask Ranger's administrator."
                    : "Ask the table's owner to run SHOW POLICIES."));
  }
}
