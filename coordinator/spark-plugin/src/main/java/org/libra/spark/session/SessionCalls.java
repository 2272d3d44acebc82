package org.libra.spark.session;

import com.google.common.cache.CacheBuilder;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.CreateDataFrameViewCommand;
import org.apache.spark.connect.proto.MlCommand;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.SqlCommand;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.analysis.GlobalTempView$;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.Dataset$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.planner.SparkConnectPlanner;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.execution.command.AddArchivesCommand;
import org.apache.spark.sql.execution.command.AddFilesCommand;
import org.apache.spark.sql.execution.command.AddJarsCommand;
import org.apache.spark.sql.execution.command.CreateFunctionCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.execution.python.UserDefinedPythonTableFunction;
import org.libra.spark.common.SqlTokens;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.parameters.GregorianLiterals;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.SessionObjectFormats.RecordedCall;
import org.libra.spark.protocol.SessionObjectFormats.Sender;
import org.libra.spark.request.ConnectPlans;
import scala.Option;

/**
 * Records the requests that create temporary views over DataFrames or files, and non-SQL functions.
 * Spark keeps no definition of these objects, so another server can restore them only by replaying
 * the requests.
 */
final class SessionCalls {
  private static final int MAX_PENDING = 1_000;

  /** How long to keep a recorded request while waiting for its view or function to appear. */
  private static final Duration PENDING_FOR = Duration.ofMinutes(10);

  private static final Pattern CREATE = word("CREATE");
  private static final Pattern TEMPORARY = word("TEMP|TEMPORARY");
  private static final Pattern ADD = word("ADD");
  private static final Pattern FILE = word("JARS?|FILES?|ARCHIVES?");

  /**
   * This pattern is applied to the text of SQL scripts and {@code EXECUTE IMMEDIATE}, because the
   * parsed plan does not show their nested statements.
   */
  private static final Pattern ADDS_FILES = word("ADD\\s+(?:JAR|FILE|ARCHIVE)S?");

  private final SessionHolder holder;

  /**
   * The recorded requests, by the kind and name of the object that they create. If a request fails,
   * its entry expires unused.
   */
  private final Map<String, RecordedCall> pending =
      CacheBuilder.newBuilder()
          .maximumSize(MAX_PENDING)
          .expireAfterWrite(PENDING_FOR)
          .<String, RecordedCall>build()
          .asMap();

  /** The global temporary views of the session that its log names as lost. */
  private final Set<String> globalViews = ConcurrentHashMap.newKeySet();

  /** The objects that cannot be restored on another server, each with the reason. */
  private final Map<String, String> lost = new ConcurrentHashMap<>();

  SessionCalls(SessionHolder holder) {
    this.holder = holder;
  }

  private static Pattern word(String words) {
    return Pattern.compile("\\b(?:" + words + ")\\b", Pattern.CASE_INSENSITIVE);
  }

  private static RecordedCall of(Command command, Sender sender) {
    return new RecordedCall(null, command.toByteArray(), null, sender);
  }

  private static RecordedCall of(String sql, Sender sender) {
    return new RecordedCall(sql, null, null, sender);
  }

  /**
   * Returns what a recorded request depends on.
   *
   * @param name the name of the object that the request has created
   * @param value the request as JSON, as stored in the session's log
   */
  static SessionLog.Call dependencies(String name, String value) {
    try {
      RecordedCall call = Json.read(value, RecordedCall.class);
      StringBuilder text =
          new StringBuilder(
              call.sql() != null ? call.sql() : new String(call.command(), StandardCharsets.UTF_8));
      boolean readsPredecessor = false;
      for (String view :
          call.fingerprint() == null ? List.<String>of() : call.fingerprint().tempViewsRead()) {
        text.append(' ').append(view);
        readsPredecessor |= view.equalsIgnoreCase(name);
      }
      return new SessionLog.Call(text.toString().toLowerCase(Locale.ROOT), readsPredecessor);
    } catch (IOException error) {
      throw new IllegalArgumentException("not a call: " + value, error);
    }
  }

