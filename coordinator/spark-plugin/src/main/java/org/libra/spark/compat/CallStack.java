package org.libra.spark.compat;

import java.util.Arrays;
import java.util.Set;
import java.util.function.BiPredicate;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.TaskContext;
import org.apache.spark.sql.catalyst.analysis.Analyzer;
import org.apache.spark.sql.catalyst.analysis.CheckAnalysis;
import org.apache.spark.sql.catalyst.analysis.EvalSubqueriesForTimeTravel;
import org.apache.spark.sql.catalyst.analysis.ViewResolution$;
import org.apache.spark.sql.classic.Catalog;
import org.apache.spark.sql.classic.Dataset;
import org.apache.spark.sql.classic.StreamingQueryManager;
import org.apache.spark.sql.connect.ml.MLCache;
import org.apache.spark.sql.connect.planner.SparkConnectPlanner;
import org.apache.spark.sql.connect.service.SparkConnectAnalyzeHandler;
import org.apache.spark.sql.execution.CacheManager;
import org.apache.spark.sql.execution.PlanSubqueries;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.UnionLoopExec;
import org.apache.spark.sql.execution.adaptive.AdaptiveSparkPlanExec;
import org.apache.spark.sql.execution.adaptive.InsertAdaptiveSparkPlan;
import org.apache.spark.sql.execution.adaptive.QueryStageExec;
import org.apache.spark.sql.execution.command.AnalyzeTablesCommand;
import org.apache.spark.sql.execution.command.DataWritingCommandExec;
import org.apache.spark.sql.execution.command.ExecutedCommandExec;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.execution.datasources.ResolveSQLOnFile;
import org.apache.spark.sql.execution.datasources.v2.V2CommandExec;
import org.apache.spark.sql.execution.dynamicpruning.PlanDynamicPruningFilters;
import org.apache.spark.sql.internal.SQLConf;

/**
 * Inspects the current thread's stack to find out which Spark code has called a rule. A rule gets
 * only a plan. Each method says why no value can be passed instead.
 *
 * <p>A change in Spark can change an answer without any error. So {@code CallStackTest} has cases
 * for both answers to each question, and limits the number of questions.
 */
public final class CallStack {
  /** A Spark method to look for on the stack. A unit test checks that each such method exists. */
  record Frame(Class<?> type, String method) {
    private boolean matches(StackWalker.StackFrame frame) {
      return frame.getClassName().equals(type.getName()) && frame.getMethodName().equals(method);
    }

    private boolean isOnStack() {
      return has(type.getName()::equals, (name, called) -> called.equals(method));
    }
  }

  static final Frame CACHE_QUERY = new Frame(CacheManager.class, "cacheQueryInternal");
  static final Frame CACHE_REQUEST = new Frame(CacheManager.class, "cacheQuery");
  static final Frame REFRESH_TABLE = new Frame(Catalog.class, "refreshTable");
  static final Frame CLIENTS_REFRESH =
      new Frame(SparkConnectPlanner.class, "transformRefreshTable");
  static final Frame CLIENTS_RELATION = new Frame(SparkConnectPlanner.class, "transformRelation");
  static final Frame RESOLVE_RELATION = new Frame(Catalog.class, "resolveRelation");
  static final Frame TIME_TRAVEL = new Frame(EvalSubqueriesForTimeTravel.class, "apply");
  static final Frame START_STREAM = new Frame(StreamingQueryManager.class, "startQuery");
  static final Frame INPUT_FILES = new Frame(Dataset.class, "inputFiles");
  static final Frame STATISTICS = new Frame(QueryExecution.class, "stringWithStats");
  static final Frame ANALYZE_SCHEMA = new Frame(AnalyzeTablesCommand.class, "run");
  static final Frame SUBQUERY_CHECK = new Frame(CheckAnalysis.class, "checkSubqueryExpression");
  static final Frame VIEW_RESOLUTION = new Frame(ViewResolution$.class, "resolve");
  static final Frame ALL_SETTINGS = new Frame(SQLConf.class, "getAllConfs");
  static final Frame RECURSION = new Frame(UnionLoopExec.class, "doExecute");
  static final Frame RECACHE = new Frame(CacheManager.class, "recacheByCondition");
  static final Frame RECACHE_PLAN = new Frame(CacheManager.class, "recacheByPlan");

