package org.libra.spark.calls.probes;

import java.util.Set;
import org.apache.spark.connect.proto.Catalog;
import org.apache.spark.sql.catalyst.analysis.ExpressionWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.PlanWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.UnresolvedFunction;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.libra.spark.common.Plans;

/**
 * The statements that read only a catalog, or change only the settings, the current schema and the
 * temporary views of their session. A probe recognizes them by their form, and does not analyze
 * them.
 */
final class MetadataStatements {
  /** The nodes that the parser makes. Some of the names differ between versions of Spark. */
  private static final Set<String> COMMANDS =
      names(
          """
          DescribeColumn DescribeFunction DescribeNamespace DescribeRelation
          DescribeRelationJsonCommand DescribeTablePartition NoopCommand ResetCommand
          SetCatalogAndNamespace SetCatalogCommand SetCommand SetNamespaceCommand
          ShowCatalogsCommand ShowColumns ShowCreateTable ShowCurrentNamespaceCommand ShowFunctions
          ShowNamespaces ShowNamespacesCommand ShowPartitions ShowTablePartition ShowTableProperties
          ShowTables ShowTablesExtended ShowTablesJsonCommand ShowViews
          """);

  private static final Set<String> CATALOG_CALLS =
      names(
          """
          CURRENT_CATALOG CURRENT_DATABASE DATABASE_EXISTS DROP_TEMP_VIEW FUNCTION_EXISTS
          GET_CREATE_TABLE_STRING
          GET_DATABASE GET_FUNCTION GET_TABLE GET_TABLE_PROPERTIES IS_CACHED LIST_CATALOGS
          LIST_COLUMNS LIST_DATABASES LIST_FUNCTIONS LIST_PARTITIONS LIST_TABLES LIST_VIEWS
          SET_CURRENT_CATALOG SET_CURRENT_DATABASE TABLE_EXISTS
          """);

  private MetadataStatements() {}

  private static Set<String> names(String text) {
    return Set.of(text.strip().split("\\s+"));
  }

  static boolean includes(Catalog call) {
    return CATALOG_CALLS.contains(call.getCatTypeCase().name());
  }

  /**
   * Returns whether a parsed plan is a metadata statement. One that computes a name or a value is
   * not, because that could take any time.
   */
  static boolean includes(LogicalPlan parsed) {
    return COMMANDS.contains(parsed.nodeName())
        && !parsed.exists(
            node ->
                node instanceof PlanWithUnresolvedIdentifier
                    || Plans.hasExpression(node, MetadataStatements::isComputed));
  }

  private static boolean isComputed(Expression expression) {
    return expression instanceof UnresolvedFunction
        || expression instanceof SubqueryExpression
        || expression instanceof ExpressionWithUnresolvedIdentifier;
  }
}
