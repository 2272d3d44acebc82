package org.libra.spark.cache;

import com.google.common.collect.MapMaker;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.SqlScriptingContextManager$;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.PlanWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableOrView;
import org.apache.spark.sql.catalyst.catalog.CatalogFunction;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogWithListener;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ParsedStatement;
import org.apache.spark.sql.catalyst.plans.logical.ShowTables;
import org.apache.spark.sql.catalyst.plans.logical.ShowTablesExtended;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SQLExecution;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.CommandEffects;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.request.RequestContext;
import org.libra.spark.request.Ticket;

/**
 * What the catalogs have answered during the statement that a thread is planning. A statement is
 * checked several times, and all its checks share these answers.
 *
 * <p>The answers hold until a plan runs. So each statement of a script asks again. Streaming
 * queries and pooled threads keep no answers.
 */
public final class StatementLookups {
  private static final int MAX_ANSWERS = 10_000;

  private static final ThreadLocal<StatementLookups> OF_THREAD = new ThreadLocal<>();

  /** Counts the changes of owners on this server. Each makes all answers invalid. */
  private static final AtomicLong OWNER_CHANGES = new AtomicLong();

  private static final Set<SessionCatalog> OBSERVED =
      Collections.newSetFromMap(new MapMaker().weakKeys().makeMap());

  private record MetastoreName(String schema, String table) {}

  /** The request that the answers belong to; null if no answers are kept. */
  private final RequestContext request;

  private Map<Object, Object> answers = BoundedMaps.withMaxSize(MAX_ANSWERS);
  private long ownerChanges = OWNER_CHANGES.get();
  private String executionId;

  /** The answers of a Hive metastore, for the whole command. Null if none may be kept. */
  private MetastoreAnswers.Kept ofMetastore = new MetastoreAnswers.Kept(false);

  /** Whether a plan has passed its checks since {@link #ofMetastore} was created. */
  private boolean hasRunPlan;

  /** Whether the statement has passed its checks. */
  private boolean isRunning;

  /** Whether the request has begun a change. Its commit or undo must reach the catalog. */
  private boolean hasEffects;

  /** Whether the request has begun an analysis. */
  private boolean hasAnalyzed;

  /** Whether the request may change a table, even before its checks. */
  private boolean mayChange;

  private StatementLookups(RequestContext request) {
    this.request = request;
  }

  private static StatementLookups current() {
    RequestContext request = RequestContext.ownerOfThread();
    if (request == null || SparkThreads.isOfStream(Thread.currentThread())) {
      return new StatementLookups(null);
    }
    StatementLookups lookups = OF_THREAD.get();
    if (lookups == null || lookups.request != request) {
      lookups = new StatementLookups(request);
      OF_THREAD.set(lookups);
    }
    if (lookups.ownerChanges != OWNER_CHANGES.get()) {
      lookups.clear();
    }
    return lookups;
  }

  private void clear() {
    ownerChanges = OWNER_CHANGES.get();
    // Replace the map instead of clearing it, so that a look-up in flight cannot add a stale
    // answer.
    answers = BoundedMaps.withMaxSize(MAX_ANSWERS);
  }

  /**
   * Returns the rule that prepares the look-ups before each analysis. It drops outdated answers,
   * stops a cancelled request, and records whether the plan may change a table.
   */
  public static PlanRule beforeAnalysis(SparkSession session) {
    return plan -> {
      SessionCatalog catalog = session.sessionState().catalog();
      if (OBSERVED.add(catalog)) {
        PrivateMembers.wrapExternalCatalog(catalog, ObservedMetastore::new);
      }
      stopIfCancelled();
      beforeChecks();
      StatementLookups lookups = current();
      // Drop the answers when the SQL execution changes: a command can analyze a plan, and then
      // change what that analysis has loaded.
      String id = DriverContext.localProperty(SQLExecution.EXECUTION_ID_KEY());
      if (!Objects.equals(id, lookups.executionId)) {
        lookups.executionId = id;
        lookups.clear();
      }
      // Spark runs a procedure during the analysis.
      lookups.hasEffects |= plan instanceof Call;
      lookups.hasAnalyzed = true;
      lookups.mayChange |= plan.exists(StatementLookups::mayBeCommand);
      lookups.renewMetastoreAnswers(plan, session);
      return plan;
    };
  }

