package org.libra.spark.smallqueries;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.OneRowRelation;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.Union;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the rows of a query without input, such as {@code SELECT 1} or {@code SELECT version()}.
 * The optimizer has computed them, but Spark would still run a job to return them.
 */
final class Constants {
  private Constants() {}

  /** Returns an optimized query as local data if it has only constants, and otherwise unchanged. */
  static LogicalPlan asLocalData(LogicalPlan query) {
    List<InternalRow> rows = new ArrayList<>();
    return addRows(query, rows)
        ? CaseClass.create(
            LocalRelation.class, Map.of("output", query.output(), "data", Plans.seq(rows)))
        : query;
  }

  private static boolean addRows(LogicalPlan node, List<InternalRow> rows) {
    if (node instanceof Union) {
      return node.children().forall(it -> addRows(it, rows));
    }
    if (!(node instanceof Project project && project.child() instanceof OneRowRelation)) {
      return false;
    }
    List<Object> values = new ArrayList<>();
    for (NamedExpression column : CollectionConverters.asJava(project.projectList())) {
      if (!(column instanceof Alias alias && alias.child() instanceof Literal constant)) {
        return false;
      }
      values.add(constant.value());
    }
    return rows.add(new GenericInternalRow(values.toArray()));
  }
}
