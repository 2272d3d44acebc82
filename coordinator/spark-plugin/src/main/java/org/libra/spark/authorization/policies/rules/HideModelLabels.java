package org.libra.spark.authorization.policies.rules;

import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.AttributeReference;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.AnalysisHelper;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.Metadata;
import org.apache.spark.sql.types.MetadataBuilder;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Removes what Spark's ML has stored in the metadata of a table's columns, for a user whom a policy
 * binds. A {@code StringIndexer} lists all values of its input there, also those of hidden rows.
 * Clients get the schema of the analyzed plan, so {@link ApplyPolicies} would be too late.
 */
public record HideModelLabels(SparkSession session) implements PlanRule {
  private static final String KEY = "ml_attr";

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Grants grants = Grants.current();
    if (!grants.hasPolicies() || !grants.restricts(Caller.current()) || !plan.resolved()) {
      return plan;
    }
    List<LogicalPlan> tables =
        Plans.allNodes(plan).stream()
            .filter(VisibleRows::isRelation)
            .filter(table -> table.output().exists(it -> it.metadata().contains(KEY)))
            .toList();
    if (tables.isEmpty()) {
      return plan;
    }
    RequiredPrivileges needs = new RequiredPrivileges(session, grants);
    needs.add(plan, Caller.current());
    Set<Metadata> hidden =
        tables.stream()
            .filter(table -> !needs.uses().restrictionsOn(table).isEmpty())
            .flatMap(table -> CollectionConverters.asJava(table.output()).stream())
            .map(Attribute::metadata)
            .filter(it -> it.contains(KEY))
            .map(it -> it.getMetadata(KEY))
            .collect(Collectors.toSet());
    // Aliases and views have copies of the metadata, under other column ids.
    return hidden.isEmpty()
        ? plan
        : AnalysisHelper.allowInvokingTransformsInAnalyzer(
            () ->
                plan.transformUpWithSubqueries(
                    new PlanRewrite<LogicalPlan>(
                        node ->
                            node.transformExpressionsUp(
                                new PlanRewrite<Expression>(it -> without(hidden, it))))));
  }

  private static Expression without(Set<Metadata> hidden, Expression part) {
    if (part instanceof AttributeReference column && has(column.metadata(), hidden)) {
      return column.withMetadata(withoutLabels(column.metadata()));
    }
    if (part instanceof Alias alias && alias.explicitMetadata().exists(it -> has(it, hidden))) {
      return new Alias(
          alias.child(),
          alias.name(),
          alias.exprId(),
          alias.qualifier(),
          Option.apply(withoutLabels(alias.metadata())),
          alias.nonInheritableMetadataKeys());
    }
    return part;
  }

  private static boolean has(Metadata metadata, Set<Metadata> hidden) {
    return metadata.contains(KEY) && hidden.contains(metadata.getMetadata(KEY));
  }

  private static Metadata withoutLabels(Metadata metadata) {
    return new MetadataBuilder().withMetadata(metadata).remove(KEY).build();
  }
}