  private void renewMetastoreAnswers(LogicalPlan plan, SparkSession session) {
    if (ofMetastore == null || isRowOfListing(plan)) {
      return;
    }
    // Iceberg changes the metastore with a client of its own, which nobody observes.
    CatalogAdapter catalog = CatalogAdapter.withoutLoading(Catalogs.SESSION_CATALOG, session);
    boolean isObserved = catalog == CatalogAdapter.HIVE || catalog == CatalogAdapter.DELTA;
    boolean isListing = loadsEachTable(plan);
    if (plan instanceof Call || (mayChange && !isObserved && !isListing)) {
      ofMetastore = null;
      return;
    }
    boolean isNextStatement =
        hasRunPlan
            && (executionId == null || SqlScriptingContextManager$.MODULE$.get().isDefined());
    if (isNextStatement || isListing || (ofMetastore.isListing() && executionId == null)) {
      ofMetastore = new MetastoreAnswers.Kept(isListing);
      hasRunPlan = false;
    }
  }

  /** Returns whether a command lists tables, and Spark then loads each of them. */
  public static boolean loadsEachTable(LogicalPlan list) {
    // catalog.listTables() builds a SHOW TABLES without the parser.
    return list instanceof ShowTablesExtended
        || (list instanceof ShowTables && list.origin().line().isEmpty());
  }

  /** The command of an extension may have a client of its own, whatever its name suggests. */
  private static boolean mayChangeMetastoreUnseen(LogicalPlan node) {
    if (!(node instanceof Command)) {
      return false;
    }
    CommandEffects effects = CommandTable.of(node);
    return effects.changes() == CommandEffects.Changes.ANY
        || (!effects.isListed() && effects.changes() != CommandEffects.Changes.NONE);
  }

  private static boolean isRowOfListing(LogicalPlan plan) {
    return plan instanceof UnresolvedTableOrView it && it.commandName().equals("Catalog.makeTable");
  }

  private static MetastoreAnswers.Kept metastoreAnswers() {
    StatementLookups lookups = current();
    return lookups.hasAnalyzed ? lookups.ofMetastore : null;
  }

  static long ownerChanges() {
    return OWNER_CHANGES.get();
  }

  /** Returns whether a node of a parsed plan is a command, or may become one. */
  public static boolean mayBeCommand(LogicalPlan unresolved) {
    return unresolved instanceof Command
        || unresolved instanceof ParsedStatement
        || unresolved instanceof PlanWithUnresolvedIdentifier;
  }

  /** Records that the request is about to change a catalog, perhaps without a command. */
  public static void expectChange() {
    current().mayChange = true;
  }

  /**
   * Returns what the query on this thread has loaded for a key, or loads it. The load is repeated
   * each time if it fails, once the query runs, and in a request that may change a table: what a
   * write loads must not be older than its lock.
   */
  public static Object onceInQuery(Object key, Supplier<Object> load) {
    StatementLookups lookups = current();
    if (!lookups.hasAnalyzed || lookups.isRunning || lookups.mayChange || lookups.hasEffects) {
      return load.get();
    }
    Map<Object, Object> answers = lookups.answers;
    Object answer = answers.get(key);
    if (answer == null) {
      answer = load.get();
      answers.put(key, answer);
    }
    return answer;
  }

  /** Drops the previous statement's answers, if a plan has run since the last call. */
  public static void beforeChecks() {
    StatementLookups lookups = current();
    if (lookups.isRunning) {
      lookups.isRunning = false;
      lookups.clear();
    }
  }

  /** Records that a plan has passed its checks, and is going to run. */
  public static void afterChecks(LogicalPlan plan) {
    // A check may have taken the cancellation for a failure of the catalog.
    stopIfCancelled();
    StatementLookups lookups = current();
    lookups.isRunning = true;
    lookups.hasRunPlan = true;
    if (plan.exists(StatementLookups::mayChangeMetastoreUnseen)) {
      lookups.ofMetastore = null;
    }
    lookups.hasEffects |=
        plan.exists(
            it ->
                it instanceof Command
                    && CommandTable.of(it).changes() != CommandEffects.Changes.NONE);
  }

  /**
   * Makes all running statements see a change of owner, or one that Spark's client has not made.
   */
  public static void forgetAll() {
    OWNER_CHANGES.incrementAndGet();
  }