  /** The methods below which Spark prepares a subquery, an inner stage or a nested query. */
  static final Set<Frame> INNER_PLANS =
      Set.of(
          new Frame(AdaptiveSparkPlanExec.class, "newQueryStage"),
          new Frame(DataWritingCommandExec.class, "sideEffectResult"),
          new Frame(ExecutedCommandExec.class, "sideEffectResult"),
          new Frame(InsertAdaptiveSparkPlan.class, "apply"),
          new Frame(PlanDynamicPruningFilters.class, "apply"),
          new Frame(PlanSubqueries.class, "apply"),
          new Frame(QueryExecution.class, "optimizedPlan"),
          new Frame(QueryExecution.class, "sparkPlan"),
          new Frame(QueryExecution.class, "toRdd"),
          new Frame(QueryStageExec.class, "materialize"),
          new Frame(SparkPlan.class, "executeQuery"),
          new Frame(V2CommandExec.class, "result"));

  /** Matches the classes that run nested statements, such as SQL scripts and procedures. */
  private static final Pattern NESTING_CLASSES =
      Pattern.compile(
          "[.](scripting|ml|pipelines)[.]|SqlScripting|CommandExec$|Procedure$|Plugin$");

  /**
   * Matches the classes whose tasks have the right local properties. Spark copies them into its
   * pools for subqueries, broadcasts and query stages. The threads of ML, of {@code parmap} and of
   * pipelines ({@link SparkThreads#startNewThreadForEachFlow}) work for only one operation.
   */
  private static final Pattern PASSES_PROPERTIES =
      Pattern.compile(
          "org\\.apache\\.spark\\.(sql\\.execution\\.SQLExecutionThreadLocalCaptured"
              + "|sql\\.pipelines\\.|ml\\.|util\\.ThreadUtils\\$$)");

  private static final String SPARK_SQL = "org.apache.spark.sql.";
  private static final String SQL_EXECUTION = SPARK_SQL + "execution.SQLExecution$";

  /** The classes with which Delta analyzes the user's own statement. */
  private static final Pattern DELTA_ANALYSIS =
      Pattern.compile(
          Pattern.quote(TableFormats.DELTA)
              + "(DeltaAnalysis|ResolveDeltaMergeInto|util\\.AnalysisHelper)(\\$.*)?");

  /** The classes that plan a query only to print the plan. */
  private static final Set<String> PLAN_PRINTERS =
      Set.of(ExplainCommand.class.getName(), SparkConnectAnalyzeHandler.class.getName());

  /** The classes that run or keep a plan, also when one of the above has called them. */
  private static final Set<String> PLAN_USERS =
      Set.of(
          Analyzer.class.getName(),
          CacheManager.class.getName(),
          SparkConnectPlanner.class.getName(),
          SQL_EXECUTION);

  static final Frame USERS_TEXT = new Frame(CallStack.class, "asUsersText");

  /** The JVM cuts longer stack traces off. */
  private static final int MAX_TRACE_DEPTH = 1024;

  private CallStack() {}

  /**
   * Returns false if the thread is certainly not starting a streaming query now. Spark has no event
   * for a failed start, and programs call it directly.
   */
  public static boolean mayBeStartingStream(Thread thread) {
    StackTraceElement[] frames = thread.getStackTrace();
    return frames.length >= MAX_TRACE_DEPTH
        || Arrays.stream(frames)
            .anyMatch(
                it ->
                    it.getClassName().equals(START_STREAM.type().getName())
                        && it.getMethodName().equals(START_STREAM.method()));
  }

  /**
   * Returns whether a thread of one of the JDK's pools waits for its next task. Hive does not
   * expose its pools.
   */
  public static boolean isIdleInPool(Thread thread) {
    return thread.getState() == Thread.State.WAITING
        && Arrays.stream(thread.getStackTrace())
            .anyMatch(frame -> frame.getMethodName().equals("getTask"));
  }

  /**
   * Returns whether this thread is planning the statement that a client has sent. Returns false for
   * a statement nested in a script, command or procedure, and for one that a library runs
   * internally, for example to save an ML model. Those have the same thread and properties.
   */
  public static boolean isPlanningTopLevelStatement() {
    return SparkThreads.isOfRequest(Thread.currentThread())
        && !has(type -> NESTING_CLASSES.matcher(type).find());
  }

  /**
   * Returns whether the physical plan that this thread prepares is the root of its SQL execution.
   * Spark does not pass that to a rule, and a mark on the plan is lost if an extension replaces it.
   */
  public static boolean isPreparingRootOfExecution() {
    Predicate<StackWalker.StackFrame> beginsExecution =
        frame ->
            frame.getClassName().equals(SQL_EXECUTION)
                && frame.getMethodName().startsWith("withNewExecutionId");
    return StackWalker.getInstance()
        .walk(
            frames ->
                frames
                    .filter(
                        beginsExecution.or(
                            frame -> INNER_PLANS.stream().anyMatch(it -> it.matches(frame))))
                    .findFirst()
                    .filter(beginsExecution)
                    .isPresent());
  }

