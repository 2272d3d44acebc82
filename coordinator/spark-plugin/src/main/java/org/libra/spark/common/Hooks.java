package org.libra.spark.common;

import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Function;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ReturnAnswer;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.libra.spark.compat.PrivateMembers;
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

  /**
   * Shows the observer each physical plan after the last rule of any extension, before it runs.
   *
   * <p>A subquery is a plan of its own. With adaptive execution, the observer first sees a leaf
   * {@code AdaptiveSparkPlanExec}, and then each stage just before that stage runs.
   */
  public void checkExecutedPlan(BiConsumer<SparkPlan, SparkSession> observer) {
    // Spark applies these rules in reverse order, so the first one has the last word.
    PrivateMembers.columnarRules(extensions)
        .prepend(
            session ->
                new ColumnarRule() {
                  @Override
                  public Rule<SparkPlan> postColumnarTransitions() {
                    return observing(observer, (SparkSession) session);
                  }
                });
  }

  /** Shows the observer each whole plan that adaptive execution makes, also between two stages. */
  public void checkAdaptivePlan(BiConsumer<SparkPlan, SparkSession> observer) {
    extensions.injectQueryStagePrepRule(session -> observing(observer, (SparkSession) session));
  }

  private static Rule<SparkPlan> observing(
      BiConsumer<SparkPlan, SparkSession> observer, SparkSession session) {
    return new Rule<>() {
      @Override
      public SparkPlan apply(SparkPlan plan) {
        observer.accept(plan, session);
        return plan;
      }
    };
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
