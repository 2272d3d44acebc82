package org.libra.spark.resultcache;

import com.google.common.base.Throwables;
import java.io.InterruptedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation$;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ParsedStatement;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.columnar.InMemoryRelation;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.common.UnknownExtensions;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.protocol.CacheMessages.CacheEntryTerms;
import org.libra.spark.protocol.CacheMessages.Report;
import org.libra.spark.protocol.CacheMessages.Request;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.request.Caller;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One query whose result key a coordinator has asked for.
 *
 * <p>The key is computed twice. The first time decides whether the execution is skipped. The second
 * time is after the execution, from the plans that Spark has really run. The result is cached only
 * if both keys are equal.
 */
final class KeyedQuery {
  /** The session setting that switches the result cache off. */
  static final String SWITCH_KEY = "spark.libra.resultCache.enabled";

  private static final Logger LOG = LoggerFactory.getLogger(KeyedQuery.class);

  /**
   * An operation that computes a result, or has done so.
   *
   * @param key its result key; null until its plan is optimized
   */
  private record Producer(String operation, String pool, String key, boolean hasEnded) {}

  /**
   * The last producer for each prefix of a key. An entry is only a hint: the coordinators compare
   * the whole keys, and send the query again if they have no result for it.
   */
  private static final Map<String, Producer> PRODUCERS = BoundedMaps.withMaxSize(20_000);

  /**
   * The queries found not cacheable after their last run. Equal queries do not wait for them,
   * because the next run may leave no result either.
   */
  private static final Map<String, Boolean> UNSTABLE = BoundedMaps.withMaxSize(2_000);

  private final Request request;
  private final String text;
  private final String operation;
  private final String pool;
  private final CoordinatorCacheCheck entryCheck = new CoordinatorCacheCheck();

  private volatile SparkSession session;
  private volatile Caller reader;
  private volatile LockRegistryClient registry;
  private volatile Exception failure;
  private volatile ResultKey first;
  private volatile String key;
  private volatile Report report;
  private volatile boolean hasSessionChanged;

  /** Keeps the listings of the first key in memory, so that the execution reads the same files. */
  private volatile LogicalPlan planOfFirstKey;

  private volatile LogicalPlan analyzed;
  private volatile LogicalPlan normalized;
  private volatile LogicalPlan optimized;

  KeyedQuery(Request request, String text, String operation, String pool) {
    this.request = request;
    this.text = text;
    this.operation = operation;
    this.pool = pool;
  }

  /**
   * Returns the plan that Spark shall run for a text that it has parsed. For the query itself, that
   * is its analyzed plan, which Spark does not analyze again, or the plan of a skipped query.
   */
  LogicalPlan planFor(String parsedText, LogicalPlan parsed, SparkSession parsedIn) {
    if (session != null || !text.equals(parsedText)) {
      return parsed;
    }
    bindTo(parsedIn);
    if (!isSwitchedOn()) {
      return refuse(SWITCH_KEY + " is not true", parsed);
    }
    Set<String> extensions = UnknownExtensions.of(session.sparkContext().conf());
    if (!extensions.isEmpty()) {
      return refuse("Libra does not know the extension " + String.join(", ", extensions), parsed);
    }
    // Spark runs scripts while it analyzes them.
    if (parsed.exists(KeyedQuery::mayHaveEffects)) {
      return refuse("it is not a query", parsed);
    }
    try {
      return decide(session.sessionState().executePlan(parsed, CommandExecutionMode.SKIP()));
    } catch (Exception error) {
      failure = error;
      return parsed;
    }
  }

  private void bindTo(SparkSession ofQuery) {
    session = ofQuery;
    reader = Caller.current();
    registry = LockRegistries.OF_PROCESS.current();
  }

  private boolean isSwitchedOn() {
    return Boolean.parseBoolean(session.conf().get(SWITCH_KEY, "true").strip());
  }

  /** Returns whether the key of a query is one of the stored keys of the request. */
  boolean hasStoredResult(QueryExecution query) {
    bindTo(query.sparkSession());
    if (!request.maySkip() || request.storedKeys().isEmpty() || !isSwitchedOn()) {
      return false;
    }
    try {
      if (!session.sharedState().cacheManager().isEmpty()) {
        refuseCachedRows(query.withCachedData());
      }
      ResultKey own = keyOf(query.normalized(), DriverContext.operationStartNanos());
      return request.storedKeys().stream().anyMatch(it -> it.startsWith(own.prefix()))
          && request.storedKeys().contains(orRefuse(() -> own.whole(query::optimizedPlan)));
    } catch (NotCacheable refusal) {
      return false;
    }
  }

  /** Throws the error of the analysis, if any. A parser cannot throw it, but a rule can. */
  void throwIfFailed() {
    if (failure != null) {
      throw Errors.throwUnchecked(failure);
    }
  }

  private static boolean mayHaveEffects(LogicalPlan node) {
    return node instanceof Command
        || node instanceof ParsedStatement
        || SparkClasses.isScriptOrExecuteImmediate(node.nodeName());
  }

