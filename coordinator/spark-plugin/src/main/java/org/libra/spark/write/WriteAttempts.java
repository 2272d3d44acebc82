package org.libra.spark.write;

import java.io.IOException;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import org.apache.spark.SparkContext$;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Plan;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.write.WriteAttempt.Gate;
import org.libra.spark.write.WriteAttempt.Grant;
import org.libra.spark.write.WriteAttempt.State;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Finds the {@link WriteAttempt} of a thread, and makes it wait for its commit grant. With a grant,
 * its locks no longer time out.
 *
 * <p>A write that is a whole operation is <i>guarded</i>: the registry records its grant on its
 * statement, and refuses it if the statement has moved on.
 *
 * <p><b>Invariant:</b> a guarded write makes no visible change without a grant. So each change
 * begins in this class.
 */
public final class WriteAttempts {
  /** Makes an empty receipt, for a commit that no other server can look up. */
  public static final Callable<String> NO_RECEIPT = () -> "";

  private static final Logger LOG = LoggerFactory.getLogger(WriteAttempts.class);

  private static final Attachment<WriteAttempt> ATTEMPT = Attachment.keptFor(100_000);

  private WriteAttempts() {}

  /** Starts the attempt of an operation. Ignores all other requests. */
  public static void onRequest(Object message, Operation operation) {
    if (message instanceof ExecutePlanRequest request) {
      operation.getOrAttach(ATTEMPT, () -> new WriteAttempt(request.getPlan()));
    } else if (message instanceof AnalyzePlanRequest && operation.isNamed()) {
      // Like a script, an analysis can run several commands, and is never repeated.
      operation
          .getOrAttach(ATTEMPT, () -> new WriteAttempt(Plan.getDefaultInstance()))
          .markScript();
    }
  }

  /** Like {@link #onRequest(Object, Operation)}, for a request that has not come through gRPC. */
  public static void onRequest(ExecutePlanRequest request) {
    var key =
        new Operation.Key(
            request.getUserContext().getUserId(), request.getSessionId(), request.getOperationId());
    onRequest(request, Operations.open(key, null, () -> false));
  }

  /** Returns the attempt of an operation. An unknown one is not stored. */
  public static WriteAttempt of(Operation operation) {
    return Objects.requireNonNullElseGet(operation.get(ATTEMPT), WriteAttempt::new);
  }

  /** Like {@link #of(Operation)}, for the key {@code SESSION/OPERATION}. */
  public static WriteAttempt of(String key) {
    String[] parts = key.split("/", 2);
    return of(Operations.find(parts[0], parts[1]));
  }

  private static String user() {
    return String.valueOf(DriverContext.localProperty(DriverContext.SESSION_USER_PROPERTY));
  }

  private static WriteAttempt stored() {
    return Operations.ofThread().getOrAttach(ATTEMPT, WriteAttempt::new);
  }

