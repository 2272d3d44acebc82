package org.libra.spark.policies;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.stream.IntStream;
import org.apache.spark.SparkThrowable;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.analysis.MultiInstanceRelation;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.Coalesce;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.plans.logical.AnalysisHelper$;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.execution.CostMode$;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.TextBasedFileFormat;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.types.TimestampType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Hooks;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.PrivateMembers;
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
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Replaces each relation on which a policy binds the user with {@code PolicyBarrier(Project(masks,
 * Filter(relation)))}.
 *
 * <p>The relation gets new column ids, and the Project takes over the old ones. So nothing above it
 * changes, and nothing above it can name a clear value.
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
    if (isRelation(node)) {
      if (Caller.current().name().isEmpty()
          && Grants.current().ranger != null
          && tableOf(node).isPresent()) {
        throw Errors.permissionDenied(
            "Ranger's policies cannot be applied to a plan without a user.");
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

  private static boolean isRelation(LogicalPlan node) {
    return node instanceof LogicalRelation
        || node instanceof HiveTableRelation
        || node instanceof DataSourceV2Relation;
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
    LogicalPlan rows = rowsUnder(policies, relation, ApplyPolicies::refuseBrokenPolicy);
    for (String key : settingsOfScans(rows)) {
      if (!session.conf().get(key).equals(PolicyExpressions.cleanSession().conf().get(key))) {
        throw TableUses.refuse(
            policies, "while the session has its own " + key + " (RESET removes it)");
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
    return isRelation(node)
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

  /** Throws a descriptive error unless a new policy works on its table. */
  public static void checkNewPolicy(Policy policy, SparkSession session) {
    LogicalPlan table = session.table(policy.table().fullName()).queryExecution().analyzed();
    LogicalPlan relation =
        table.find(it -> it instanceof View || isRelation(it)).getOrElse(() -> table);
    if (!isRelation(relation)) {
      throw invalid(
          policy, policy.table() + " is not a table. Put the policy on the tables of a view");
    }
    rowsUnder(List.of(policy), relation, (it, error) -> invalid(policy, Errors.firstLine(error)));
  }

  private static RuntimeException invalid(Policy policy, String reason) {
    return Errors.raise(
        "LIBRA_INVALID_POLICY",
        "42000",
        "The policy " + policy.name() + " is not valid: " + reason);
  }

  /** Returns what the policies let through of a relation, under the relation's column ids. */
  private static LogicalPlan rowsUnder(
      List<Policy> policies,
      LogicalPlan relation,
      BiFunction<Policy, Exception, RuntimeException> refuse) {
    LogicalPlan rows = withPadding(((MultiInstanceRelation) relation).newInstance());
    Seq<Attribute> clear = rows.output();
    List<Expression> values = new ArrayList<>(CollectionConverters.asJava(clear));
    for (Policy policy : policies) {
      try {
        if (policy.kind() == Policy.Kind.UNSUPPORTED) {
          throw new IllegalArgumentException(policy.expression());
        }
        if (policy.kind() == Policy.Kind.ROW_FILTER) {
          rows = new Filter(PolicyExpressions.resolve(policy, clear, null), rows);
        }
        for (String column : policy.columns()) {
          replaceColumn(policy, column, clear, values);
        }
      } catch (Exception error) {
        throw refuse.apply(policy, error);
      }
    }
    if (values.stream().allMatch(HiddenColumn.class::isInstance)) {
      throw refuse.apply(policies.get(0), new IllegalArgumentException("all columns are hidden"));
    }
    List<NamedExpression> columns = new ArrayList<>();
    for (Attribute old : CollectionConverters.asJava(relation.output())) {
      columns.add(
          new Alias(
              values.get(columns.size()),
              old.name(),
              old.exprId(),
              old.qualifier(),
              Option.apply(old.metadata()),
              Plans.seq(List.of())));
    }
    return new Project(Plans.seq(columns), rows);
  }

  /**
   * Pads the columns of type CHAR, and marks them for the analyzer. Spark does that above the
   * relation, so a filter such as {@code region <> 'us'} would be true for all rows.
   */
  private static LogicalPlan withPadding(LogicalPlan relation) {
    StructType declared =
        relation instanceof LogicalRelation it
            ? it.catalogTable().get().schema()
            : relation instanceof HiveTableRelation it
                ? it.tableMeta().schema()
                : CatalogV2Util.v2ColumnsToStructType(
                    ((DataSourceV2Relation) relation).table().columns());
    StructType marked = CharVarcharUtils.replaceCharVarcharWithStringInSchema(declared);
    List<NamedExpression> columns = new ArrayList<>();
    for (Attribute column : CollectionConverters.asJava(relation.output())) {
      Option<StructField> field = marked.find(it -> it.name().equalsIgnoreCase(column.name()));
      Attribute typed =
          column.withMetadata(field.isDefined() ? field.get().metadata() : column.metadata());
      Expression padded = CharVarcharUtils.addPaddingForScan(typed);
      columns.add(
          padded instanceof Attribute
              ? column
              : new Alias(
                  padded,
                  column.name(),
                  NamedExpression.newExprId(),
                  Plans.seq(List.of()),
                  Option.apply(typed.metadata()),
                  Plans.seq(List.of())));
    }
    return columns.stream().anyMatch(Alias.class::isInstance)
        ? new Project(Plans.seq(columns), relation)
        : relation;
  }

  private static void replaceColumn(
      Policy policy, String name, Seq<Attribute> clear, List<Expression> values) {
    int[] positions =
        IntStream.range(0, clear.size())
            .filter(i -> clear.apply(i).name().toLowerCase(Locale.ROOT).equals(name))
            .toArray();
    if (positions.length == 0) {
      throw new IllegalArgumentException("the table has no column " + name);
    }
    for (int i : positions) {
      Attribute column = clear.apply(i);
      if (policy.kind() == Policy.Kind.HIDE_COLUMNS) {
        String refusal =
            "%s may not read the column %s of %s. The policy %s hides it; name the other columns instead of *."
                .formatted(Caller.current().name(), name, policy.table(), policy.name());
        values.set(i, new HiddenColumn(refusal, column.dataType()));
      } else if (values.get(i) == column) {
        values.set(i, mask(policy, column, clear));
      } else if (!(values.get(i) instanceof HiddenColumn)) {
        throw new IllegalArgumentException("the column " + name + " has two masks");
      }
    }
  }

  private static Expression mask(Policy policy, Attribute column, Seq<Attribute> clear) {
    Expression mask = PolicyExpressions.resolve(policy, clear, column.dataType());
    // The query was analyzed for a column that is never NULL, and its client has that schema.
    return column.nullable()
        ? mask
        : new Coalesce(Plans.seq(List.of(mask, PrivateMembers.defaultLiteral(column.dataType()))));
  }
}