  /** Throws if nobody waits for this thread's request, unless it has begun a change. */
  public static void stopIfCancelled() {
    current().checkCancellation();
  }

  private void checkCancellation() {
    if (request != null && !hasEffects && request.isCancelled()) {
      throw Errors.raise("OPERATION_CANCELED", "HY008", "The request was cancelled.");
    }
  }

  /** Makes one look-up for each input, in parallel. None starts after a cancellation. */
  public static <T, R> List<R> inParallel(Collection<T> inputs, Function<T, R> lookUp) {
    StatementLookups lookups = current();
    Ticket ticket = Ticket.current();
    return Errors.orThrow(
        () ->
            ParallelCalls.map(
                inputs,
                input -> {
                  lookups.checkCancellation();
                  return Ticket.callWith(ticket, () -> lookUp.apply(input));
                }));
  }

  /** Returns the statement's answer to a question. A catalog that fails is not asked again. */
  @SuppressWarnings("unchecked")
  public static <T> T once(List<?> question, SparkSession session, Callable<T> catalog) {
    Map<Object, Object> answers = current().answers;
    Object key = List.of(session.sessionUUID(), question);
    if (!answers.containsKey(key)) {
      stopIfCancelled();
      try {
        answers.put(key, catalog.call());
      } catch (Exception error) {
        if (!Catalogs.mayExist(error)) {
          // Do not remember "not found", because another user can create the object at any time.
          throw Errors.throwUnchecked(error);
        }
        answers.put(key, error);
      }
    }
    if (answers.get(key) instanceof Exception error) {
      throw Errors.throwUnchecked(error);
    }
    return (T) answers.get(key);
  }

  /**
   * Returns the metastore's record of a table or view, as the statement has last seen it. Throws
   * Spark's own error if there is none.
   */
  public static CatalogTable record(TableIdentifier table, SparkSession session) {
    SessionCatalog catalog = session.sessionState().catalog();
    TableIdentifier name = catalog.qualifyIdentifier(table);
    MetastoreName key = new MetastoreName(name.database().get(), name.table());
    return current().answers.get(key) instanceof CatalogTable known
        ? TableEntries.withFullName(known, catalog)
        : Errors.orThrow(() -> TableEntries.loadRaw(name, catalog));
  }

  /** Keeps the records that a session loads, so that the checks need not load them again. */
  private static final class ObservedMetastore extends ExternalCatalogWithListener {
    ObservedMetastore(ExternalCatalog metastore) {
      super(metastore);
      if (unwrapped().getClass().getName().equals(SparkClasses.HIVE_CATALOG)) {
        MetastoreAnswers.install(unwrapped(), StatementLookups::metastoreAnswers);
      }
    }

    @Override
    public ExternalCatalog unwrapped() {
      return super.unwrapped() instanceof ExternalCatalogWithListener shared
          ? shared.unwrapped()
          : super.unwrapped();
    }

    @Override
    public boolean databaseExists(String schema) {
      stopIfCancelled();
      return super.databaseExists(schema);
    }

    @Override
    public CatalogTable getTable(String schema, String table) {
      stopIfCancelled();
      StatementLookups lookups = current();
      Map<Object, Object> answers = lookups.answers;
      MetastoreName name = new MetastoreName(schema, table);
      // Reuse a view's record, so that Spark resolves the view that was checked. A table's record
      // must not be older than the table's version or lock, which only MetastoreAnswers knows.
      CatalogTable record =
          answers.remove(name) instanceof CatalogTable known
                  && known.viewText().isDefined()
                  && !lookups.isRunning
                  && !lookups.hasEffects
              ? known
              : super.getTable(schema, table);
      answers.put(name, record);
      // To load a table of another source, Spark connects to its database or runs its code.
      if (JobGate.isProbe()
          && record.provider().exists(it -> !Source.readsOnlyFiles(it, SparkSession.active()))) {
        JobGate.refuseProbe();
      }
      return record;
    }

    @Override
    public CatalogFunction getFunction(String schema, String name) {
      CatalogFunction function = super.getFunction(schema, name);
      // Unless the function is written in SQL, Spark loads its jars and its class next.
      if (!function.isUserDefinedFunction()) {
        JobGate.refuseProbe();
      }
      return function;
    }
  }
}
