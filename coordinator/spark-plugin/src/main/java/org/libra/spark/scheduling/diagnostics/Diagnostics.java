package org.libra.spark.scheduling.diagnostics;

import java.util.List;
import java.util.Objects;
import org.apache.spark.SparkContext;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import org.libra.spark.request.Disclosure;
import org.libra.spark.request.RequestContext;

/** The causes and the log of one operation. They are redacted when a coordinator asks for them. */
public final class Diagnostics {
  static final String NO_LOG4J = "Spark does not use Log4j 2";

  private static final int MAX_OPERATIONS = 10_000;

  /** The number of logs, and of errors, that stay after their operations have ended. */
  private static final int MAX_TEXTS = 500;

  private static final Attachment<Diagnostics> DIAGNOSTICS = Attachment.keptFor(MAX_OPERATIONS);
  private static final Attachment<List<Cause>> CAUSES = Attachment.keptFor(MAX_TEXTS);
  private static final Attachment<StatementLog> LOG = Attachment.keptFor(MAX_TEXTS);

  private static volatile String logProblem;

  /** How coordinators name an operation. Clients choose its id, but not their user. */
  public record Key(String user, String operation) {}

  final Disclosure disclosure = new Disclosure();
  final Caller caller;

  /** The statement's id in Spark's log. Null for a request without an operation. */
  final String id;

  private final Operation operation;
  private final String user;
  private volatile boolean hasLogged;
  private volatile boolean hidesLog;

  private Diagnostics(Operation operation, RequestContext context) {
    this.operation = operation;
    user = context.user() == null ? "anonymous" : context.user();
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
  static Diagnostics begin(Operation operation, RequestContext context) {
    Diagnostics fresh = new Diagnostics(operation, context);
    Operation.Key key = operation.key();
    // Restrict an operation that Spark already knows. A user can get its record evicted and repeat
    // the request. Spark then resends the old error, but no rule runs that would detect policies
    // and views.
    if (Grants.current().hidesDataFrom(fresh.caller)
        && DriverContext.connectExecution(key.sessionUser(), key.session(), key.id()) != null) {
      fresh.disclosure.restrict();
    }
    Diagnostics found = operation.getOrAttach(DIAGNOSTICS, () -> fresh);
    context.setDisclosure(found.disclosure);
    return found;
  }

  /** Returns null if the operation is not known. */
  static Diagnostics of(Operation operation) {
    return operation.get(DIAGNOSTICS);
  }

  /** Returns the diagnostics from the last session that ran the statement, or null. */
  private static Diagnostics of(Key key) {
    Diagnostics last = null;
    for (Operation operation : Operations.withId(key.operation())) {
      Diagnostics found = of(operation);
      if (found != null && found.user.equals(key.user())) {
        last = found;
      }
    }
    return last;
  }

  /** Returns the causes of an operation's error, the outermost first. */
  public static List<Cause> causesOf(Key key) {
    Diagnostics found = of(key);
    List<Cause> causes = found == null ? null : found.operation.get(CAUSES);
    if (causes == null) {
      return List.of();
    }
    return found.disclosure.isRestricted() ? Cause.withoutMessages(causes) : causes;
  }

  /** Returns the log of an operation; null if it is not known. */
  public static StatementLog logOf(Key key) {
    if (logProblem != null) {
      return new StatementLog(List.of(), 0, logProblem);
    }
    Diagnostics found = of(key);
    if (found == null) {
      return null;
    }
    if (!found.hasLogged) {
      return StatementLog.EMPTY;
    }
    StatementLog kept = found.operation.get(LOG);
    if (kept == null) {
      return null;
    }
    return found.hidesLog || found.disclosure.isRestricted() ? kept.withoutMessages() : kept;
  }

  void setCauses(List<Cause> causes) {
    if (id != null) {
      operation.attach(CAUSES, causes);
    }
  }

  synchronized void add(StatementLog.Line line) {
    // Spark lists and reads the files of a table before any rule can see that a policy applies.
    // The user can read the log by then.
    hidesLog |= Grants.current().hasPolicyFor(caller);
    StatementLog before = Objects.requireNonNullElse(operation.get(LOG), StatementLog.EMPTY);
    operation.attach(LOG, before.with(line));
    hasLogged = true;
  }

  /** Hides the messages of the log, but not those of the causes. */
  synchronized void hideLog() {
    hidesLog = true;
  }
}
