package org.libra.spark.scheduling.diagnostics;

import java.lang.ref.WeakReference;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.connect.service.ExecuteKey;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.libra.spark.authorization.Caller;
import org.libra.spark.authorization.Disclosure;
import org.libra.spark.authorization.RequestContext;
import org.libra.spark.authorization.grants.Grants;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;

/** The causes and the log of one operation. They are redacted when a coordinator asks for them. */
public final class Diagnostics {
  static final String NO_LOG4J = "Spark does not use Log4j 2";

  private static final int MAX_OPERATIONS = 10_000;

  /** The number of logs, and of errors, that stay after their operations have ended. */
  private static final int MAX_TEXTS = 500;

  private static final Map<SparkKey, Diagnostics> BY_SPARK_KEY =
      BoundedMaps.withMaxSize(MAX_OPERATIONS, Diagnostics::isRunning);
  private static final Map<Key, Diagnostics> BY_KEY =
      BoundedMaps.withMaxSize(MAX_OPERATIONS, Diagnostics::isRunning);
  private static final Map<Diagnostics, List<Cause>> CAUSES = BoundedMaps.withMaxSize(MAX_TEXTS);
  private static final Map<Diagnostics, KeptLog> LOGS =
      BoundedMaps.withMaxSize(MAX_TEXTS, it -> it.owner().isRunning());

  private static volatile String logProblem;

  /** How coordinators name an operation. Clients choose its id, but not their user. */
  public record Key(String user, String operation) {}

  /** How Spark Connect names an operation. */
  record SparkKey(String sessionUser, String session, String operation) {
    static SparkKey of(UnaryOperator<String> properties) {
      return new SparkKey(
          properties.apply(DriverContext.SESSION_USER_PROPERTY),
          properties.apply(DriverContext.SESSION_ID_PROPERTY),
          properties.apply(DriverContext.OPERATION_ID_PROPERTY));
    }

    boolean isInSpark() {
      return SparkConnectService$.MODULE$
          .executionManager()
          .getExecuteHolder(new ExecuteKey(sessionUser, session, operation))
          .isDefined();
    }
  }

  private record KeptLog(Diagnostics owner, StatementLog log) {}

  final Disclosure disclosure = new Disclosure();
  final Caller caller;

  /** The statement's id in Spark's log. Null for a request without an operation. */
  final String id;

  private volatile WeakReference<RequestContext> request = new WeakReference<>(null);
  private volatile boolean hasLogged;
  private volatile boolean hidesLog;

  private Diagnostics(RequestContext context) {
    caller = context.caller();
    id = context.property(DriverContext.STATEMENT_PROPERTY);
  }

  /** Starts to collect logs, if that is possible. Call this once for each SparkContext. */
  public static void collectLogs(SparkContext context) {
    try {
      logProblem = LogHook.install(context);
    } catch (NoClassDefFoundError missing) {
      logProblem = NO_LOG4J;
    }
  }

  /** Returns why this server collects no logs; null if it does. */
  public static String logProblem() {
    return logProblem;
  }

  /** Starts to collect for a request. A repeated request continues what the first has begun. */
  static Diagnostics begin(SparkKey key, RequestContext context) {
    Diagnostics found;
    if (key.operation().isEmpty()) {
      found = new Diagnostics(context);
    } else {
      Diagnostics fresh = new Diagnostics(context);
      // A user can push an operation out of this map, and then repeat its request. Spark sends the
      // old error again, but no rule runs that would see its policies and views.
      if (Grants.current().hidesDataFrom(fresh.caller) && key.isInSpark()) {
        fresh.disclosure.restrict();
      }
      found = BY_SPARK_KEY.computeIfAbsent(key, it -> fresh);
      if (found.caller.name().equals(context.caller().name())) {
        String user = context.user() == null ? "anonymous" : context.user();
        BY_KEY.put(new Key(user, key.operation()), found);
      }
    }
    if (!found.isRunning()) {
      found.request = new WeakReference<>(context);
    }
    context.setDisclosure(found.disclosure);
    return found;
  }

  /** Returns null if the operation is not known. */
  static Diagnostics of(SparkKey key) {
    return BY_SPARK_KEY.get(key);
  }

  /** Returns the causes of an operation's error, the outermost first. */
  public static List<Cause> causesOf(Key key) {
    Diagnostics found = BY_KEY.get(key);
    List<Cause> causes = CAUSES.getOrDefault(found, List.of());
    return found == null || found.disclosure.isRestricted()
        ? Cause.withoutMessages(causes)
        : causes;
  }

  /** Returns the log of an operation; null if it is not known. */
  public static StatementLog logOf(Key key) {
    if (logProblem != null) {
      return new StatementLog(List.of(), 0, logProblem);
    }
    Diagnostics found = BY_KEY.get(key);
    if (found == null) {
      return null;
    }
    if (!found.hasLogged) {
      return StatementLog.EMPTY;
    }
    KeptLog kept = LOGS.get(found);
    if (kept == null) {
      return null;
    }
    return found.hidesLog || found.disclosure.isRestricted()
        ? kept.log.withoutMessages()
        : kept.log;
  }

  void setCauses(List<Cause> causes) {
    if (id != null) {
      CAUSES.put(this, causes);
    }
  }

  synchronized void add(StatementLog.Line line) {
    // Spark lists and reads the files of a table before any rule can see that a policy applies.
    // The user can read the log by then.
    hidesLog |= Grants.current().hasPolicyFor(caller);
    KeptLog before = LOGS.get(this);
    LOGS.put(
        this, new KeptLog(this, (before == null ? StatementLog.EMPTY : before.log).with(line)));
    hasLogged = true;
  }

  /** Hides the messages of the log, but not those of the causes. */
  synchronized void hideLog() {
    hidesLog = true;
  }

  private boolean isRunning() {
    RequestContext context = request.get();
    return context != null && context.hasLiveThread();
  }
}
