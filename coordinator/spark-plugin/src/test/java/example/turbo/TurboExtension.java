package example.turbo;

import java.util.List;
import java.util.function.UnaryOperator;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.catalyst.trees.TreeNode;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.command.ExecutedCommandExec;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Strategy;
import org.apache.spark.sql.internal.SQLConf;
import scala.collection.immutable.Map$;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * An extension that Libra does not know, and that takes over writes as native engines do. The
 * cluster tests compile this file too, so it uses no class of Libra.
 */
public final class TurboExtension extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  /**
   * The setting that names the rule that takes over. With {@code v2}, a V2 write really commits.
   * All other rules put in an operator that fails with {@link #FAILURE}.
   */
  public static final String RULE_KEY = "spark.afterburner.rule";

  /** Settings whose names have nothing in common with the others, or with the package. */
  public static final List<String> OTHER_KEYS =
      List.of("nitro.write.mode", "spark.sql.adaptive.boost");

  public static final String FAILURE = "turbo has run";

  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    extensions.injectOptimizerRule(session -> logical("optimizer"));
    extensions.injectRuntimeOptimizerRule(session -> logical("adaptive-optimizer"));
    extensions.injectQueryPostPlannerStrategyRule(session -> physical("adaptive-planner"));
    extensions.injectQueryStagePrepRule(session -> physical("adaptive-preparation"));
    extensions.injectQueryStageOptimizerRule(session -> physical("adaptive-stage"));
    extensions.injectColumnar(
        session ->
            new ColumnarRule() {
              @Override
              public Rule<SparkPlan> preColumnarTransitions() {
                return physical("pre-columnar");
              }

              @Override
              public Rule<SparkPlan> postColumnarTransitions() {
                return physical("post-columnar");
              }
            });
    extensions.injectPlannerStrategy(
        session ->
            new SparkStrategy() {
              @Override
              public Seq<SparkPlan> apply(LogicalPlan plan) {
                if (plan instanceof V2WriteCommand && takes("v2", plan)) {
                  return new DataSourceV2Strategy((SparkSession) session).apply(plan);
                }
                List<SparkPlan> plans =
                    takes("strategy", plan) ? List.of(new ExecutedCommandExec(own())) : List.of();
                return CollectionConverters.asScala(plans).toList();
              }
            });
    return BoxedUnit.UNIT;
  }

  private static boolean takes(String rule, TreeNode<?> root) {
    return SQLConf.get().getConfString(RULE_KEY, "").equals(rule)
        && root.nodeName().matches(".*(InsertInto|AppendData|Overwrite|ReplaceData|Update).*");
  }

  private static ExternalCommandExecutor own() {
    return new ExternalCommandExecutor(
        (command, options) -> {
          throw new IllegalStateException(FAILURE);
        },
        "turbo",
        Map$.MODULE$.empty());
  }

  private static Rule<LogicalPlan> logical(String name) {
    return rule(plan -> takes(name, plan) ? own() : plan);
  }

  private static Rule<SparkPlan> physical(String name) {
    return rule(
        plan -> {
          if (!takes(name, plan)) {
            return plan;
          }
          SparkPlan replacement = new ExecutedCommandExec(own());
          replacement.copyTagsFrom(plan);
          return replacement;
        });
  }

  private static <T extends TreeNode<T>> Rule<T> rule(UnaryOperator<T> change) {
    return new Rule<>() {
      @Override
      public T apply(T plan) {
        return change.apply(plan);
      }
    };
  }
}