  /**
   * Returns whether Spark is building a relation of a request. SQL commands in it run then. The
   * request may be compressed, and does not say which part runs now.
   */
  public static boolean isInClientsRelation() {
    return CLIENTS_RELATION.isOnStack();
  }

  /**
   * Returns whether this thread has the local properties of the operation that it works for now.
   * Spark has passed them, or an action of Iceberg, such as a compaction, has started the thread
   * for itself. A thread of an unknown pool may have the properties of an earlier operation. A
   * passed value would be just as stale.
   */
  public static boolean hasPropertiesOfItsOperation() {
    // The pools of Iceberg that all users share have names with "iceberg-".
    boolean mayBeOfAction =
        !Thread.currentThread().getName().startsWith("iceberg-") && TaskContext.get() == null;
    return has(
        type ->
            type.equals(SQL_EXECUTION)
                || PASSES_PROPERTIES.matcher(type).lookingAt()
                || (mayBeOfAction && type.startsWith(TableFormats.ICEBERG + "spark.actions.")),
        (type, method) ->
            type.equals(SQL_EXECUTION)
                ? method.startsWith("$anonfun$withThreadLocalCaptured")
                : !type.endsWith(".ThreadUtils$") || method.startsWith("$anonfun$parmap"));
  }

  /** Returns whether an error has ended the analysis or the normalization. No hook sees that. */
  public static boolean isBeforeOptimizer(Throwable error) {
    return ExceptionUtils.getThrowableList(error).stream()
        .flatMap(it -> Arrays.stream(it.getStackTrace()))
        .anyMatch(
            it ->
                it.getClassName().startsWith(SPARK_SQL + "catalyst.analysis.")
                    || (it.getClassName().startsWith(QueryExecution.class.getName())
                        && it.getMethodName().startsWith("normalize")));
  }

  /**
   * Returns whether this thread normalizes, optimizes or plans a query. A rule can analyze another
   * plan then, and the analyzer is not told.
   */
  public static boolean isPastAnalysis() {
    return has(
            type -> type.startsWith(QueryExecution.class.getName()),
            (type, method) -> method.startsWith("normalize"))
        || INNER_PLANS.stream().anyMatch(Frame::isOnStack);
  }

  /** Returns whether a class of these packages is on the stack. A log event does not say so. */
  public static boolean isInPackages(Pattern packages) {
    return has(type -> packages.matcher(type).lookingAt());
  }

  /**
   * Returns whether the plan that this thread is making is only printed, and never runs. One
   * request can print one plan and run another.
   */
  public static boolean isPrintingPlan() {
    return StackWalker.getInstance()
        .walk(
            frames ->
                frames
                    .map(StackWalker.StackFrame::getClassName)
                    .filter(type -> PLAN_PRINTERS.contains(type) || PLAN_USERS.contains(type))
                    .findFirst()
                    .filter(PLAN_PRINTERS::contains)
                    .isPresent());
  }

  /**
   * Returns whether this thread makes a plan to list its files, or to print or store statistics.
   * Spark plans an ordinary query for that.
   */
  public static boolean isCollectingFilesOrStatistics() {
    return INPUT_FILES.isOnStack() || STATISTICS.isOnStack() || ANALYZE_SCHEMA.isOnStack();
  }

  /**
   * Returns whether Spark plans the next step of a recursive query, from its optimized plan. Its
   * operator submits the step without a hook.
   */
  public static boolean isInRecursion() {
    return RECURSION.isOnStack();
  }

  /**
   * Returns whether Spark finds or rebuilds the cache entries of all users, after a write. Spark's
   * commands start that without a hook.
   */
  public static boolean isRecaching() {
    return RECACHE.isOnStack() || RECACHE_PLAN.isOnStack();
  }

  /** Returns whether this thread adds a query to the cache. Programs call the cache directly. */
  public static boolean isAddingQueryToCache() {
    return CACHE_QUERY.isOnStack();
  }

  /**
   * Returns whether this thread normalizes a plan that somebody wants to cache. A lookup passes the
   * same plan.
   */
  public static boolean isComputingCacheKey() {
    return CACHE_REQUEST.isOnStack() && !CACHE_QUERY.isOnStack();
  }

  /**
   * Returns whether this thread adds, looks up, rebuilds or removes entries of the cache. The cache
   * has no hooks.
   */
  public static boolean isInCacheManager() {
    return has(CacheManager.class.getName()::equals);
  }

