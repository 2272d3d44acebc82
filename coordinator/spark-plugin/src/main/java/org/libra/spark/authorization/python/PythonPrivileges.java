package org.libra.spark.authorization.python;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.spark.SparkEnv;
import org.apache.spark.api.python.PythonEvalType;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.expressions.PythonFuncExpression;
import org.apache.spark.sql.catalyst.expressions.PythonUDAF;
import org.apache.spark.sql.catalyst.expressions.PythonUDF;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.MapInArrow;
import org.apache.spark.sql.catalyst.plans.logical.MapInPandas;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.DriverContext;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.session.python.PythonSandbox;

/** Decides whether PYTHON is enough for a use of Python, or whether it needs CODE. */
public final class PythonPrivileges {
  /**
   * The values of {@link PythonEvalType} for scalar, map, grouped, cogrouped, aggregate and window
   * functions. They are numbers, as in a request, because Spark 4.1 lacks some of the names.
   */
  private static final Set<Integer> EVALUATION_TYPES =
      Set.of(
          100, 101, 200, 201, 202, 203, 204, 205, 206, 207, 209, 210, 215, 216, 217, 250, 251, 252,
          253, 254);

  /** Matches modules and plain files. The JVM would unpack a tar file, outside the sandbox. */
  private static final Pattern UPLOADS =
      Pattern.compile(
          "pyfiles/\\w[\\w.+-]*\\.(py|zip|egg)|files/(?!.*\\.(?i:tar|tgz|tar\\.gz|jar)$)\\w[\\w"
              + " .+-]*");

  /** With this setting, Spark's count of the rows that a worker has got is not exact. */
  private static final String PIPELINED = "spark.python.udf.pipelined.enabled";

  /** Coordinators name the Spark user of a client's session after the session's owner. */
  private static final String CLIENT_PREFIX = "client.";

  private PythonPrivileges() {}

  /** Returns the privileges to send a function of this evaluation type. */
  public static List<RequiredPrivilege> toSend(int evaluationType, Caller user) {
    return EVALUATION_TYPES.contains(evaluationType)
        ? inSandbox(user)
        : beyondSandbox("use a Python table function, data source or streaming callback", user);
  }

  /**
   * Returns the privileges to give a temporary function this name. In Spark 4.1, whose built-in
   * functions have no schema, it would replace one of them for all plans of the session.
   */
  public static List<RequiredPrivilege> toName(String name, Caller user) {
    String key = name.toLowerCase(Locale.ROOT);
    return FunctionRegistry$.MODULE$
            .builtin()
            .listFunction()
            .exists(it -> it.database().isEmpty() && it.funcName().equals(key))
        ? RequiredPrivilege.missingWithoutCode(
            user,
            "replace the built-in function " + key,
            "The views of other users would call the replacement")
        : List.of();
  }

  /** Returns the privileges to upload an artifact that is not data. */
  public static List<RequiredPrivilege> toUpload(String name, Caller user) {
    return UPLOADS.matcher(name).matches()
        ? inSandbox(user)
        : beyondSandbox(
            "upload anything but Python modules and plain files with simple names", user);
  }

  /**
   * Returns the privileges for an expression in a plan.
   *
   * @param user the caller, or the creator of the global temporary view that has the function
   */
  public static List<RequiredPrivilege> toRun(
      PythonFuncExpression function, Caller user, SQLConf settings) {
    if (!PythonSandbox.isOn()) {
      return inSandbox(user);
    }
    List<RequiredPrivilege> needs = new ArrayList<>(toSend(function.evalType(), user));
    // The function's user and the session's owner both have code in the worker, which could keep or
    // change another user's rows.
    for (Caller author : List.of(user, ownerOfSession())) {
      if (!author.name().equals(Caller.current().name())) {
        needs.addAll(beyondSandbox("run a Python function in the query of another user", author));
      }
    }
    if (!(function instanceof PythonUDF || function instanceof PythonUDAF)
        || !function.func().pythonExec().equals(PythonSandbox.EXECUTABLE)) {
      needs.add(RequiredPrivilege.toRunCode(user));
    }
    if (function.evalType() == PythonEvalType.SQL_BATCHED_UDF()
        && !settings.getConfString(arrowKey(), "true").strip().equalsIgnoreCase("true")) {
      needs.addAll(beyondSandbox("run a Python function while " + arrowKey() + " is false", user));
    }
    if (settings.pythonUDFProfiler().isDefined()) {
      needs.addAll(withSetting(SQLConf.PYTHON_UDF_PROFILER().key(), user));
    }
    if (settings.pythonWorkerLoggingEnabled()) {
      needs.addAll(withSetting(SQLConf.PYTHON_WORKER_LOGGING_ENABLED().key(), user));
    }
    return needs;
  }

  /** Returns the privileges for a node of a plan, besides those for its functions. */
  public static List<RequiredPrivilege> toRun(LogicalPlan node, Caller user) {
    boolean isBarrier =
        (node instanceof MapInPandas pandas && pandas.isBarrier())
            || (node instanceof MapInArrow arrow && arrow.isBarrier());
    return isBarrier ? beyondSandbox("use barrier mode", user) : List.of();
  }

  /** Returns the setting that makes plain UDFs exchange Arrow batches, and not pickles. */
  public static String arrowKey() {
    return SQLConf.PYTHON_UDF_ARROW_ENABLED().key();
  }

  private static Caller ownerOfSession() {
    String id = DriverContext.localProperty(DriverContext.SESSION_USER_PROPERTY);
    return id != null && id.startsWith(CLIENT_PREFIX)
        ? Grants.current().lookUpUser(id.substring(CLIENT_PREFIX.length()))
        : Caller.current();
  }

  private static List<RequiredPrivilege> withSetting(String key, Caller user) {
    return beyondSandbox("run a Python function with the setting " + key, user);
  }

  private static List<RequiredPrivilege> inSandbox(Caller user) {
    String problem = PythonSandbox.problem();
    if (problem.isEmpty() && SparkEnv.get().conf().getBoolean(PIPELINED, false)) {
      problem = PIPELINED + " is true";
    }
    return problem.isEmpty()
        ? List.of(RequiredPrivilege.toRunPython(user))
        : needCode(
            "use Python on this server", "PYTHON does not count here (" + problem + ")", user);
  }

  private static List<RequiredPrivilege> beyondSandbox(String action, Caller user) {
    return needCode(action, "The privilege PYTHON does not cover that", user);
  }

  /** Requires CODE. Only a user who has PYTHON is also told why PYTHON is not enough. */
  private static List<RequiredPrivilege> needCode(String action, String reason, Caller user) {
    List<RequiredPrivilege> needs = new ArrayList<>(List.of(RequiredPrivilege.toRunCode(user)));
    if (Grants.current().mode == Grants.Mode.ON
        && Grants.current().allows(RequiredPrivilege.toRunPython(user))) {
      needs.addAll(RequiredPrivilege.missingWithoutCode(user, action, reason));
    }
    return needs;
  }
}
