package org.libra.spark;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.google.common.cache.CacheBuilder;
import java.io.IOException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.CreateDataFrameViewCommand;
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
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.execution.python.UserDefinedPythonTableFunction;
import scala.Option;

/**
 * The calls that create objects of which Spark does not keep the definition: views of DataFrames and of files, and
 * functions with code of the client. They are repeated as they came.
 */
final class SessionCalls {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final int MAX_NOTED = 1_000;
  /** A call can wait this long for its end while other statements of the session end. */
  private static final Duration NOTED_FOR = Duration.ofMinutes(10);
  /** Only SQL with these words is parsed. */
  private static final Pattern WORTH_PARSING =
      Pattern.compile("\\b(?:TEMP(?:ORARY)?\\s+VIEW|ADD\\s+(?:JAR|FILE|ARCHIVE)S?)\\b", Pattern.CASE_INSENSITIVE);

  /**
   * A call.
   *
   * @param value what {@link #repeat} needs
   * @param text all names that the call may contain, in lower case
   */
  record Call(String value, String text) {}

  private final SessionHolder holder;
  /** By kind and name. A call that fails creates nothing, so nobody takes it. */
  private final Map<String, Call> noted =
      CacheBuilder.newBuilder().maximumSize(MAX_NOTED).expireAfterWrite(NOTED_FOR).<String, Call>build().asMap();
  /** The global temporary views that the session has tried to create. */
  private final Set<String> globalViews = ConcurrentHashMap.newKeySet();
  /** What cannot be kept, with the reason. */
  private final Map<String, String> lost = new ConcurrentHashMap<>();

  SessionCalls(SessionHolder holder) {
    this.holder = holder;
  }

  private static Call of(Command command) {
    String value = JSON.createObjectNode().put("command", command.toByteArray()).toString();
    return new Call(value, text(value));
  }

  private static Call of(String sql) {
    String value = JSON.createObjectNode().put("sql", sql).toString();
    return new Call(value, text(value));
  }

  /** The names in a call, as far as they matter. */
  static String text(String value) {
    try {
      ObjectNode json = (ObjectNode) JSON.readTree(value);
      String text =
          json.has("sql")
              ? json.path("sql").asText()
              : new String(json.path("command").binaryValue(), StandardCharsets.UTF_8);
      return text.toLowerCase(Locale.ROOT);
    } catch (IOException error) {
      throw new IllegalArgumentException("not a call: " + value, error);
    }
  }

  /** False if {@link #note} certainly finds nothing in the plan. */
  static boolean mayCreate(Plan plan) {
    return !plan.hasRoot() || WORTH_PARSING.matcher(plan.getRoot().getSql().getQuery()).find();
  }

  @SuppressWarnings("deprecation") // Spark 3.5 clients send the text in the old field.
  void note(Plan sent) {
    Plan plan;
    try {
      plan = ClientPlans.unpacked(sent);
    } catch (IOException unreadable) {
      // If it creates an object, that object is named as lost.
      return;
    }
    if (plan.hasRoot()) {
      noteSql(plan.getRoot().getSql().getQuery());
      return;
    }
    Command command = plan.getCommand();
    switch (command.getCommandTypeCase()) {
      case CREATE_DATAFRAME_VIEW -> {
        CreateDataFrameViewCommand view = command.getCreateDataframeView();
        if (view.getIsGlobal()) {
          globalViews.add(view.getName());
        } else {
          note("view", view.getName(), of(command));
        }
      }
      case REGISTER_FUNCTION -> note("function", command.getRegisterFunction().getFunctionName(), of(command));
      case REGISTER_TABLE_FUNCTION ->
          note("function", command.getRegisterTableFunction().getFunctionName(), of(command));
      case SQL_COMMAND -> {
        SqlCommand sql = command.getSqlCommand();
        noteSql(sql.getInput().hasSql() ? sql.getInput().getSql().getQuery() : sql.getSql());
      }
      case REGISTER_DATA_SOURCE ->
          lost.put("data source " + command.getRegisterDataSource().getName(), "Spark cannot hand it over");
      case CHECKPOINT_COMMAND -> lost.put("checkpoints", "their rows are on the server");
      case STREAMING_QUERY_LISTENER_BUS_COMMAND ->
          lost.put("listeners of streaming queries", "they belong to the server");
      case ML_COMMAND -> lost.put("models", "they are in the server's memory; save them");
      default -> {}
    }
  }

