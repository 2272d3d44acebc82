package org.libra.spark.common;

import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Function;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ReturnAnswer;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import scala.collection.immutable.Seq;
import scala.runtime.BoxedUnit;

/**
 * The points of Spark's planning at which the plug-in adds code. Each session creates its own
 * rules. The rules of one point run in the order in which they were added.
 */
public record Hooks(SparkSessionExtensions extensions) {
  public void wrapParser(BiFunction<ParserInterface, SparkSession, ParserInterface> wrapper) {
    extensions.injectParser((session, parser) -> wrapper.apply(parser, (SparkSession) session));
  }

  public void beforeAnalysis(Function<SparkSession, PlanRule> rule) {
    extensions.injectHintResolutionRule(session -> rule.apply((SparkSession) session).forSpark());
  }

  public void afterAnalysis(Function<SparkSession, PlanRule> rule) {
    extensions.injectPostHocResolutionRule(
        session -> rule.apply((SparkSession) session).forSpark());
  }

  /** Shows the observer each plan that has passed Spark's analysis. */
  public void checkAnalysis(BiConsumer<LogicalPlan, SparkSession> observer) {
    extensions.injectCheckRule(
        session ->
            plan -> {
              observer.accept(plan, (SparkSession) session);
              return BoxedUnit.UNIT;
            });
  }

  /**
   * Adds a normalization rule. Spark looks the resulting plan up in its cache, and optimizes it.
   */
  public void beforeExecution(Function<SparkSession, PlanRule> rule) {
    extensions.injectPlanNormalizationRule(
        session -> rule.apply((SparkSession) session).forSpark());
  }

  /** Shows the observer each whole plan that Spark's physical planner gets. */
  public void afterOptimization(BiConsumer<LogicalPlan, SparkSession> observer) {
    extensions.injectPlannerStrategy(
        session ->
            new SparkStrategy() {
              @Override
              public Seq<SparkPlan> apply(LogicalPlan plan) {
                if (plan instanceof ReturnAnswer) {
                  observer.accept(plan, (SparkSession) session);
                }
                return Plans.seq(List.of());
              }
            });
  }
}
