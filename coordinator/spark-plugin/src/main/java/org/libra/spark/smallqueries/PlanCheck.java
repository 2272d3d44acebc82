package org.libra.spark.smallqueries;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.AttributeReference;
import org.apache.spark.sql.catalyst.expressions.ExprId;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.In;
import org.apache.spark.sql.catalyst.expressions.InSet;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.ScalarSubquery;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.QueryExecution$;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.datasources.v2.BatchScanExec;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.system.SystemRelation;
import org.libra.spark.smallqueries.expressions.BoundedExpressions;
import org.libra.spark.smallqueries.expressions.DriverCost;
import org.libra.spark.smallqueries.expressions.NotSmall;
import org.libra.spark.smallqueries.expressions.ValueSizes;
import org.libra.spark.smallqueries.plan.Operators;
import org.libra.spark.smallqueries.plan.SmallPlanner;
import scala.jdk.javaapi.CollectionConverters;

/** Checks that the physical plan of one query is small. It lists files, but runs nothing. */
final class PlanCheck {
  static final int MAX_OPERATORS = 1_000;

  private static final int MAX_LITERAL_BYTES = 1 << 20;

  /** Each scalar subquery is a job of its own. */
  private static final int MAX_SUBQUERIES = 32;

  /** A query may read its input this many times, as with a CTE that it uses repeatedly. */
  private static final int MAX_PASSES = 8;

  private final SparkSession session;
  private final long maxBytes;
  private final Map<ExprId, SparkPlan> subqueries = new HashMap<>();
  private final Set<Object> inputs = new HashSet<>();
  private int operators;
  private int expressions;
  private long literalBytes;
  private double inputCost;
  private double costOfAllPasses;
  private long shape;

  /** Checks a plan that is not yet prepared. Throws {@link NotSmall}. */
  PlanCheck(SparkPlan plan, SparkSession session) {
    this.session = session;
    maxBytes = Settings.maxBytes(session);
    checkQuery(plan);
  }

  /** Returns the physical plan of each scalar subquery. */
  Map<ExprId, SparkPlan> subqueries() {
    return subqueries;
  }

  /** Returns the size of the input, which counts again each time that the plan reads it. */
  double costOfAllPasses() {
    return costOfAllPasses;
  }

  /** Returns a hash of the plan without its literals, and of the magnitude of its input. */
  long shape() {
    return 31 * shape + Math.getExponent(costOfAllPasses);
  }

  /** Does the cheap checks first. A query with a large input thus plans no subquery here. */
  private void checkQuery(SparkPlan plan) {
    List<SparkPlan> leaves = new ArrayList<>();
    List<ScalarSubquery> found = new ArrayList<>();
    checkOperator(plan, leaves, found);
    CollectionConverters.asJava(plan.output()).forEach(PlanCheck::checkHidesSplits);
    leaves.forEach(this::checkInput);
    for (ScalarSubquery subquery : found) {
      if (subqueries.size() >= MAX_SUBQUERIES) {
        throw new NotSmall("The query has too many scalar subqueries.");
      } else if (!subqueries.containsKey(subquery.exprId())) {
        SparkPlan planned =
            QueryExecution$.MODULE$.createSparkPlan(
                session.sessionState().planner(), subquery.plan().clone());
        subqueries.put(subquery.exprId(), planned);
        checkQuery(planned);
      }
    }
  }

  private void checkOperator(SparkPlan node, List<SparkPlan> leaves, List<ScalarSubquery> found) {
    if (++operators > MAX_OPERATORS) {
      throw new NotSmall("The query has too many operators.");
    } else if (node.children().isEmpty()) {
      leaves.add(node);
    } else if (!Operators.isAccepted(node)) {
      throw unknown(node);
    }
    addToShape(node.getClass().getName());
    for (Expression expression : CollectionConverters.asJava(node.expressions())) {
      // The other expressions of such a scan describe its partitions, and are not evaluated.
      if (!(node instanceof BatchScanExec scan) || scan.runtimeFilters().contains(expression)) {
        checkExpression(expression, found);
      }
    }
    CollectionConverters.asJava(node.children()).forEach(it -> checkOperator(it, leaves, found));
    if (SmallPlanner.readsRightSideTwice(node)) {
      // Count the right side twice, because each level of a nested NOT IN doubles the plan.
      checkOperator(node.children().last(), leaves, found);
    }
  }

  /** The name of a node can have that of a table, which the user may not know. */
  private static NotSmall unknown(SparkPlan node) {
    String name = node.getClass().getSimpleName().replaceFirst("Exec$", "");
    return new NotSmall("The small path does not take this use of the operator " + name + ".");
  }

  private void checkExpression(Expression expression, List<ScalarSubquery> found) {
    expressions += expression instanceof InSet list ? 1 + list.hset().size() : 1;
    if (expressions > DriverCost.MAX_EXPRESSIONS) {
      throw new NotSmall("The query has too many expressions.");
    } else if (expression instanceof AttributeReference column) {
      checkHidesSplits(column);
      // A generated name can contain a literal or an id.
      addToShape(column.dataType().typeName());
    } else if (expression instanceof Literal literal) {
      literalBytes += ValueSizes.of(literal.value(), literal.dataType());
      if (literalBytes > MAX_LITERAL_BYTES) {
        throw new NotSmall("The constants of the query are too large.");
      }
    } else if (expression instanceof ScalarSubquery subquery) {
      found.add(subquery);
    } else if (!SmallPlanner.isRuntimeFilter(expression)) {
      BoundedExpressions.objection(expression).ifPresent(NotSmall::raise);
      addToShape(
          expression instanceof InSet ? In.class.getName() : expression.getClass().getName());
      CollectionConverters.asJava(expression.children()).forEach(it -> checkExpression(it, found));
    }
  }

  /**
   * Spark reduces the column {@code _metadata} to the fields that a query uses. The columns of the
   * scan would not do: for its deletion vectors, Delta Lake adds all fields and uses none.
   */
  private static void checkHidesSplits(Attribute column) {
    if (column.dataType() instanceof StructType struct
        && struct.exists(field -> field.name().startsWith("file_block_"))) {
      throw new NotSmall("The query shows how its files are split.");
    }
  }

  private void checkInput(SparkPlan leaf) {
    InputSize size = Inputs.measure(leaf).orElseThrow(() -> unknown(leaf));
    String table = tableOf(leaf);
    addToShape(table);
    costOfAllPasses += size.cost();
    if (table.isEmpty() || inputs.add(List.of(table, size))) {
      inputCost += size.cost();
    }
    if (inputCost > maxBytes || costOfAllPasses > (double) MAX_PASSES * maxBytes) {
      throw new NotSmall("The input of the query exceeds " + Settings.MAX_BYTES_KEY + ".");
    }
    if (leaf instanceof FileSourceScanExec scan) {
      addToShape(scan.requiredSchema().catalogString());
    }
  }

  /** Returns a text that identifies the table of a leaf, or "" if it reads none. */
  private static String tableOf(SparkPlan leaf) {
    if (leaf instanceof FileSourceScanExec scan) {
      return scan.tableIdentifier().isDefined()
          ? scan.tableIdentifier().get().toString()
          : scan.relation().location().rootPaths().mkString(",");
    }
    return leaf instanceof BatchScanExec scan
        ? scan.table().name()
        : Objects.toString(SystemRelation.of(leaf), "");
  }

  private void addToShape(String part) {
    shape = 31 * shape + part.hashCode();
  }
}