  /** Of all SQL, only views of files have to be repeated. Global views and added files cannot be kept. */
  private void noteSql(String sql) {
    if (!WORTH_PARSING.matcher(sql).find()) {
      return;
    }
    try {
      LogicalPlan plan = holder.session().sessionState().sqlParser().parsePlan(sql);
      if (plan instanceof CreateTempViewUsing view && !view.global()) {
        note("view", view.tableIdent().table(), of(sql));
      } else if (plan instanceof CreateTempViewUsing view) {
        globalViews.add(view.tableIdent().table());
      } else if (plan instanceof CreateViewCommand view && view.viewType() == GlobalTempView$.MODULE$) {
        globalViews.add(view.name().table());
      } else if (plan instanceof AddJarsCommand || plan instanceof AddFilesCommand || plan instanceof AddArchivesCommand) {
        lost.put("files of ADD JAR, ADD FILE and ADD ARCHIVE", "only the server has them; add them again");
      }
    } catch (Exception unreadable) {
      // The client gets Spark's own error.
    }
  }

  private void note(String kind, String name, Call call) {
    noted.put(kind + " " + name.toLowerCase(Locale.ROOT), call);
  }

  /** The call that has created the object. Null if there was none. */
  Call take(String kind, String name) {
    return noted.remove(kind + " " + name.toLowerCase(Locale.ROOT));
  }

  /** Adds to the log what cannot be kept. */
  void addLosses(SessionLog log) {
    for (String what : Set.copyOf(lost.keySet())) {
      log.setLoss(what, lost.remove(what));
    }
    for (String name : globalViews) {
      boolean exists = holder.session().sessionState().catalog().getRawGlobalTempView(name).isDefined();
      log.setLoss("global temporary view " + name, exists ? "it belongs to the server" : null);
    }
  }

  /** Makes a call again. */
  void repeat(String value) throws Exception {
    ObjectNode json = (ObjectNode) JSON.readTree(value);
    SparkSession session = holder.session();
    if (json.has("sql")) {
      session.sql(json.path("sql").asText());
      return;
    }
    Command command = Command.parseFrom(json.path("command").binaryValue());
    SparkConnectPlanner planner = new SparkConnectPlanner(holder, Option.empty());
    if (command.hasCreateDataframeView()) {
      CreateDataFrameViewCommand view = command.getCreateDataframeView();
      Dataset<Row> rows = Dataset$.MODULE$.ofRows(session, planner.transformRelation(view.getInput()));
      rows.createOrReplaceTempView(view.getName());
    } else if (command.hasRegisterFunction()) {
      String kind =
          switch (command.getRegisterFunction().getFunctionCase()) {
            case PYTHON_UDF -> "PythonUDF";
            case JAVA_UDF -> "JavaUDF";
            default -> "ScalaUDF";
          };
      call(planner, "handleRegister" + kind, command.getRegisterFunction());
    } else if (command.hasRegisterTableFunction()) {
      Object function = call(planner, "createPythonUserDefinedTableFunction", command.getRegisterTableFunction());
      String name = command.getRegisterTableFunction().getFunctionName();
      session.udtf().registerPython(name, (UserDefinedPythonTableFunction) function);
    } else {
      throw new IllegalArgumentException("unknown call: " + command.getCommandTypeCase());
    }
  }

  /** Calls a private method of the planner. The public ones need an operation of a client. */
  private static Object call(SparkConnectPlanner planner, String name, Object argument) throws Exception {
    Method method = SparkConnectPlanner.class.getDeclaredMethod(name, argument.getClass());
    method.setAccessible(true);
    return method.invoke(planner, argument);
  }
}
