package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ReturnAnswer;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.common.Hook;
import org.libra.spark.common.Hook.Point;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.proof.HookProof;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.hooks.HookOrder;
import scala.collection.immutable.Seq;
import scala.runtime.BoxedUnit;

/** Each case builds its own session with its own extensions, as the program of a batch can. */
class HookProofTest {
  /** The releases whose analyzer for Hive's catalog lacks the hint rules of extensions. */
  static final Set<String> REFUSED_WITH_HIVE = Set.of("4.1.0", "4.1.1", "4.1.2", "4.1.3", "4.2.0");

  private static final Map<String, String> HIVE =
      Map.of(
          "spark.sql.catalogImplementation", "hive", "hive.metastore.uris", "thrift://127.0.0.1:1");

  private static SparkSession first;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    first = LocalSpark.start(warehouse).session();
  }

  @AfterAll
  static void stop() {
    // The hooks of a batch have set it.
    CurrentUserContext.CURRENT_USER().remove();
    first.stop();
  }

  private static SparkSession session(
      Map<String, String> settings, Consumer<SparkSessionExtensions> extend) {
    SparkSession.Builder builder = SparkSession.builder();
    settings.forEach(builder::config);
    builder.withExtensions(
        extensions -> {
          extend.accept(extensions);
          return BoxedUnit.UNIT;
        });
    return builder.create();
  }

  private static SparkSession sessionWith(List<Hook> hooks, Map<String, String> settings) {
    return session(settings, extensions -> HookProof.install(hooks, extensions));
  }

  /** Returns why the session gets no analyzer, without which it can resolve no table. */
  private static String refusal(SparkSession session) {
    try {
      session.sessionState().analyzer();
      return "";
    } catch (RuntimeException error) {
      return error.getMessage();
    }
  }

  private static void assertNames(String message, String... parts) {
    for (String part : parts) {
      assertTrue(message.contains(part), part + " is missing in: " + message);
    }
  }

  @ParameterizedTest
  @EnumSource
  void theProofFailsWithoutAnyOneKindOfHook(Point removed) {
    for (List<Hook> hooks : HookOrderTest.serverAndBatch()) {
      SparkSession session =
          session(
              Map.of(),
              extensions -> {
                HookProof.install(hooks, extensions);
                List<?> builders = HookOrderTest.builders(extensions, removed);
                // These two kinds share a list. Those for executed plans are in front.
                int executed =
                    (int) hooks.stream().filter(it -> it.point() == Point.EXECUTED_PLAN).count();
                switch (removed) {
                  case EXECUTED_PLAN -> builders.subList(0, executed).clear();
                  case COLUMNAR -> builders.subList(executed, builders.size()).clear();
                  default -> builders.clear();
                }
              });
      if (hooks.stream().anyMatch(it -> it.point() == removed)) {
        assertNames(
            refusal(session),
            "[LIBRA_HOOKS_UNPROVEN] Spark " + SparkVersion.runtimeVersion(),
            "hooks of the kind " + removed + ": use ");
      } else {
        assertEquals("", refusal(session));
      }
    }
  }

  @Test
  void theProofFailsWithoutTheFirstResolutionRule() {
    SparkSession session =
        session(
            Map.of(),
            extensions -> {
              HookProof.install(HookOrder.ofServer(), extensions);
              HookOrderTest.builders(extensions, Point.RESOLUTION).remove(0);
            });
    assertNames(refusal(session), "hooks of the kind RESOLUTION:");
  }

  @Test
  void theProofFailsIfAnotherExtensionHidesTheOptimizedPlan() {
    class PlansWholeQueries extends SparkStrategy {
      @Override
      public Seq<SparkPlan> apply(LogicalPlan plan) {
        return Plans.seq(
            plan instanceof ReturnAnswer whole ? List.of(planLater(whole.child())) : List.of());
      }
    }
    SparkSession session =
        session(
            Map.of(),
            extensions -> {
              extensions.injectPlannerStrategy(it -> new PlansWholeQueries());
              HookProof.install(HookOrder.ofServer(), extensions);
            });
    assertNames(refusal(session), "hooks of the kind PLANNER:", "remove extensions");
  }

  @Test
  void withHiveOnlyTheReleasesThatSkipHintRulesAreRefused() {
    String release = SparkVersion.runtimeVersion();
    for (List<Hook> hooks : HookOrderTest.serverAndBatch()) {
      assertEquals("", refusal(sessionWith(hooks, Map.of())));
      SparkSession session = sessionWith(hooks, HIVE);
      if (!REFUSED_WITH_HIVE.contains(release)) {
        assertEquals("", refusal(session));
        continue;
      }
      String expected =
          "[LIBRA_HOOKS_UNPROVEN] Spark %s with spark.sql.catalogImplementation=hive does not call Libra's hooks of the kind BEFORE_ANALYSIS: use a release with the fix of SPARK-59081, such as Spark 4.1.4, 4.2.1 or 4.3.0."
              .formatted(release);
      for (Runnable use :
          List.<Runnable>of(
              () -> session.sql("CALL ice.system.rewrite_manifests('db.t')"),
              () -> session.table("t"),
              () -> session.read().parquet("/missing"),
              () -> session.catalog().recoverPartitions("t"),
              () -> session.newSession().range(1))) {
        assertEquals(expected, assertThrows(RuntimeException.class, use::run).getMessage());
      }
    }
  }

  @Test
  void theProofRunsNoRealHookAndNoJobAndNeedsNoCatalog() {
    List<String> calls = new ArrayList<>();
    List<Hook> hooks = new ArrayList<>(HookOrder.ofServer());
    hooks.add(Hook.checkAnalysis("Test", (plan, session) -> calls.add(plan.nodeName())));
    int jobs = first.sparkContext().dagScheduler().numTotalJobs();
    Map<String, String> settings =
        Map.of(
            "spark.sql.defaultCatalog", "broken",
            "spark.sql.catalog.broken", "no.such.Catalog",
            "spark.sql.catalog.spark_catalog", "no.such.Catalog",
            "spark.sql.adaptive.enabled", "false",
            "spark.sql.optimizer.disableHints", "true",
            "spark.sql.optimizer.excludedRules",
                "org.libra.spark.authorization.policies.rules.OptimizeBarriers");
    assertEquals("", refusal(sessionWith(hooks, settings)));
    assertEquals(List.of(), calls);
    assertEquals(jobs, first.sparkContext().dagScheduler().numTotalJobs());
  }

  @Test
  void anErrorDuringTheProofRefusesTheSessionOnlyWhileItLasts() {
    AtomicBoolean isBroken = new AtomicBoolean(true);
    PlanRule failing =
        PlanRule.observer(
            plan -> {
              if (isBroken.get()) {
                throw new IllegalStateException("the extension is down");
              }
            });
    SparkSession session =
        session(
            Map.of(),
            extensions -> {
              extensions.injectResolutionRule(it -> failing.forSpark());
              HookProof.install(HookOrder.ofBatch("alice"), extensions);
            });
    assertNames(refusal(session), "LIBRA_HOOKS_UNPROVEN", "(the extension is down)");
    isBroken.set(false);
    assertEquals("", refusal(session));
  }

  @ParameterizedTest
  @ValueSource(strings = {"enabled", "enabledTentatively", "dualRunWithLegacy"})
  void aProgramCannotUseTheSinglePassAnalyzer(String name) {
    String key = "spark.sql.analyzer.singlePassResolver." + name;
    List<Hook> hooks = HookOrder.ofBatch("alice");
    assertNames(refusal(sessionWith(hooks, Map.of(key, "true"))), "the setting " + key + " turns");

    SparkSession session = sessionWith(hooks, Map.of());
    session.sql("SELECT 1");
    session.conf().set(key, "true");
    assertNames(
        assertThrows(Exception.class, () -> session.sql("SELECT 1")).getMessage(),
        "[LIBRA_HOOKS_UNPROVEN]",
        key + " turns it on: set it to false in this session.");
    session.conf().set(key, "false");
    session.sql("SELECT 1");
  }
}