  /**
   * Returns whether Spark Connect moves a model between memory and its own temporary directory.
   * Some models use ordinary DataFrames for that.
   */
  public static boolean isInModelCache() {
    return has(MLCache.class.getName()::equals);
  }

  /**
   * Returns whether this thread infers the schema of a query such as {@code csv.`path`}. The file
   * format runs its own query for that.
   */
  public static boolean isResolvingQueryOnFiles() {
    return has(type -> type.startsWith(ResolveSQLOnFile.class.getName()));
  }

  /**
   * Returns whether this thread is inside {@code catalog.refreshTable}. That call has no plan node.
   */
  public static boolean isInRefreshTable() {
    return REFRESH_TABLE.isOnStack();
  }

  /** Returns whether JVM code lists the SQL settings. In a task, they are the task's properties. */
  public static boolean isListingSettings() {
    return ALL_SETTINGS.isOnStack();
  }

  /**
   * Returns whether this thread runs the subquery of a {@code TIMESTAMP AS OF}. Spark's analyzer
   * submits it as a plan of its own.
   */
  public static boolean isInTimeTravelSubquery() {
    return TIME_TRAVEL.isOnStack();
  }

  /**
   * Returns whether Spark resolves a view, or checks a subquery by itself. A check of the whole
   * plan follows. Spark passes no outer plan, and its analysis context does not cover these checks.
   */
  public static boolean isAnalyzingPartOfPlan() {
    return VIEW_RESOLUTION.isOnStack() || SUBQUERY_CHECK.isOnStack();
  }

  /**
   * Returns whether this thread is parsing the definition of a metric view. The parser gets only a
   * text, and the SQL functions that the view calls have the same origin.
   */
  public static boolean isInMetricViewPlanner() {
    return has(type -> type.endsWith(MetricViewNodes.PLANNER));
  }

  /**
   * Returns whether the stack contains a Spark command, a procedure call, or a catalog's {@code
   * refreshTable}. Looking up the table that a client wants to refresh does not count. No hook
   * surrounds them, so nothing could clear a flag.
   *
   * @param commands selects the commands to look for, by simple class name
   */
  public static boolean isInCommandProcedureOrRefresh(Predicate<String> commands) {
    Predicate<String> isCommand =
        type ->
            type.startsWith(SPARK_SQL) && commands.test(type.substring(type.lastIndexOf('.') + 1));
    return has(
            type -> type.endsWith("Procedure") || isCommand.test(type),
            (type, method) -> method.equals(isCommand.test(type) ? "run" : "call"))
        || (isInRefreshTable() && !isResolvingClientsRefresh());
  }

  private static boolean isResolvingClientsRefresh() {
    return CLIENTS_REFRESH.isOnStack() && RESOLVE_RELATION.isOnStack();
  }

  /**
   * Returns whether Delta or Iceberg is running an internal plan, such as a Delta log scan. The
   * text of a policy is no such plan, even if it is resolved for one, such as the source of a
   * MERGE. The formats do not mark their plans.
   */
  public static boolean isInDeltaOrIceberg() {
    return StackWalker.getInstance()
        .walk(
            frames ->
                frames
                    .takeWhile(frame -> !USERS_TEXT.matches(frame))
                    .map(StackWalker.StackFrame::getClassName)
                    .anyMatch(
                        type ->
                            type.startsWith(TableFormats.ICEBERG)
                                || type.equals("io.delta.tables.execution.VacuumTableCommand")
                                || (type.startsWith(TableFormats.DELTA)
                                    && !DELTA_ANALYSIS.matcher(type).matches())));
  }

  /**
   * Hides the callers from {@link #isInDeltaOrIceberg}. A flag would also hide the formats that
   * this work calls.
   */
  public static <T> T asUsersText(Supplier<T> work) {
    return work.get();
  }

  private static boolean has(Predicate<String> types) {
    return has(types, (type, method) -> true);
  }

  /**
   * Returns whether the current call stack contains a matching method.
   *
   * @param types tests each frame's class name. It runs first, because looking up a frame's method
   *     name is slow
   * @param method tests the class name and method name of each frame that passed {@code types}
   */
  private static boolean has(Predicate<String> types, BiPredicate<String, String> method) {
    return StackWalker.getInstance()
        .walk(
            frames ->
                frames
                    .filter(frame -> types.test(frame.getClassName()))
                    .anyMatch(frame -> method.test(frame.getClassName(), frame.getMethodName())));
  }
}
