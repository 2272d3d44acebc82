package org.libra.spark.policies;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.apache.spark.SparkThrowable;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.plans.logical.AnalysisHelper$;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CostMode$;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.TextBasedFileFormat;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.TimestampType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Hooks;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.Policy;
import org.libra.spark.grants.Securable;
import org.libra.spark.nodes.HiddenColumn;
import org.libra.spark.nodes.IsMember;
import org.libra.spark.nodes.PolicyBarrier;
import org.libra.spark.rights.RequiredRights;
import org.libra.spark.rights.TableUses;
import org.libra.spark.tables.RefreshStaleCacheEntries;
import org.libra.spark.usage.OperationTracker;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.collection.immutable.Seq;

/**
 * Replaces each relation on which a policy binds the user with its {@link VisibleRows}, below a
 * {@link PolicyBarrier}. Refuses the plan if its thread or session could get around the policy.
 *
 * <p>The rule runs before each execution. After the analysis, a DataFrame would keep an old policy.
 * In the optimizer, Spark would already have replaced the relation with its cached rows.
 */
public record ApplyPolicies(SparkSession session) implements PlanRule {
  private static final Logger LOG = LoggerFactory.getLogger(ApplyPolicies.class);

  /** With these, a reader could make the table of a filter look empty, or change its dates. */
  private static final List<String> SETTINGS_OF_SCANS =
      List.of(
          "spark.sql.files.ignoreCorruptFiles",
          "spark.sql.files.ignoreMissingFiles",
          "spark.sql.legacy.timeParserPolicy");

  public static void install(Hooks hooks) {
    IsMember.install();
    hooks.beforeExecution(ApplyPolicies::new);
    hooks.extensions().injectOptimizerRule(session -> new OptimizeBarriers().forSpark());
    hooks.extensions().injectPlannerStrategy(session -> new PlanBarriers());
  }

  /** Checks the hidden columns of a barrier, and plans its child. No session can exclude this. */
  private static final class PlanBarriers extends SparkStrategy {
    @Override
    public Seq<SparkPlan> apply(LogicalPlan plan) {
      if (!(plan instanceof PolicyBarrier barrier)) {
        return Plans.seq(List.of());
      }
      OptimizeBarriers.hiddenColumn(barrier).ifPresent(HiddenColumn::refuse);
      return Plans.seq(List.of(planLater(barrier.child())));
    }
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    boolean hasUser = !caller.name().isEmpty();
    if (!grants.hasPolicies() || (caller.isAdmin() && hasUser) || Plans.definesView(plan)) {
      return plan;
    }
    if (plan instanceof ExplainCommand explain) {
      return explain.mode() == CostMode$.MODULE$ ? explainCost(explain) : plan;
    }
    if (!hasUser) {
      // A thread without a user must not get filtered rows: it may work for the table's owner.
      return Caller.ANONYMOUS.call(() -> protectAll(plan, grants));
    }
    return protectAll(plan, grants);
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
    RequiredRights needs = new RequiredRights(session, grants);
    needs.add(plan, Caller.current());
    return AnalysisHelper$.MODULE$.allowInvokingTransformsInAnalyzer(
        () -> protectAll(plan, needs.uses()));
  }

  private LogicalPlan protectAll(LogicalPlan node, TableUses uses) {
    if (node instanceof PolicyBarrier) {
      return node;
    }
    if (VisibleRows.isRelation(node)) {
      if (Caller.current().name().isEmpty()
          && Grants.current().ranger != null
          && tableOf(node).isPresent()) {
        throw Errors.permissionDenied(
            "Libra cannot apply Ranger's policies, because the query's user is unknown.");
      }
      List<Policy> policies = policiesOf(node, uses);
      return policies.isEmpty() || hasPoliciesOfItsOwnUser() ? node : protect(node, policies);
    }
    return node.mapChildren(child -> protectAll(child, uses))
        .transformExpressionsUp(
            new PlanRewrite<Expression>(
                it ->
                    it instanceof SubqueryExpression subquery
                        ? (Expression) subquery.withNewPlan(protectAll(subquery.plan(), uses))
                        : it));
  }