  /**
   * Returns whether the plan may create a session object, such as a temporary view. If not, callers
   * can skip the slower {@link #record}.
   */
  static boolean mayCreate(Plan plan) {
    return !plan.hasRoot() || isWorthParsing(plan.getRoot().getSql().getQuery());
  }

  /**
   * A fast pre-check: returns whether the SQL may create a temporary object or add a file. Keywords
   * are matched separately, because SQL comments can stand between them.
   */
  private static boolean isWorthParsing(String sql) {
    return (TEMPORARY.matcher(sql).find() && CREATE.matcher(sql).find())
        || (ADD.matcher(sql).find() && FILE.matcher(sql).find());
  }

  @SuppressWarnings("deprecation") // Spark 3.5 clients send the text in the old field.
  void record(Plan sent, Sender sender) {
    Plan plan;
    try {
      plan = ConnectPlans.decompress(sent);
    } catch (IOException unreadable) {
      // Skip a plan that cannot be decompressed. Any view or function that it creates is later
      // reported as not restorable.
      return;
    }
    if (plan.hasRoot()) {
      recordSql(plan.getRoot().getSql().getQuery(), sender);
      return;
    }
    Command command = plan.getCommand();
    switch (command.getCommandTypeCase()) {
      case CREATE_DATAFRAME_VIEW -> {
        CreateDataFrameViewCommand view = command.getCreateDataframeView();
        if (!view.getIsGlobal()) {
          record("view", unquoted(view.getName()), of(command, sender));
        }
      }
      case REGISTER_FUNCTION ->
          record("function", command.getRegisterFunction().getFunctionName(), of(command, sender));
      case REGISTER_TABLE_FUNCTION ->
          record(
              "function",
              command.getRegisterTableFunction().getFunctionName(),
              of(command, sender));
      case SQL_COMMAND -> {
        SqlCommand sql = command.getSqlCommand();
        recordSql(
            sql.getInput().hasSql() ? sql.getInput().getSql().getQuery() : sql.getSql(), sender);
      }
      case REGISTER_DATA_SOURCE ->
          lost.put(
              "data source " + command.getRegisterDataSource().getName(),
              "Spark cannot move it to another server");
      case CHECKPOINT_COMMAND -> lost.put("checkpoints", "their rows are on the server");
      case STREAMING_QUERY_LISTENER_BUS_COMMAND -> recordListeners();
      case STREAMING_QUERY_MANAGER_COMMAND -> {
        if (command.getStreamingQueryManagerCommand().hasAddListener()) {
          recordListeners();
        }
      }
      case CREATE_RESOURCE_PROFILE_COMMAND ->
          lost.put("resource profiles", "they exist only on the original server; build them again");
      case ML_COMMAND -> {
        // PySpark cleans the cache of models at each exit, also if it has never had one.
        MlCommand ml = command.getMlCommand();
        if (!ml.hasCleanCache() && !ml.hasDelete() && !ml.hasGetCacheInfo()) {
          lost.put("models", "they are in the server's memory; save them");
        }
      }
      default -> {}
    }
  }

  /**
   * Removes the backquotes from a view's name, as Spark does when it registers a DataFrame as a
   * view.
   */
  private String unquoted(String name) {
    try {
      return name.contains("`")
          ? holder.session().sessionState().sqlParser().parseTableIdentifier(name).table()
          : name;
    } catch (Exception unreadable) {
      // Keep a name that cannot be parsed. Spark reports the syntax error when it runs the request.
      return name;
    }
  }

