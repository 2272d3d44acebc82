package org.libra.spark.common;

import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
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
import scala.Function1;
import scala.collection.immutable.Seq;
import scala.runtime.BoxedUnit;

/**
 * A piece of the plug-in's code at one point of Spark's planning. Each session creates its own
 * rules. The hooks of one point run in the order of their installation, unless noted otherwise.
 */
public record Hook(Point point, String name, Consumer<SparkSessionExtensions> installer) {
  public enum Point {
    PARSER,
    BEFORE_ANALYSIS,
    RESOLUTION,
    AFTER_ANALYSIS,
    CHECK_ANALYSIS,
    BEFORE_EXECUTION,
    OPTIMIZER,
    PLANNER,
    ADAPTIVE_PLAN,
    COLUMNAR,
    EXECUTED_PLAN
  }

  /** A later parser wraps the earlier ones, and so sees the text first. */
  public static Hook parser(
      String name, BiFunction<ParserInterface, SparkSession, ParserInterface> wrapper) {
    return new Hook(
        Point.PARSER,
        name,
        it -> it.injectParser((session, parser) -> wrapper.apply(parser, (SparkSession) session)));
  }

  public static Hook beforeAnalysis(String name, Function<SparkSession, PlanRule> rule) {
    return new Hook(
        Point.BEFORE_ANALYSIS, name, it -> it.injectHintResolutionRule(named(name, rule)));
  }

  public static Hook resolution(String name, Function<SparkSession, PlanRule> rule) {
    return new Hook(Point.RESOLUTION, name, it -> it.injectResolutionRule(named(name, rule)));
  }

  /** Runs before the resolution rules of all extensions. */
  public static Hook firstResolution(String name, Function<SparkSession, PlanRule> rule) {
    return new Hook(
        Point.RESOLUTION,
        name,
        resolution(name, rule).installer.andThen(PrivateMembers::runLastResolutionRuleFirst));
  }

  public static Hook afterAnalysis(String name, Function<SparkSession, PlanRule> rule) {
    return new Hook(
        Point.AFTER_ANALYSIS, name, it -> it.injectPostHocResolutionRule(named(name, rule)));
  }

  /** Shows the observer each plan that has passed Spark's analysis. */
  public static Hook checkAnalysis(String name, BiConsumer<LogicalPlan, SparkSession> observer) {
    return new Hook(
        Point.CHECK_ANALYSIS,
        name,
        it ->
            it.injectCheckRule(
                session ->
                    plan -> {
                      observer.accept(plan, (SparkSession) session);
                      return BoxedUnit.UNIT;
                    }));
  }

  /**
   * Adds a normalization rule. Spark looks the resulting plan up in its cache, and optimizes it.
   */
  public static Hook beforeExecution(String name, Function<SparkSession, PlanRule> rule) {
    return new Hook(
        Point.BEFORE_EXECUTION, name, it -> it.injectPlanNormalizationRule(named(name, rule)));
  }

  public static Hook optimizer(String name, Supplier<Rule<LogicalPlan>> rule) {
    return new Hook(Point.OPTIMIZER, name, it -> it.injectOptimizerRule(session -> rule.get()));
  }

  public static Hook planner(String name, Function<SparkSession, SparkStrategy> strategy) {
    return new Hook(
        Point.PLANNER,
        name,
        it -> it.injectPlannerStrategy(session -> strategy.apply((SparkSession) session)));
  }

  /** Shows the observer each whole plan that Spark's physical planner gets. */
  public static Hook afterOptimization(
      String name, BiConsumer<LogicalPlan, SparkSession> observer) {
    return planner(
        name,
        session ->
            new SparkStrategy() {
              @Override
              public Seq<SparkPlan> apply(LogicalPlan plan) {
                if (plan instanceof ReturnAnswer) {
                  observer.accept(plan, session);
                }
                return Plans.seq(List.of());
              }
            });
  }

  /** Shows the observer each whole plan that adaptive execution makes, also between two stages. */
  public static Hook adaptivePlan(String name, BiConsumer<SparkPlan, SparkSession> observer) {
    return new Hook(
        Point.ADAPTIVE_PLAN,
        name,
        it -> it.injectQueryStagePrepRule(session -> observing(observer, (SparkSession) session)));
  }

  /** Only a ColumnarRule sees every physical plan, adaptive or not. */
  public static Hook columnar(String name, Function<SparkSession, ColumnarRule> rule) {
    return new Hook(
        Point.COLUMNAR,
        name,
        it -> it.injectColumnar(session -> rule.apply((SparkSession) session)));
  }

  /**
   * Shows the observer each physical plan after the last rule of any extension, before it runs.
   *
   * <p>A subquery is a plan of its own. With adaptive execution, the observer first sees a leaf
   * {@code AdaptiveSparkPlanExec}, and then each stage just before that stage runs.
   */
  public static Hook executedPlan(String name, BiConsumer<SparkPlan, SparkSession> observer) {
    Function1<org.apache.spark.sql.SparkSession, ColumnarRule> rule =
        session ->
            new ColumnarRule() {
              @Override
              public Rule<SparkPlan> postColumnarTransitions() {
                return observing(observer, (SparkSession) session);
              }
            };
    // Spark applies these rules in reverse order, so the first one has the last word.
    return new Hook(
        Point.EXECUTED_PLAN, name, it -> PrivateMembers.columnarRules(it).prepend(rule));
  }

  private static Function1<org.apache.spark.sql.SparkSession, Rule<LogicalPlan>> named(
      String name, Function<SparkSession, PlanRule> rule) {
    return session -> rule.apply((SparkSession) session).forSpark("org.libra.spark." + name);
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
}
