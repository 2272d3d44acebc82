package org.libra.spark.smallqueries;

import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import org.apache.spark.sql.catalyst.plans.logical.CTERelationDef;
import org.apache.spark.sql.catalyst.plans.logical.CTERelationRef;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.catalog.system.SystemTable;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.smallqueries.expressions.DriverCost;
import org.libra.spark.smallqueries.expressions.NotSmall;
import scala.jdk.javaapi.CollectionConverters;

/** Checks that Spark can optimize an analyzed plan quickly, and without running user code. */
final class AnalyzedPlanCheck {
  private static final Set<String> OPERATORS =
      Set.of(
          "Aggregate",
          "CTERelationDef",
          "CTERelationRef",
          "Deduplicate",
          "Distinct",
          "Except",
          "Expand",
          "Filter",
          "Generate",
          "GlobalLimit",
          "Intersect",
          "Join",
          "LateralJoin",
          "LocalLimit",
          "LocalRelation",
          "Offset",
          "OneRowRelation",
          "PolicyBarrier",
          "Project",
          "Range",
          "ResolvedHint",
          "ResolvedInlineTable",
          "SQLFunctionNode",
          "Sort",
          "SubqueryAlias",
          "Tail",
          "Union",
          "View",
          "ViewBarrier",
          "Window",
          "WithCTE");

  private final DriverCost cost = new DriverCost(this::check);
  private final Map<Long, Long> operatorsOfCtes = new HashMap<>();
  private long operators;

  /** Checks a plan with its subqueries. Throws {@link NotSmall}. */
  void check(LogicalPlan node) {
    long before = operators;
    // The optimizer copies a CTE for each reference, so each level of nested CTEs can double the
    // plan.
    operators +=
        node instanceof CTERelationRef use ? operatorsOfCtes.getOrDefault(use.cteId(), 1L) : 1;
    if (operators > 2 * PlanCheck.MAX_OPERATORS) {
      throw new NotSmall("The query has too many operators.");
    } else if (!isKnown(node)) {
      throw new NotSmall(
          "The small path does not take this use of the operator " + node.nodeName() + ".");
    }
    CollectionConverters.asJava(node.children()).forEach(this::check);
    cost.add(node);
    if (node instanceof CTERelationDef definition) {
      operatorsOfCtes.put(definition.id(), operators - before);
    }
  }

  private static boolean isKnown(LogicalPlan node) {
    if (node instanceof LogicalRelation table) {
      return table.relation() instanceof HadoopFsRelation && !table.isStreaming();
    } else if (node instanceof DataSourceV2Relation table) {
      return TableFormats.isIcebergObject(table.table()) || SystemTable.isIn(table);
    }
    return OPERATORS.contains(node.getClass().getSimpleName());
  }
}
