package org.libra.spark.compat;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.function.UnaryOperator;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.Analyzer;
import org.apache.spark.sql.catalyst.analysis.ViewResolution;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import scala.Function1;
import scala.Product;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.runtime.BoxedUnit;

/** Reads and builds the plan nodes of metric views by reflection, because Spark 4.1 has none. */
public final class MetricViewNodes {
  /** The node that a read of a metric view begins as. */
  static final String PLACEHOLDER = "MetricViewPlaceholder";

  /** The node that replaces it, when the measures have moved into the reader's aggregation. */
  static final String RESOLVED = "ResolvedMetricView";

  static final String MEASURE = "MeasureInputColumn";

  /** The class that parses the definition of a metric view. */
  static final String PLANNER = "MetricViewPlanner$";

  /** A dimension or a measure. */
  public record Column(Product node) {
    public String name() {
      return Reflection.callGetterChain(node, "name");
    }

    public Expression expression() {
      return Reflection.callGetterChain(node, "expr");
    }

    public boolean isMeasure() {
      return node.productPrefix().equals(MEASURE);
    }

    public Column withExpression(Expression expression) {
      return new Column(CaseClass.copy(node, "expr", expression));
    }
  }

  private MetricViewNodes() {}

  /** Returns whether the node is the placeholder of a read, and not that of a CREATE. */
  public static boolean isPlaceholder(LogicalPlan node) {
    return node.productPrefix().equals(PLACEHOLDER)
        && !Reflection.<Boolean>callGetterChain(node, "isCreate");
  }

  public static boolean isResolved(LogicalPlan node) {
    return node.productPrefix().equals(RESOLVED);
  }

  /** Returns the name of the view of a placeholder or of a resolved node. */
  public static TableIdentifier name(LogicalPlan node) {
    return isResolved(node)
        ? Reflection.callGetterChain(node, "identifier")
        : record(node).identifier();
  }

  public static CatalogTable record(LogicalPlan placeholder) {
    return Reflection.callGetterChain(placeholder, "metadata");
  }

  public static List<Column> columns(LogicalPlan placeholder) {
    Seq<Product> columns = Reflection.callGetterChain(placeholder, "inputColumns");
    return CollectionConverters.asJava(columns).stream().map(Column::new).toList();
  }

  /** Returns a placeholder with the same output, but with another definition. */
  public static LogicalPlan with(LogicalPlan placeholder, List<Column> columns, LogicalPlan child) {
    Seq<Product> nodes =
        CollectionConverters.asScala(columns.stream().map(Column::node).toList()).toList();
    return CaseClass.copy(CaseClass.copy(placeholder, "inputColumns", nodes), "child", child);
  }

  /** Builds a view's resolved query from its unresolved one. */
  public interface Body {
    /** {@code resolver} resolves a plan with the view's own settings and schema. */
    LogicalPlan build(LogicalPlan unresolved, UnaryOperator<LogicalPlan> resolver);
  }

  /** Resolves a view as Spark resolves an ordinary one. Throws Spark's errors of analysis. */
  public static View resolve(View view, Analyzer analyzer, Body body) {
    Method execute = method(Analyzer.class, "executeSameContext");
    Function1<LogicalPlan, LogicalPlan> resolveChild =
        child ->
            body.build(child, plan -> (LogicalPlan) Reflection.invoke(execute, analyzer, plan));
    Function1<LogicalPlan, BoxedUnit> check =
        plan -> {
          analyzer.checkAnalysis(plan);
          return BoxedUnit.UNIT;
        };
    Method resolve = method(ViewResolution.class, "resolve");
    return (View)
        Reflection.invoke(
            resolve, null, view, CaseInsensitiveStringMap.empty(), resolveChild, check);
  }

  /** Finds a method. Scala adds a prefix to the name of a private one that inner classes use. */
  private static Method method(Class<?> type, String name) {
    Method method =
        Arrays.stream(type.getDeclaredMethods())
            .filter(it -> it.getName().equals(name) || it.getName().endsWith("$$" + name))
            .findFirst()
            .orElseThrow(() -> new IllegalStateException("this version of Spark has no " + name));
    method.trySetAccessible();
    return method;
  }
}
