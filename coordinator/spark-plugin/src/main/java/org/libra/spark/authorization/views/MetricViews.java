package org.libra.spark.authorization.views;

import static org.libra.spark.common.Plans.seq;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.UnaryOperator;
import org.apache.spark.sql.catalyst.analysis.UnresolvedAttribute;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.AttributeReference;
import org.apache.spark.sql.catalyst.expressions.ExprId;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.OuterReference;
import org.apache.spark.sql.catalyst.expressions.aggregate.AggregateExpression;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.Aggregate;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.catalyst.trees.CurrentOrigin;
import org.apache.spark.sql.catalyst.trees.TreeNodeTag;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.Metadata;
import org.apache.spark.sql.types.MetadataBuilder;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.ViewScope;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.MetricViewNodes;
import org.libra.spark.compat.MetricViewNodes.Column;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Gives a metric view the meaning of an ordinary view while privileges are checked.
 *
 * <p>Spark resolves the definition of a metric view in the reader's session, with the reader's
 * schema, temporary views and functions. That text cannot have its owner's privileges. So this rule
 * resolves it as Spark resolves an ordinary view, and puts it into a {@link View} node.
 *
 * <p>The measures cannot stay in that node, because Spark moves them into the reader's aggregation.
 * So the node also returns the columns of the source. They are marked, and {@link
 * #readsHiddenColumn} finds each use of them outside of a measure.
 */
public record MetricViews(SparkSession session) implements PlanRule {
  private static final TreeNodeTag<Boolean> IS_RESOLVED = new TreeNodeTag<>("libra.metricView");
  private static final TreeNodeTag<Boolean> IS_MEASURE = new TreeNodeTag<>("libra.measure");
  private static final TreeNodeTag<List<Expression>> MEASURES = new TreeNodeTag<>("libra.measures");
  private static final String HIDDEN_KEY = "libra.hiddenByMetricView";
  private static final Metadata HIDDEN = new MetadataBuilder().putBoolean(HIDDEN_KEY, true).build();

  /** Is set while this rule parses a definition. */
  private static final ThreadLocal<Boolean> IS_PARSING = ThreadLocal.withInitial(() -> false);

  /**
   * Wraps the parser of a session, so that it holds back the SQL source of a metric view.
   *
   * <p>This rule runs after Spark's own in each round of the analysis. Spark could resolve a source
   * without tables in the first round. So the source is an unresolved name until this rule parses
   * it again.
   */
  public static ParserInterface wrapParser(ParserInterface parser) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, original) -> {
          boolean isSource =
              method.getName().equals("parsePlan")
                  && CurrentOrigin.get().objectType().contains("METRIC VIEW")
                  && !IS_PARSING.get()
                  && arePrivilegesChecked()
                  && CallStack.isInMetricViewPlanner();
          return isSource
              ? new UnresolvedRelation(
                  seq(List.of("source of a metric view")), CaseInsensitiveStringMap.empty(), false)
              : original.run();
        });
  }

  private static boolean arePrivilegesChecked() {
    return Grants.current().requiresPrivilegeCheck(Caller.current());
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!arePrivilegesChecked() || !plan.exists(MetricViews::isUnresolved)) {
      return plan;
    }
    return plan.resolveOperatorsDown(
        new PlanRewrite<LogicalPlan>(node -> isUnresolved(node) ? resolve(node) : node));
  }

  private static boolean isUnresolved(LogicalPlan node) {
    return MetricViewNodes.isPlaceholder(node) && node.getTagValue(IS_RESOLVED).isEmpty();
  }

  private LogicalPlan resolve(LogicalPlan placeholder) {
    CatalogTable record = MetricViewNodes.record(placeholder);
    // Spark may have resolved parts of the placeholder in the reader's session, so begin again.
    LogicalPlan parsed = parse(record);
    List<Column> columns = MetricViewNodes.columns(parsed);
    View view =
        MetricViewNodes.resolve(
            CaseClass.create(
                View.class,
                Map.of("desc", record, "isTempView", false, "child", parsed.children().head())),
            session.sessionState().analyzer(),
            (source, resolver) -> {
              ViewScope.enter(record);
              return aggregate(source, columns, resolver);
            });
    // If a measure needs a step after the aggregation, leave the view to Spark. It then has no View
    // node, and the privilege check refuses it.
    LogicalPlan resolved =
        view.child() instanceof Aggregate aggregate
            ? withMeasuresOutside(placeholder, columns, view, aggregate)
            : MetricViewNodes.with(placeholder, columns, parsed.children().head());
    resolved.copyTagsFrom(placeholder);
    resolved.setTagValue(IS_RESOLVED, true);
    return resolved;
  }

  private LogicalPlan parse(CatalogTable record) {
    IS_PARSING.set(true);
    try {
      return session.sessionState().catalog().getRelation(record, CaseInsensitiveStringMap.empty());
    } catch (Exception error) {
      throw Errors.throwUnchecked(error);
    } finally {
      IS_PARSING.remove();
    }
  }

  /** Resolves all measures over the source and the dimensions, as one aggregation. */
  private static LogicalPlan aggregate(
      LogicalPlan unresolved, List<Column> columns, UnaryOperator<LogicalPlan> resolver) {
    LogicalPlan source = resolver.apply(unresolved);
    if (!source.resolved()) {
      return source;
    }
    List<NamedExpression> inputs = new ArrayList<>(CollectionConverters.asJava(source.output()));
    List<NamedExpression> dimensions = new ArrayList<>();
    List<NamedExpression> measures = new ArrayList<>();
    for (Column column : columns) {
      (column.isMeasure() ? measures : dimensions)
          .add(alias(column.expression(), column.name(), Metadata.empty()));
    }
    // As in Spark, a dimension hides the source's column of the same name.
    inputs.removeIf(it -> dimensions.stream().anyMatch(d -> d.name().equalsIgnoreCase(it.name())));
    inputs.addAll(dimensions);
    return resolver.apply(
        new Aggregate(
            seq(List.of()), seq(measures), new Project(seq(inputs), source), Option.empty()));
  }

  /** Returns a placeholder whose child is the view, and whose columns refer to the view's. */
  private static LogicalPlan withMeasuresOutside(
      LogicalPlan placeholder, List<Column> columns, View view, Aggregate aggregate) {
    Set<String> dimensions = new HashSet<>();
    columns.stream().filter(it -> !it.isMeasure()).forEach(it -> dimensions.add(key(it.name())));
    Set<String> taken = new HashSet<>();
    Map<ExprId, String> names = new HashMap<>();
    List<NamedExpression> output = new ArrayList<>();
    for (Attribute input : CollectionConverters.asJava(aggregate.child().output())) {
      String name = input.name();
      while (!taken.add(key(name))) {
        name += "_";
      }
      names.put(input.exprId(), name);
      output.add(dimensions.remove(key(name)) ? input : alias(input, name, HIDDEN));
    }
    var measures = aggregate.aggregateExpressions().iterator();
    List<Column> resolved = new ArrayList<>();
    for (Column column : columns) {
      resolved.add(
          column.withExpression(
              column.isMeasure()
                  ? byName(((Alias) measures.next()).child(), names)
                  : UnresolvedAttribute.quoted(column.name())));
    }
    View body = CaseClass.copy(view, "child", new Project(seq(output), aggregate.child()));
    body.setTagValue(
        MEASURES, resolved.stream().filter(Column::isMeasure).map(Column::expression).toList());
    return MetricViewNodes.with(placeholder, resolved, body);
  }

  /** Marks a measure. It refers to its inputs by name, because Spark gives them new ids. */
  private static Expression byName(Expression measure, Map<ExprId, String> names) {
    return measure.transformUp(
        new PlanRewrite<Expression>(
            node -> {
              if (node instanceof AggregateExpression) {
                node.setTagValue(IS_MEASURE, true);
              }
              return node instanceof AttributeReference input && names.containsKey(input.exprId())
                  ? UnresolvedAttribute.quoted(names.get(input.exprId()))
                  : node;
            }));
  }

  /**
   * Returns the body of a metric view's node: the {@link View} that this rule has made, or else
   * what Spark has resolved.
   */
  public static LogicalPlan body(LogicalPlan node) {
    LogicalPlan child = node.children().head();
    // Spark's projection of the dimensions and of the source's columns.
    LogicalPlan below =
        MetricViewNodes.isResolved(node) && child instanceof Project it ? it.child() : child;
    return isBody(below) ? below : child;
  }

  /** Returns whether this rule has made the node. */
  public static boolean isBody(LogicalPlan node) {
    return node instanceof View && node.getTagValue(MEASURES).isDefined();
  }

  /** Returns the measures, which need the owner's privileges too. An ordinary view has none. */
  public static List<Expression> measuresOf(View view) {
    return view.getTagValue(MEASURES).getOrElse(List::of);
  }

  /** Returns whether an expression of the reader uses a column that only measures may use. */
  public static boolean readsHiddenColumn(Expression expression) {
    if (expression instanceof AttributeReference column) {
      return column.metadata().contains(HIDDEN_KEY);
    }
    if (expression instanceof OuterReference outer) {
      return readsHiddenColumn((Expression) outer.e());
    }
    boolean isMeasure =
        expression instanceof AggregateExpression && expression.getTagValue(IS_MEASURE).isDefined();
    return !isMeasure && expression.children().exists(MetricViews::readsHiddenColumn);
  }

  private static Alias alias(Expression child, String name, Metadata metadata) {
    return new Alias(
        child,
        name,
        NamedExpression.newExprId(),
        seq(List.of()),
        Option.apply(metadata),
        seq(List.of()));
  }

  private static String key(String name) {
    return name.toLowerCase(Locale.ROOT);
  }
}
