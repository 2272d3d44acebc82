package org.libra.spark.authorization.policies.rules;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.spark.sql.catalyst.analysis.MultiInstanceRelation;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.Coalesce;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.policies.Restriction;
import org.libra.spark.cache.tables.InlineCurrentUser;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.grants.policies.HiddenColumn;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Builds {@code Project(masks, Filter(relation))}: what policies let through of a table.
 *
 * <p>The relation gets new column ids, and the Project takes over the old ones. So nothing above it
 * changes, and nothing above it can name a clear value.
 */
final class VisibleRows {
  private final LogicalPlan relation;
  private final LogicalPlan scan;
  private final Seq<Attribute> clear;
  private final List<Expression> values;
  private final List<Expression> expressions = new ArrayList<>();

  /** The user for whom each column was last masked, by position. */
  private final Map<Integer, Caller> maskedFor = new HashMap<>();

  private LogicalPlan rows;

  /** Begins with all rows and values of a relation. */
  VisibleRows(LogicalPlan relation) {
    this.relation = relation;
    LogicalPlan stored = TextInSpark.of(((MultiInstanceRelation) relation).newInstance());
    scan = stored.collectLeaves().head();
    rows = withPadding(stored, relation);
    clear = rows.output();
    values = new ArrayList<>(CollectionConverters.asJava(clear));
  }

  /** Returns whether a node is of a kind that reads a table. */
  static boolean isRelation(LogicalPlan node) {
    return node instanceof LogicalRelation
        || node instanceof HiveTableRelation
        || node instanceof DataSourceV2Relation;
  }

  /**
   * Applies a policy, and returns what its names refer to.
   *
   * @throws IllegalArgumentException if it does not fit the table. Spark's errors pass unchanged
   */
  PolicyNames add(Restriction restriction) {
    Policy policy = restriction.policy();
    PolicyNames names = new PolicyNames(policy, relation);
    if (policy.kind() == Policy.Kind.UNSUPPORTED) {
      throw new IllegalArgumentException(policy.expression());
    }
    if (policy.kind() == Policy.Kind.ROW_FILTER) {
      rows = new Filter(resolve(restriction, null, names), rows);
    }
    policy.columns().forEach(column -> replaceColumn(restriction, column, names));
    if (values.stream().allMatch(HiddenColumn.class::isInstance)) {
      throw new IllegalArgumentException("all columns are hidden");
    }
    return names;
  }

  private Expression resolve(Restriction restriction, DataType type, PolicyNames names) {
    Expression expression = PolicyExpressions.resolve(restriction.policy(), clear, type, names);
    expressions.add(expression);
    // Evaluate current_user() for a view's owner now. For the reader, InlineCurrentUser does it
    // later.
    return restriction.user().equals(Caller.current())
        ? expression
        : InlineCurrentUser.asSeenBy(restriction.user(), expression);
  }

  /** Returns all parts of the filters and masks. */
  List<Expression> expressionParts() {
    return expressions.stream().flatMap(it -> Plans.allParts(it).stream()).toList();
  }

  /** Returns the node of the plan that reads the clear table. */
  LogicalPlan scan() {
    return scan;
  }

  /** Returns whether the plan reads rows that the user must not see, in this table or another. */
  boolean readsHiddenRows() {
    return rows instanceof Filter
        || expressionParts().stream().anyMatch(SubqueryExpression.class::isInstance);
  }

  /** Returns what the policies let through, under the relation's column ids. */
  LogicalPlan plan() {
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
  private static LogicalPlan withPadding(LogicalPlan rows, LogicalPlan relation) {
    StructType declared =
        relation instanceof LogicalRelation it
            ? it.catalogTable().get().schema()
            : relation instanceof HiveTableRelation it
                ? it.tableMeta().schema()
                : CatalogV2Util.v2ColumnsToStructType(
                    ((DataSourceV2Relation) relation).table().columns());
    StructType marked = CharVarcharUtils.replaceCharVarcharWithStringInSchema(declared);
    List<NamedExpression> columns = new ArrayList<>();
    for (Attribute column : CollectionConverters.asJava(rows.output())) {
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
        ? new Project(Plans.seq(columns), rows)
        : rows;
  }

  private void replaceColumn(Restriction restriction, String name, PolicyNames names) {
    Policy policy = restriction.policy();
    int[] positions =
        IntStream.range(0, clear.size())
            .filter(i -> clear.apply(i).name().toLowerCase(Locale.ROOT).equals(name))
            .toArray();
    if (positions.length == 0) {
      // `libra admin apply` matches this message to find the line with the mistake.
      throw new IllegalArgumentException("the table has no column " + name);
    }
    for (int i : positions) {
      Attribute column = clear.apply(i);
      if (policy.kind() == Policy.Kind.HIDE_COLUMNS) {
        String refusal =
            "%s may not read the column %s of %s. The policy %s hides it; name the other columns instead of *."
                .formatted(Caller.current().name(), name, policy.table(), policy.name());
        values.set(i, new HiddenColumn(refusal, column.dataType()));
      } else {
        Expression mask = withDefault(resolve(restriction, column.dataType(), names), column);
        addMask(i, mask, restriction);
      }
    }
  }

  private void addMask(int position, Expression mask, Restriction restriction) {
    Expression present = values.get(position);
    if (present instanceof HiddenColumn) {
      return;
    }
    String column = clear.apply(position).name();
    Caller other = maskedFor.put(position, restriction.user());
    if (other == null) {
      values.set(position, mask);
    } else if (other.equals(restriction.user())) {
      throw new IllegalArgumentException("the column " + column + " has two masks");
    } else if (!InlineCurrentUser.asSeenBy(other, present).semanticEquals(mask)) {
      // Hide the column: the two users have different masks, and each may show what the other
      // hides.
      String refusal =
          "%s may not read the column %s of %s through a view of %s, because it has different masks for %s and for that owner. Name the other columns, or ask for SELECT on the table."
              .formatted(
                  Caller.current().name(),
                  column,
                  restriction.policy().table(),
                  restriction.user().name(),
                  other.name());
      values.set(position, new HiddenColumn(refusal, mask.dataType()));
    }
  }

  private static Expression withDefault(Expression mask, Attribute column) {
    // The query was analyzed for a column that is never NULL, and its client has that schema.
    return column.nullable()
        ? mask
        : new Coalesce(Plans.seq(List.of(mask, PrivateMembers.defaultLiteral(column.dataType()))));
  }
}