  private List<Policy> policiesOf(LogicalPlan relation, TableUses uses) {
    if (uses.tableOf(relation).isPresent()) {
      return uses.policiesToApply(relation);
    }
    // The check of rights does not look into each part of a plan, such as the target of a command.
    RequiredRights needs = new RequiredRights(session, Grants.current());
    needs.add(relation, Caller.current());
    return needs.uses().policiesToApply(relation);
  }

  /**
   * Returns whether Spark plans again what has passed this rule before. A cache entry is rebuilt on
   * the thread of whoever wrote the table, and must keep the policies of the user who cached it.
   */
  private static boolean hasPoliciesOfItsOwnUser() {
    return RefreshStaleCacheEntries.isRebuilding()
        || CallStack.isRecaching()
        || CallStack.isInRecursion();
  }

  private LogicalPlan protect(LogicalPlan relation, List<Policy> policies) {
    if (Caller.current().name().isEmpty()) {
      throw TableUses.refuse(policies, "without a user");
    }
    if (CallStack.isCollectingFilesOrStatistics()) {
      throw TableUses.refuse(policies, "with its files or statistics");
    }
    if (RedactingServerCall.isLazyCheckpoint()) {
      throw TableUses.refuse(policies, "in a checkpoint that is not eager");
    }
    OperationTracker.recordPolicies(policies.stream().map(Policy::label).toList());
    LogicalPlan rows = VisibleRows.under(policies, relation, ApplyPolicies::refuseBrokenPolicy);
    for (String key : settingsOfScans(rows)) {
      if (!session.conf().get(key).equals(PolicyExpressions.cleanSession().conf().get(key))) {
        throw TableUses.refuse(
            policies, "while the session overrides " + key + " (RESET removes it)");
      }
    }
    RedactingServerCall.protect(rows);
    if (CallStack.isPrintingPlan()) {
      rows = rows.transformUpWithSubqueries(new PlanRewrite<LogicalPlan>(this::opaque));
    }
    return new PolicyBarrier(tableOf(relation).orElseThrow(), policies, rows);
  }

  /**
   * Returns the reader's settings that decide which values the scans of this plan give a policy.
   */
  private static List<String> settingsOfScans(LogicalPlan rows) {
    List<String> keys = new ArrayList<>(SETTINGS_OF_SCANS);
    if (Plans.allNodes(rows).stream().anyMatch(ApplyPolicies::parsesTimestamps)) {
      keys.add("spark.sql.session.timeZone");
    }
    return keys;
  }

  /** Returns whether a relation has timestamps as text, in its files or in the names of folders. */
  private static boolean parsesTimestamps(LogicalPlan node) {
    DataType parsed = DataTypes.NullType;
    if (node instanceof HiveTableRelation) {
      parsed = node.schema();
    } else if (node instanceof LogicalRelation it
        && it.relation() instanceof HadoopFsRelation files) {
      parsed =
          files.fileFormat() instanceof TextBasedFileFormat
              ? files.schema()
              : files.partitionSchema();
    }
    return parsed.existsRecursively(TimestampType.class::isInstance);
  }

  private LogicalPlan opaque(LogicalPlan node) {
    return VisibleRows.isRelation(node)
        ? OpaqueRelation.replace(node, tableOf(node).map(String::valueOf).orElse("files"), session)
        : node;
  }

  private Optional<Securable> tableOf(LogicalPlan relation) {
    RequiredRights needs = new RequiredRights(session, Grants.current());
    needs.add(relation, Caller.current());
    return needs.uses().tableOf(relation);
  }

  /** The reader does not get Spark's message, which can name what only the author may see. */
  private static RuntimeException refuseBrokenPolicy(Policy policy, Exception error) {
    LOG.warn("the policy {} does not work", policy.label(), error);
    String reason =
        error instanceof SparkThrowable it && it.getCondition() != null
            ? it.getCondition()
            : error.getClass() == IllegalArgumentException.class
                ? error.getMessage()
                : error.getClass().getSimpleName();
    return Errors.permissionDenied(
        "%s may not read %s, because its policy %s does not work: %s."
            .formatted(Caller.current().name(), policy.table(), policy.name(), reason));
  }
}
