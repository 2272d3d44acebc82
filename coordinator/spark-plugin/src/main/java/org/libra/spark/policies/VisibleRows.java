package org.libra.spark.policies;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.function.BiFunction;
import java.util.stream.IntStream;
import org.apache.spark.sql.catalyst.analysis.MultiInstanceRelation;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.Coalesce;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Policy;
import org.libra.spark.nodes.HiddenColumn;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Builds {@code Project(masks, Filter(relation))}: what policies let through of a table.
 *
 * <p>The relation gets new column ids, and the Project takes over the old ones. So nothing above it
 * changes, and nothing above it can name a clear value.
 */
public final class VisibleRows {
  private VisibleRows() {}

  /** Returns whether a node is of a kind that reads a table. */
  static boolean isRelation(LogicalPlan node) {
    return node instanceof LogicalRelation
        || node instanceof HiveTableRelation
        || node instanceof DataSourceV2Relation;
  }

  /** Throws a descriptive error unless a new policy works on its table. */
  public static void checkNewPolicy(Policy policy, SparkSession session) {
    LogicalPlan table = session.table(policy.table().fullName()).queryExecution().analyzed();
    LogicalPlan relation =
        table.find(it -> it instanceof View || isRelation(it)).getOrElse(() -> table);
    if (!isRelation(relation)) {
      throw invalid(
          policy,
          policy.table()
              + " is not a table. For a view, put the policy on its underlying"
              + " tables");
    }
    under(List.of(policy), relation, (it, error) -> invalid(policy, Errors.firstLine(error)));
  }

  private static RuntimeException invalid(Policy policy, String reason) {
    return Errors.raise(
        "LIBRA_INVALID_POLICY",
        "42000",
        "The policy " + policy.name() + " is not valid: " + reason);
  }

  /** Returns what the policies let through of a relation, under the relation's column ids. */
  static LogicalPlan under(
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