  private LogicalPlan decide(QueryExecution query) {
    if (query.analyzed().exists(KeyedQuery::mayHaveEffects)) {
      return refuse("it is not a query", query.analyzed());
    }
    // This step checks the user's privileges, and refreshes the file lists.
    LogicalPlan plan = query.normalized();
    try {
      if (!session.sharedState().cacheManager().isEmpty()) {
        refuseCachedRows(query.withCachedData());
      }
      first = keyOf(plan, DriverContext.operationStartNanos());
      boolean isNew =
          request.storedKeys().stream().noneMatch(it -> it.startsWith(first.prefix()))
              && PRODUCERS.putIfAbsent(first.prefix(), asProducer(false)) == null;
      // A new query gets its whole key later, so that Spark optimizes it only once.
      if (!isNew) {
        key = orRefuse(() -> first.whole(query::optimizedPlan));
        if (request.maySkip() && request.storedKeys().contains(key)) {
          return skip("");
        }
        Producer producer =
            PRODUCERS.merge(
                first.prefix(), asProducer(false), (other, own) -> mayUse(other) ? other : own);
        if (!producer.operation().equals(operation)) {
          return skip(producer.operation());
        }
      }
    } catch (NotCacheable refusal) {
      return refuse(refusal.getMessage(), query.analyzed());
    }
    planOfFirstKey = plan;
    analyzed = query.analyzed();
    return analyzed;
  }

  private Producer asProducer(boolean hasEnded) {
    return new Producer(operation, pool, key, hasEnded);
  }

  private boolean mayUse(Producer other) {
    boolean mayWait =
        request.followedPools().contains(other.pool()) && !UNSTABLE.containsKey(request.query());
    return request.maySkip()
        && !other.operation().equals(request.ignoredOperation())
        && (other.key() == null || other.key().equals(key))
        && (other.hasEnded() || mayWait);
  }

  /** Rows in Spark's cache can be older than the files of their table. */
  private static void refuseCachedRows(LogicalPlan plan) {
    if (Plans.allNodes(plan).stream().anyMatch(InMemoryRelation.class::isInstance)) {
      throw new NotCacheable("it reads rows from Spark's cache");
    }
  }

  private ResultKey keyOf(LogicalPlan plan, long since) {
    return orRefuse(
        () -> ResultKey.of(request.query(), plan, reader, session, registry, since, entryCheck));
  }

  private <T> T orRefuse(Supplier<T> partOfKey) {
    try {
      return session.withActive(partOfKey::get);
    } catch (NotCacheable refusal) {
      throw refusal;
    } catch (Exception | StackOverflowError error) {
      if (Throwables.getCausalChain(error).stream().anyMatch(KeyedQuery::isInterrupt)) {
        throw error;
      }
      // The query may still run. If not, its execution reports the error.
      LOG.debug("operation {} has no result key", operation, error);
      throw new NotCacheable("its key cannot be computed: " + error.getClass().getSimpleName());
    }
  }

  private static boolean isInterrupt(Throwable error) {
    return error instanceof InterruptedException
        || error instanceof InterruptedIOException
        || error instanceof ClosedByInterruptException;
  }

  private LogicalPlan refuse(String reason, LogicalPlan plan) {
    report = Report.refused(reason);
    return plan;
  }

  /**
   * Returns a plan that needs no task. Its schema tells every coordinator that reads the operation
   * that this is not the query's result.
   */
  private LogicalPlan skip(String equalOperation) {
    first.checkFileAccess(session.sessionState().newHadoopConf());
    report = new Report(key, "", true, equalOperation, "", entryTerms());
    String column = Protocol.SKIPPED_COLUMN_PREFIX + operation;
    LogicalPlan plan =
        LocalRelation$.MODULE$.apply(new StructType().add(column, DataTypes.BooleanType));
    plan.setAnalyzed();
    return plan;
  }

  private CacheEntryTerms entryTerms() {
    return request.wantsEntryTerms() ? first.entryTerms(session) : null;
  }

  /** Call this for each text that Spark parses. Iceberg's views leave no node in the plan. */
  void onParsed(String parsedText) {
    if (request.wantsEntryTerms()) {
      entryCheck.addText(parsedText);
    }
  }

  void onNormalized(LogicalPlan plan) {
    if (analyzed != null && normalized == null && plan.outputSet().equals(analyzed.outputSet())) {
      normalized = plan;
    }
  }

  void onOptimized(LogicalPlan plan) {
    if (normalized == null || optimized != null || CallStack.isInDeltaOrIceberg()) {
      return;
    }
    optimized = plan;
    try {
      orRefuse(() -> TableStates.requireOwnFiles(plan));
      if (key == null) {
        key = orRefuse(() -> first.whole(() -> plan));
        PRODUCERS.replace(
            first.prefix(), new Producer(operation, pool, null, false), asProducer(false));
      }
    } catch (NotCacheable refusal) {
      report = Report.refused(refusal.getMessage());
    }
  }

  /**
   * Records a change of a setting. Comparing the two keys would miss one that is reverted during
   * the execution.
   */
  void onSettingChanged() {
    hasSessionChanged = true;
  }

  /** Returns the report, or null if Spark has not run the query. Call this after the last row. */
  synchronized Report report() {
    if (report == null && optimized != null) {
      try {
        refuseCachedRows(optimized);
        String now = orRefuse(() -> keyOf(normalized, System.nanoTime()).whole(() -> optimized));
        if (hasSessionChanged || !now.equals(key)) {
          throw new NotCacheable("a table, a setting or the time changed while it ran");
        }
        report =
            new Report(
                key,
                "",
                false,
                "",
                LastRuns.record(request.query(), first.settings()),
                entryTerms());
        PRODUCERS.put(first.prefix(), asProducer(true));
        UNSTABLE.remove(request.query());
      } catch (NotCacheable refusal) {
        report = Report.refused(refusal.getMessage());
        UNSTABLE.put(request.query(), true);
      }
    }
    return report;
  }

  /** Stops equal queries from waiting for this one, unless it has left a result. */
  void release() {
    if (first != null) {
      PRODUCERS.remove(first.prefix(), asProducer(false));
    }
  }
}