  /**
   * Records SQL that creates a temporary view or a class-based temporary function. Global views and
   * added files are recorded as not restorable.
   */
  private void recordSql(String sql, Sender sender) {
    if (!isWorthParsing(sql)) {
      return;
    }
    try {
      LogicalPlan plan = holder.session().sessionState().sqlParser().parsePlan(sql);
      if (plan instanceof CreateTempViewUsing view && !view.global()) {
        record("view", view.tableIdent().table(), of(sql, sender));
      } else if (plan instanceof CreateViewCommand view
          && view.viewType() != GlobalTempView$.MODULE$) {
        // Record the SQL, because Spark discards the view's text if
        // spark.sql.legacy.storeAnalyzedPlanForView is on.
        record("view", view.name().table(), of(sql, sender));
      } else if (plan instanceof CreateFunctionCommand function && function.isTemp()) {
        record("function", function.identifier().funcName(), of(sql, sender));
      } else if (plan instanceof AddJarsCommand
          || plan instanceof AddFilesCommand
          || plan instanceof AddArchivesCommand) {
        recordAddedFiles();
      } else if (SparkClasses.isScriptOrExecuteImmediate(plan.nodeName())) {
        String text = new SqlTokens(sql).withoutComments();
        if (ADDS_FILES.matcher(text).find()) {
          recordAddedFiles();
        }
      }
    } catch (Exception unreadable) {
      // Ignore SQL that cannot be parsed. Spark reports the syntax error when it runs the
      // statement.
    }
  }

  private void recordListeners() {
    lost.put("listeners of streaming queries", "they exist only on the original server");
  }

  private void recordAddedFiles() {
    lost.put(
        "files of ADD JAR, ADD FILE and ADD ARCHIVE",
        "they exist only on the original server;" + " add them again");
  }

  private void record(String kind, String name, RecordedCall call) {
    pending.put(kind + " " + name.toLowerCase(Locale.ROOT), call);
  }

  /**
   * Removes and returns the recorded request that created the view or function; null if none was
   * recorded.
   */
  RecordedCall take(String kind, String name) {
    return pending.remove(kind + " " + name.toLowerCase(Locale.ROOT));
  }

  /** Records in the session log which objects cannot be restored. */
  void addLosses(SessionLog log) {
    for (String what : Set.copyOf(lost.keySet())) {
      log.setLoss(what, lost.remove(what));
    }
    Set<String> present = GlobalTempViewsByUser.namesCreatedIn(holder.session());
    globalViews.addAll(present);
    for (String name : globalViews) {
      log.setLoss(
          "global temporary view " + name,
          present.contains(name) ? "it exists only on the original server" : null);
    }
    globalViews.retainAll(present);
    boolean hasPipelines = holder.dataflowGraphRegistry().getAllDataflowGraphs().nonEmpty();
    log.setLoss(
        "pipelines",
        hasPipelines ? "they exist only on the original server; define them" + " again" : null);
  }

  /** Replays a recorded request in this session. Call this within {@link Replays#run}. */
  void repeat(RecordedCall recorded) throws Exception {
    SparkSession session = holder.session();
    if (recorded.sql() != null) {
      session.sql(recorded.sql());
      return;
    }
    Command command =
        (Command) GregorianLiterals.forSpark(Command.parseFrom(recorded.command()), plan -> plan);
    SparkConnectPlanner planner = new SparkConnectPlanner(holder, Option.empty());
    if (command.hasCreateDataframeView()) {
      CreateDataFrameViewCommand view = command.getCreateDataframeView();
      Dataset<Row> rows =
          Dataset$.MODULE$.ofRows(session, planner.transformRelation(view.getInput()));
      rows.createOrReplaceTempView(view.getName());
    } else if (command.hasRegisterFunction()) {
      PrivateMembers.registerFunction(planner, command.getRegisterFunction());
    } else if (command.hasRegisterTableFunction()) {
      UserDefinedPythonTableFunction function =
          PrivateMembers.toPythonTableFunction(planner, command.getRegisterTableFunction());
      String name = command.getRegisterTableFunction().getFunctionName();
      session.udtf().registerPython(name, function);
    } else {
      throw new IllegalArgumentException("unknown call: " + command.getCommandTypeCase());
    }
  }
}
