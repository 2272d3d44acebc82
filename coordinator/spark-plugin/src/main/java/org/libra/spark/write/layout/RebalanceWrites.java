package org.libra.spark.write.layout;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.util.List;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.Aggregate;
import org.apache.spark.sql.catalyst.plans.logical.CTERelationDef;
import org.apache.spark.sql.catalyst.plans.logical.CTERelationRef;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.Join;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.RebalancePartitions;
import org.apache.spark.sql.catalyst.plans.logical.RepartitionOperation;
import org.apache.spark.sql.catalyst.plans.logical.Sort;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.catalyst.plans.logical.WithCTE;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableProvider;
import org.apache.spark.sql.connector.expressions.IdentityTransform;
import org.apache.spark.sql.connector.expressions.Transform;
import org.apache.spark.sql.execution.datasources.DataSourceUtils;
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.apache.spark.sql.execution.datasources.V1WriteCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import scala.Option;

/**
 * Shuffles the rows of a write by its dynamic partition columns, if the session asks for that.
 * Otherwise each task leaves a file in each partition. Adaptive execution joins the small parts of
 * the shuffle, and splits the large ones.
 *
 * <p>CREATE and REPLACE TABLE AS need no case here, because they run a nested INSERT.
 */
public final class RebalanceWrites {
  /** Spark refuses a bad value of a registered setting, in whichever way a client sets it. */
  private static final ConfigEntry<Object> SWITCH =
      SQLConf.buildConf("spark.libra.write.rebalance")
          .internal()
          .booleanConf()
          .createWithDefault(false);

  private RebalanceWrites() {}

  /** Makes Spark know the setting, by initializing this class. */
  public static void registerSetting() {}

  /** Delta Lake runs the query that a command had at the end of its analysis. */
  public static PlanRule afterAnalysis(SparkSession session) {
    return plan ->
        appliesTo(plan, session)
            ? plan.resolveOperatorsUp(new PlanRewrite<LogicalPlan>(it -> rebalanceInsert(it, plan)))
            : plan;
  }

  /** Handles a DataFrame that is saved to the path of a Delta table. This can read its log. */
  public static PlanRule beforeExecution(SparkSession session) {
    return plan -> {
      if (!(plan instanceof SaveIntoDataSourceCommand save
          && save.dataSource() instanceof TableProvider delta
          && TableFormats.isDeltaObject(delta)
          && appliesTo(plan, session))) {
        return plan;
      }
      Option<String> named = save.options().get(DataSourceUtils.PARTITIONING_COLUMNS_KEY());
      List<String> columns =
          named.isDefined()
              ? asJava(DataSourceUtils.decodePartitioningColumns(named.get()))
              : partitionColumns(
                  delta.getTable(new StructType(), new Transform[0], asJava(save.options())));
      LogicalPlan query = save.query();
      LogicalPlan shuffled = rebalance(query, columnsOf(query, columns), query);
      return shuffled == query ? plan : CaseClass.copy(save, "query", shuffled);
    };
  }

  /** Without adaptive execution, one task would write all rows of a large partition. */
  private static boolean appliesTo(LogicalPlan plan, SparkSession session) {
    SQLConf settings = session.sessionState().conf();
    return !Plans.commands(plan).isEmpty()
        && (Boolean) settings.getConf(SWITCH)
        && settings.adaptiveExecutionEnabled()
        && plan.resolved();
  }

  private static LogicalPlan rebalanceInsert(LogicalPlan node, LogicalPlan statement) {
    LogicalPlan query;
    List<Attribute> columns;
    if (node instanceof V1WriteCommand write && write.bucketSpec().isEmpty()) {
      query = write.query();
      columns = asJava(write.partitionColumns());
    } else if (node instanceof V2WriteCommand write
        && write.table() instanceof DataSourceV2Relation target
        && TableFormats.isDeltaObject(target.table())) {
      query = write.query();
      columns = columnsOf(query, partitionColumns(target.table()));
    } else {
      return node;
    }
    return node.withNewChildren(Plans.seq(List.of(rebalance(query, columns, statement))));
  }

  private static List<String> partitionColumns(Table table) {
    return Stream.of(table.partitioning())
        .filter(IdentityTransform.class::isInstance)
        .map(it -> it.references()[0].fieldNames()[0])
        .toList();
  }

  /** Delta Lake ignores case. The query lacks the columns that Delta generates. */
  private static List<Attribute> columnsOf(LogicalPlan query, List<String> names) {
    return asJava(query.output()).stream()
        .filter(column -> names.stream().anyMatch(column.name()::equalsIgnoreCase))
        .toList();
  }

  private static LogicalPlan rebalance(
      LogicalPlan query, List<Attribute> columns, LogicalPlan statement) {
    // A static partition is a constant column of the query.
    List<Expression> keys =
        columns.stream()
            .filter(column -> !isComputedFrom(column, query, source -> false))
            .map(Expression.class::cast)
            .toList();
    // With a random key, a task that runs again would send its rows elsewhere, and lose some.
    if (keys.isEmpty()
        || !keys.stream().allMatch(key -> isComputedFrom(key, query, LogicalPlan::deterministic))
        || isArranged(query, statement)) {
      return query;
    }
    LogicalPlan shuffled =
        new RebalancePartitions(Plans.seq(keys), query, Option.empty(), Option.empty());
    if (query.analyzed()) {
      shuffled.setAnalyzed();
    }
    return shuffled;
  }

  /** Returns whether a value certainly depends only on constants, and on columns of sources. */
  private static boolean isComputedFrom(
      Expression value, LogicalPlan input, Predicate<LogicalPlan> isSource) {
    return value.deterministic()
        && (isSource.test(input)
            || asJava(value.references().toSeq()).stream()
                .allMatch(column -> hasColumnFrom(input, column, isSource)));
  }

  private static boolean hasColumnFrom(
      LogicalPlan plan, Attribute column, Predicate<LogicalPlan> isSource) {
    if (plan instanceof Project select) {
      return asJava(select.projectList()).stream()
          .filter(it -> it.exprId().equals(column.exprId()))
          .anyMatch(it -> isComputedFrom((Expression) it, select.child(), isSource));
    }
    return (plan instanceof SubqueryAlias || plan instanceof View || plan instanceof Filter)
        && isComputedFrom(column, plan.children().head(), isSource);
  }

  /**
   * Returns whether the user has sorted or repartitioned rows after their last join or grouping.
   */
  private static boolean isArranged(LogicalPlan plan, LogicalPlan statement) {
    if (plan instanceof Sort
        || plan instanceof RepartitionOperation
        || plan instanceof RebalancePartitions) {
      return true;
    } else if (plan instanceof WithCTE with) {
      return isArranged(with.plan(), statement);
    } else if (plan instanceof CTERelationRef reference) {
      return !reference.recursive()
          && statement.exists(
              it ->
                  it instanceof CTERelationDef definition
                      && definition.id() == reference.cteId()
                      && isArranged(definition.child(), statement));
    }
    return !(plan instanceof Join || plan instanceof Aggregate)
        && plan.children().exists(child -> isArranged(child, statement));
  }
}
