package org.libra.spark.common.proof;

import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.adaptive.AdaptiveSparkPlanExec;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.StaticSQLConf;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Hook;
import org.libra.spark.common.Hook.Point;
import org.libra.spark.compat.SparkVersion;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Installs hooks, and proves that Spark calls each of them before any session relies on them (I32).
 *
 * <p>The proof plans {@code SELECT 1} in a new session, which has the extensions, the kind of
 * catalog and the initial settings of a user's session. That session gets the stand-in of each
 * {@link Hook}. So the proof starts no job, asks no catalog, and is in no report of the plug-in. If
 * the proof fails, no other session can get an analyzer.
 */
public final class HookProof {
  private static final Logger LOG = LoggerFactory.getLogger(HookProof.class);

  private static final String CATALOG_KEY = StaticSQLConf.CATALOG_IMPLEMENTATION().key();

  /**
   * Spark creates the hooks of these points when a session first needs its analyzer or plans a
   * query. It creates the others with the session's state, and would hide an error behind its own.
   */
  private static final Set<Point> CREATED_ON_DEMAND =
      Set.of(
          Point.BEFORE_ANALYSIS,
          Point.RESOLUTION,
          Point.AFTER_ANALYSIS,
          Point.CHECK_ANALYSIS,
          Point.OPTIMIZER,
          Point.PLANNER);

  /** Null until the first proof of the server has ended. */
  private static volatile Optional<UnprovenHooks> failureOfServer;

  /** One run of the proof: its session, and the hooks that Spark has not called yet. */
  private record Run(SparkSession session, Set<Hook> uncalled) {}

  private final List<Hook> hooks;

  /** The result for each kind of catalog. Spark has a separate analyzer for each. */
  private final Map<String, Optional<UnprovenHooks>> results = new ConcurrentHashMap<>();

  /** Threads run the proof without a lock, because they may hold locks of Spark's sessions. */
  private final ThreadLocal<Run> runOfThread = new ThreadLocal<>();

  private HookProof(List<Hook> hooks) {
    this.hooks = hooks;
  }

  /** Installs the hooks in their order. The proof runs when a session first needs them. */
  public static HookProof install(List<Hook> hooks, SparkSessionExtensions extensions) {
    HookProof proof = new HookProof(hooks);
    for (Hook hook : hooks) {
      hook.installer().accept(extensions, session -> proof.witnessOf(hook, session));
    }
    return proof;
  }

  /** Returns whether {@link #checkServer} has returned at least once. */
  public static boolean hasCheckedServer() {
    return failureOfServer != null;
  }

  /** Returns the last result of {@link #checkServer}. Needs {@link #hasCheckedServer}. */
  public static Optional<UnprovenHooks> failureOfServer() {
    return failureOfServer;
  }

  /** Returns why this server must refuse all requests; empty if its hooks are proven. */
  public Optional<UnprovenHooks> checkServer(SparkSession defaultSession) {
    Optional<UnprovenHooks> failure = check(defaultSession);
    failureOfServer = failure;
    return failure;
  }

  private Optional<Runnable> witnessOf(Hook hook, SparkSession session) {
    Run run = runOfThread.get();
    if (run != null) {
      // An extension may use another session during the proof. That must start no second proof.
      return run.session() == session
          ? Optional.of(() -> run.uncalled().remove(hook))
          : Optional.empty();
    }
    if (CREATED_ON_DEMAND.contains(hook.point())) {
      Optional<UnprovenHooks> failure = check(session);
      if (failure.isPresent()) {
        throw failure.get().error();
      }
    }
    return Optional.empty();
  }

  private Optional<UnprovenHooks> check(SparkSession model) {
    String catalog = model.sharedState().conf().get(CATALOG_KEY, "in-memory");
    Optional<UnprovenHooks> result = results.get(catalog);
    if (result != null) {
      return result;
    }
    try {
      result = prove(model.newSession(), catalog);
    } catch (Exception error) {
      // The result is not kept, because the cause may pass, such as an interrupt.
      LOG.error("cannot prove that Spark calls the plug-in's hooks", error);
      return Optional.of(
          new UnprovenHooks(
              "Libra cannot prove that Spark %s calls its hooks, because SELECT 1 cannot be planned (%s)"
                  .formatted(SparkVersion.runtimeVersion(), Errors.firstLine(error)),
              "correct the setting or the extension that the error in Spark's log names"));
    }
    result.ifPresent(failure -> LOG.error(failure.message()));
    results.put(catalog, result);
    return result;
  }

  private Optional<UnprovenHooks> prove(SparkSession session, String catalog) {
    long start = System.nanoTime();
    Run run = new Run(session, new HashSet<>(hooks));
    runOfThread.set(run);
    try {
      SQLConf settings = session.sessionState().conf();
      // Check the settings too. The query could miss a dual run, which samples only some plans.
      Optional<UnprovenHooks> ofSetting = SinglePassAnalyzer.checkInitialSettings(settings);
      if (ofSetting.isPresent()) {
        return ofSetting;
      }
      // A user can turn adaptive execution on, even if the server's configuration turns it off.
      settings.setConfString(SQLConf.ADAPTIVE_EXECUTION_ENABLED().key(), "true");
      settings.setConfString(SQLConf.ADAPTIVE_EXECUTION_FORCE_APPLY().key(), "true");
      SQLConf.withExistingConf(settings, () -> session.withActive(() -> planQuery(run)));
    } finally {
      runOfThread.remove();
    }
    if (!run.uncalled().isEmpty()) {
      return Optional.of(describe(run.uncalled(), catalog));
    }
    LOG.info(
        "Spark calls all {} hooks of the plug-in; the proof took {} ms",
        hooks.size(),
        (System.nanoTime() - start) / 1_000_000);
    return Optional.empty();
  }

  private SparkPlan planQuery(Run run) {
    SparkPlan plan = run.session().sql("SELECT 1").queryExecution().executedPlan();
    if (!(plan instanceof AdaptiveSparkPlanExec adaptive) || !run.uncalled().isEmpty()) {
      return plan;
    }
    // Adaptive execution has its own code that shows each stage to these hooks.
    hooks.stream()
        .filter(it -> it.point() == Point.COLUMNAR || it.point() == Point.EXECUTED_PLAN)
        .forEach(run.uncalled()::add);
    // The plan has no exchange, so this starts no job.
    return adaptive.finalPhysicalPlan();
  }

  private static UnprovenHooks describe(Set<Hook> uncalled, String catalog) {
    List<Point> points = uncalled.stream().map(Hook::point).distinct().sorted().toList();
    boolean isKnownFault = catalog.equals("hive") && points.equals(List.of(Point.BEFORE_ANALYSIS));
    return new UnprovenHooks(
        "Spark %s with %s=%s does not call Libra's hooks of the kind %s"
            .formatted(
                SparkVersion.runtimeVersion(),
                CATALOG_KEY,
                catalog,
                points.stream().map(Point::name).collect(Collectors.joining(" or "))),
        isKnownFault
            ? "use a release with the fix of SPARK-59081, such as Spark 4.1.4, 4.2.1 or 4.3.0"
            : "use a Spark release that deploy/docs/versions.md lists, and remove extensions that"
                + " hide the rules of others");
  }
}
