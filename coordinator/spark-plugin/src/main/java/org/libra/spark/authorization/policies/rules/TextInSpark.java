package org.libra.spark.authorization.policies.rules;

import java.util.ArrayList;
import java.util.List;
import org.apache.spark.sql.catalyst.analysis.MultiInstanceRelation;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.jdbc.JDBCRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTable;
import org.apache.spark.sql.types.StringType;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.policies.NullOnError;
import scala.Option;

/**
 * Keeps Spark from sending comparisons of text to a database, which may ignore case, accents or
 * trailing blanks. There, the filter {@code region = 'eu'} could show the rows of {@code EU}.
 *
 * <p>That covers the reader's conditions too. Spark would take their constants for the values of
 * the columns, and simplify the policy with them.
 */
final class TextInSpark {
  private TextInSpark() {}

  static boolean isJdbc(LogicalPlan node) {
    return (node instanceof LogicalRelation old && old.relation() instanceof JDBCRelation)
        || (node instanceof DataSourceV2Relation it && it.table() instanceof JDBCTable);
  }

  /** Returns the rows of a JDBC table under the same column ids. Other nodes stay as they are. */
  static LogicalPlan of(LogicalPlan node) {
    if (!isJdbc(node)) {
      return node;
    }
    LogicalPlan scan = ((MultiInstanceRelation) node).newInstance();
    List<NamedExpression> columns = new ArrayList<>();
    for (int i = 0; i < node.output().size(); i++) {
      Attribute column = node.output().apply(i);
      Attribute stored = scan.output().apply(i);
      columns.add(
          new Alias(
              // Spark cannot translate this expression into SQL.
              column.dataType() instanceof StringType ? new NullOnError(stored) : stored,
              column.name(),
              column.exprId(),
              column.qualifier(),
              Option.apply(column.metadata()),
              Plans.seq(List.of())));
    }
    return new Project(Plans.seq(columns), scan);
  }
}