  /**
   * Returns the attempt that records this thread's changes. A streaming query records none: its
   * statement says "unknown" from its start on.
   */
  public static WriteAttempt current() {
    boolean isStream = DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) != null;
    return isStream ? new WriteAttempt() : of(Operations.findOfThread());
  }

  /** Returns the attempt whose state this thread changes. That needs the client's job group. */
  public static WriteAttempt ofClient() {
    return DriverContext.clientOperationId().isEmpty()
        ? new WriteAttempt()
        : of(Operations.findOfThread());
  }

  /** Registers this thread's operation as a single write. */
  public static WriteAttempt register() {
    WriteAttempt attempt = stored();
    attempt.register();
    Operations.ofThread().runWhile(attempt::isRunning);
    return attempt;
  }

  /**
   * Tells the registry that this thread's operation is guarded. Does not wait for the answer.
   *
   * @param createdTable the full name of the table that it creates or replaces; empty if none
   * @param directory that of the one table whose rows it changes; empty if it can change more
   */
  public static void guard(List<String> createdTable, String directory) {
    boolean isFromLibra = DriverContext.localProperty(LockRegistries.ID_PROPERTY) != null;
    if (isFromLibra && stored().guard(user(), createdTable)) {
      DriverContext.setLocalProperty(DriverContext.GUARDED_PROPERTY, "true");
      LockRegistries.OF_PROCESS.current().reportGuarded(directory);
    }
  }

  /**
   * Call this if the table has rejected a write that has had no effect, and that will run again.
   * Libra can then repeat the write if this server hangs, without confirmed termination.
   */
  public static void returnGrant() {
    Gate gate = gate();
    if (gate != null) {
      gate.grant = Grant.NONE;
      LockRegistries.OF_PROCESS.current().returnGrant();
    }
  }

  /** Counts a run that follows a conflict, and tells the registry. Does not wait for the answer. */
  public static void beginRerun() {
    int reruns = current().beginRerun();
    if (gate() != null) {
      LockRegistries.OF_PROCESS.current().reportReruns(reruns);
    }
  }

  /** Returns null if this thread's operation is not guarded. */
  private static Gate gate() {
    // With GUARDED_PROPERTY, a write needs a grant even if its attempt is no longer known.
    return DriverContext.localProperty(DriverContext.GUARDED_PROPERTY) == null
        ? of(Operations.findOfThread()).gates.get(user())
        : stored().gates.computeIfAbsent(user(), it -> new Gate(null));
  }

  /** Returns the table name that was passed to {@link #guard}. Call this only to make a receipt. */
  public static List<String> createdTable() {
    return gate().createdTable;
  }

  /**
   * Waits for the grant. Throws Spark's kind of error if it is refused, or the wait is cancelled.
   *
   * @param locks the locks under which files will change
   * @param receipt makes the text with which another server finds the commit in the table's log
   * @throws IOException if one of the locks is lost
   */
  public static void awaitGrant(List<LockRegistryClient.Lock> locks, Callable<String> receipt)
      throws IOException {
    Gate gate = gate();
    if (gate == null || gate.grant == Grant.FINAL) {
      awaitGrantForLocks(locks);
      return;
    }
    gate.ask(
        () -> make(receipt),
        text -> {
          Errors.Action request = () -> LockRegistries.OF_PROCESS.current().awaitGrant(locks, text);
          Errors.orThrow(() -> LockWaits.awaitCancellably(request));
        });
  }

  /** Like {@link #awaitGrant}, for work that changes no table. The statement stays repeatable. */
  public static void awaitGrantForLocks(List<LockRegistryClient.Lock> locks) throws IOException {
    if (!locks.isEmpty()) {
      LockWaits.awaitCancellably(() -> locks.get(0).client().awaitGrant(locks, null));
    }
  }

  private static String make(Callable<String> receipt) {
    try {
      return receipt.call();
    } catch (Exception error) {
      LOG.warn(
          "cannot record recovery data for this commit; if this server dies, the commit's"
              + " outcome will be unknown",
          error);
      return "";
    }
  }

  /** Like {@link #current}, but first waits for the grant of a guarded write that has none. */
  private static WriteAttempt granted() {
    Gate gate = gate();
    if (gate != null && gate.grant == Grant.NONE) {
      Errors.orThrow(() -> awaitGrant(List.of(), NO_RECEIPT));
    }
    return current();
  }

  /** Call this before code of a user runs that may have effects, such as a UDF. */
  public static void markUserCode() {
    granted().markUserCode();
  }

  /** Call this before work that may change anything, at any time. */
  public static void beginChange() {
    granted().beginChange();
  }

  /** Call this before a DDL command, which checks its input and then makes unseen changes. */
  public static void beginUnseenCommand() {
    granted().beginUnseenCommand();
  }

  /** Call this before each change of Spark's catalog. */
  public static void beginCatalogCall() {
    granted().beginCatalogCall();
  }

  /**
   * Call this before modifying a table in a step that precedes the commit. It throws if the
   * statement was cancelled.
   */
  public static void beginChangeBeforeCommit() {
    ofClient().enter(State.MAY_HAVE_CHANGED_DATA);
    beginChange();
  }

  /**
   * Call this just before a write becomes visible. It throws if the statement was cancelled.
   *
   * @return an action that makes the write cancellable again. Run it only if the commit attempt has
   *     certainly changed nothing, or was undone
   */
  public static Runnable beginCommit() {
    Runnable restoreState = ofClient().enter(State.COMMITTING);
    Runnable undo = granted().beginCommit();
    return () -> {
      undo.run();
      restoreState.run();
    };
  }

  /**
   * Call this when a commit has certainly succeeded, or has certainly changed nothing. The first
   * successful commit keeps the receipt, also if a compaction follows.
   */
  public static void endCommit(boolean hasSucceeded) {
    Gate gate = gate();
    if (gate != null) {
      gate.endCommit(hasSucceeded);
    }
  }

  /**
   * Cancels an operation's jobs and stops it from waiting for locks. A single write is cancelled
   * unless its commit has begun. Any other operation is cancelled here only if {@code onlyJobs} is
   * set.
   *
   * @param onlyJobs whether the coordinator wants only the operation's jobs cancelled
   * @return whether Spark may also interrupt the operation's thread
   */
  public static boolean cancelOperation(String session, String operation, boolean onlyJobs) {
    WriteAttempt write = of(Operations.find(session, operation));
    State state = write.cancel();
    if (state == State.COMMITTING) {
      return !write.isEnding();
    }
    if (state != State.UNREGISTERED || onlyJobs) {
      LockWaits.cancel(operation);
      SparkContext$.MODULE$
          .getActive()
          .foreach(
              context -> {
                context.cancelJobGroupAndFutureJobs(operation, "the statement was cancelled");
                return null;
              });
    }
    return !onlyJobs && (state == State.UNREGISTERED || !write.isEnding());
  }

  /** Returns whether the given Spark Connect session has a single write in progress. */
  public static boolean isAnyRunningInSession(String session) {
    return Operations.allOpen().stream()
        .filter(operation -> operation.key().session().equals(session))
        .map(WriteAttempts::of)
        .anyMatch(attempt -> attempt.isRunning() && attempt.state() != State.UNREGISTERED);
  }
}
