package org.libra.spark.write;

import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.apache.spark.connect.proto.Plan;
import org.libra.spark.protocol.CommitMessages.CancelledWriteStatus;
import org.libra.spark.registry.LockWaits;

/**
 * One attempt to run an operation that may write. {@link WriteAttempts} finds that of a thread.
 *
 * <ul>
 *   <li>Its {@link State} decides the race between commit and cancellation. If the cancellation is
 *       first, the commit is refused. Otherwise the statement succeeds.
 *   <li>Its {@link Gate} holds the commit grant. Libra can repeat a guarded write that has none.
 *   <li>Its changes tell the client after a failure whether it may retry.
 * </ul>
 *
 * <p><b>Invariant:</b> each change is recorded before it begins. Work that the plug-in cannot
 * follow counts as a change. No thread waits for a grant while it holds the monitor.
 */
public final class WriteAttempt {
  /** The progress of the write. It determines how the write can be cancelled safely. */
  public enum State {
    /** Not known to be a single write. A script must stay cancellable after its first commit. */
    UNREGISTERED,
    /** Spark is analyzing the statement. */
    PLANNING,
    /** The write is running, and will call {@code beginCommit} before it changes anything. */
    CHECKS_CANCEL_BEFORE_COMMIT,
    /**
     * The write is running, and commits once, after its last job. It might not call {@link
     * #beginCommit} first: Iceberg bypasses that call if it only deletes whole files.
     */
    COMMITS_AFTER_JOBS,
    /**
     * The write is running, but the plug-in cannot see its commit. A cancellation interrupts its
     * thread.
     */
    COMMIT_NOT_TRACKED,
    /** The write may already have changed the table, even if one of its jobs fails. */
    MAY_HAVE_CHANGED_DATA,
    COMMITTING
  }

  /** What the registry knows about the commit of a guarded write. */
  enum Grant {
    NONE,
    /** The registry has the receipt of a commit whose outcome this server does not know. */
    WITH_RECEIPT,
    /**
     * The registry has the receipt of a successful commit, or has given a grant without a receipt.
     */
    FINAL
  }

  /** The commit grant of a guarded write. */
  static final class Gate {
    /** Null if the operation is not known to be one write. It then gets no receipts. */
    final List<String> createdTable;

    volatile Grant grant = Grant.NONE;

    Gate(List<String> createdTable) {
      this.createdTable = createdTable;
    }

    /** Passes a receipt to {@code request}, which waits for the grant or throws. */
    void ask(Supplier<String> receipt, Consumer<String> request) {
      // One receipt cannot cover two commits that may both have taken effect.
      String text = grant == Grant.NONE && createdTable != null ? receipt.get() : "";
      request.accept(text);
      grant = text.isEmpty() ? Grant.FINAL : Grant.WITH_RECEIPT;
    }

    void endCommit(boolean hasSucceeded) {
      if (grant == Grant.WITH_RECEIPT) {
        grant = hasSucceeded ? Grant.FINAL : Grant.NONE;
      }
    }
  }

  /**
   * How long a write may keep running after its jobs were cancelled. After that, it is considered
   * stuck outside a job, and Spark may interrupt its thread.
   */
  private static final long HANGS_AFTER_NANOS = TimeUnit.SECONDS.toNanos(60);

  /** By Spark Connect's user id. The registry counts equal ids of two users as two attempts. */
  final Map<String, Gate> gates = new ConcurrentHashMap<>();

  private final Queue<Runnable> recordsAfterPlanning = new ConcurrentLinkedQueue<>();

  private State state = State.UNREGISTERED;
  private volatile WeakReference<Thread> thread;

  /** The {@link System#nanoTime} of the first cancellation; null if there was none. */
  private Long cancelledAt;

  /** Whether all changes since the request are recorded. */
  private final boolean isComplete;

  private boolean isInCommit;
  private boolean mayHaveChanged;
  private boolean isInUnseenCommand;
  private boolean runsUserCode;

  /** Whether the whole plan of the request is one SQL text. */
  private boolean isSqlRelation;

  /** Whether the operation has several steps, as a script, a procedure or a pipeline has. */
  private boolean isScript;

  /** Whether the next change is a call to the catalog. The plug-in cannot refuse such a call. */
  private boolean willCallCatalog;

  /** The number of changes of the catalog that have begun, and have not succeeded. */
  private int openCatalogCalls;

  /** The tables that the operation has created and not dropped again. Null if there was none. */
  private Set<String> createdTables;

  /** Whether the coordinator was told that nothing has changed. Later changes are then refused. */
  private boolean isSealed;

  /** Whether all commands so far change nothing but catalogs with the user's identity. */
  private boolean changesOnlyUserCatalogs;

  private boolean hasCommand;

  /** The number of changes that were sent to such a catalog, and that it has not rejected. */
  private int userCatalogChanges;

  /** Whether the command that Spark is planning is the whole operation, and is repeatable. */
  private boolean mayRerun;

  /** Whether the operation is one procedure that changes a table only by a single commit. */
  private boolean isAtomicProcedure;

  private int reruns;
  private Duration turnWait = Duration.ZERO;

  /** Creates an attempt whose earlier changes are unknown. */
  WriteAttempt() {
    isComplete = false;
  }

  WriteAttempt(Plan plan) {
    isComplete = true;
    isSqlRelation = plan.getRoot().hasSql();
    // A compressed plan counts as a relation or as an ordinary write: only these grow so large.
    if (plan.hasCommand()) {

      switch (plan.getCommand().getCommandTypeCase()) {
        case SQL_COMMAND,
            WRITE_OPERATION,
            WRITE_OPERATION_V2,
            MERGE_INTO_TABLE_COMMAND,
            CREATE_DATAFRAME_VIEW,
            CHECKPOINT_COMMAND,
            REGISTER_FUNCTION,
            REGISTER_TABLE_FUNCTION,
            REGISTER_DATA_SOURCE -> {}
        // A stream's start records its changes itself, once it has passed its checks.
        case WRITE_STREAM_OPERATION_START -> {}
        case ML_COMMAND ->
            mayHaveChanged =
                switch (plan.getCommand().getMlCommand().getCommandCase()) {
                  case FIT, EVALUATE, FETCH, READ, CREATE_SUMMARY, GET_MODEL_SIZE -> false;
                  default -> true;
                };
        // A pipeline run records its changes itself, once its privileges are checked.
        case PIPELINE_COMMAND ->
            mayHaveChanged =
                switch (plan.getCommand().getPipelineCommand().getCommandTypeCase()) {
                  case CREATE_DATAFLOW_GRAPH,
                      DEFINE_FLOW,
                      DEFINE_OUTPUT,
                      DEFINE_SQL_GRAPH_ELEMENTS,
                      START_RUN ->
                      false;
                  default -> true;
                };
        default -> mayHaveChanged = true;
      }
    }
  }

  public synchronized State state() {
    return state;
  }

  /** Declares that the operation is a single write, which this thread runs. */
  synchronized void register() {
    if (state == State.UNREGISTERED) {
      state = State.PLANNING;
      thread = new WeakReference<>(Thread.currentThread());
    }
  }

  /** Returns false if the write is already guarded. */
  synchronized boolean guard(String user, List<String> createdTable) {
    if (state == State.UNREGISTERED) {
      thread = new WeakReference<>(Thread.currentThread());
    }
    return gates.putIfAbsent(user, new Gate(createdTable)) == null;
  }

  /**
   * Moves from {@code PLANNING} to {@code next}. Later calls come from nested commands, and are
   * ignored.
   */
  public synchronized void beginRunning(State next) {
    if (state == State.PLANNING) {
      enter(next);
    }
  }

  /**
   * Enters a state, or throws if the write was cancelled. Does neither once the commit has begun.
   *
   * @return an action that restores the previous state
   */
  synchronized Runnable enter(State next) {
    State before = state;
    if (state == State.UNREGISTERED) {
      return () -> {};
    }
    if (state != State.COMMITTING) {
      if (cancelledAt != null) {
        throw LockWaits.failAsCancelled();
      }
      state = next;
    }
    return () -> {
      synchronized (this) {
        state = before;
      }
    };
  }

  /** Throws if the write was cancelled before its commit. */
  public synchronized void stopIfCancelled() {
    if (cancelledAt != null && state != State.COMMITTING) {
      throw LockWaits.failAsCancelled();
    }
  }

  /** Lets the command that Spark is planning run again after a conflict. */
  public synchronized void permitRerun() {
    mayRerun = true;
  }

  /** Returns true once after {@link #permitRerun}, so that no nested plan gets the permission. */
  public synchronized boolean takePermissionToRerun() {
    boolean isPermitted = mayRerun;
    mayRerun = false;
    return isPermitted;
  }

  synchronized int beginRerun() {
    return ++reruns;
  }

  /** Returns how often the write has run again after a conflict. */
  public synchronized int reruns() {
    return reruns;
  }

  /** Returns how long the operation's commits have waited for the turns of their tables. */
  public synchronized Duration turnWait() {
    return turnWait;
  }

  public synchronized void addTurnWait(Duration time) {
    turnWait = turnWait.plus(time);
  }

  /** Records the cancellation of a single write. Returns the write's state at that moment. */
  synchronized State cancel() {
    if (state != State.UNREGISTERED && cancelledAt == null) {
      cancelledAt = System.nanoTime();
    }
    return state;
  }

  /** Returns whether the thread of a registered or guarded write is alive. */
  boolean isRunning() {
    Thread running = thread == null ? null : thread.get();
    return running != null && running.isAlive();
  }

  /** Returns whether the write will end without an interrupt. */
  synchronized boolean isEnding() {
    return isRunning()
        && switch (state) {
          case COMMITTING -> true;
          case CHECKS_CANCEL_BEFORE_COMMIT, COMMITS_AFTER_JOBS ->
              cancelledAt != null && System.nanoTime() - cancelledAt < HANGS_AFTER_NANOS;
          case UNREGISTERED, PLANNING, COMMIT_NOT_TRACKED, MAY_HAVE_CHANGED_DATA -> false;
        };
  }

  private void refuseIfSealed() {
    if (isSealed) {
      throw LockWaits.failAsCancelled();
    }
  }

  /** Records that more statements can follow the present one, and can fail with any error. */
  public synchronized void markScript() {
    isScript = true;
  }

  synchronized void markUserCode() {
    runsUserCode = true;
  }

  /**
   * Returns whether the operation has had no effect so far, and ends with the present command.
   *
   * @param isInRelation whether the command runs while Spark builds a relation of the request
   */
  public synchronized boolean isRepeatable(BooleanSupplier isInRelation) {
    return isComplete
        && !hasEffects()
        && !runsUserCode
        && !isScript
        && (isSqlRelation || !isInRelation.getAsBoolean());
  }

  synchronized void beginChange() {
    refuseIfSealed();
    mayHaveChanged = true;
  }

  synchronized void beginUnseenCommand() {
    refuseIfSealed();
    mayHaveChanged |= isInUnseenCommand;
    isInUnseenCommand = true;
  }

  /** Defers an action that records a command's changes until Spark has made a physical plan. */
  public void recordAfterPlanning(Runnable record) {
    recordsAfterPlanning.add(record);
  }

  /** Runs the records of {@link #recordAfterPlanning}. They may wait for a grant, or throw. */
  public void runRecordsOfPlannedCommands() {
    // Hold the lock, so that no other thread begins its command before its changes are recorded.
    synchronized (recordsAfterPlanning) {
      while (!recordsAfterPlanning.isEmpty()) {
        recordsAfterPlanning.peek().run();
        recordsAfterPlanning.remove();
      }
    }
  }

  /** Call this before a command whose first change is a call to the catalog. */
  public synchronized void beginCatalogCommand() {
    refuseIfSealed();
    willCallCatalog = true;
  }

  /** Call this before a write that changes nothing before its commit. */
  public synchronized void beginGuardedWrite() {
    refuseIfSealed();
    willCallCatalog &= isScript;
  }

  synchronized Runnable beginCommit() {
    refuseIfSealed();
    Runnable undo = undoOfNextCommit();
    isInCommit = true;
    return undo;
  }

  /** Returns an action that resets the record of a begun commit to its present value. */
  public synchronized Runnable undoOfNextCommit() {
    boolean before = isInCommit;
    return () -> {
      synchronized (this) {
        isInCommit = before;
      }
    };
  }

  /** Call this for each command that changes something, before its changes are recorded. */
  public synchronized void recordCommand(boolean changesOnlyUserCatalog) {
    changesOnlyUserCatalogs =
        changesOnlyUserCatalog && (hasCommand ? changesOnlyUserCatalogs : !hasEffects());
    hasCommand = true;
  }

  /**
   * Call this before a change is sent to a catalog with the user's identity.
   *
   * @return an action to run if the catalog rejects the change
   */
  public synchronized Runnable beginChangeOfUserCatalog() {
    userCatalogChanges++;
    return () -> {
      synchronized (this) {
        userCatalogChanges--;
      }
    };
  }

  /**
   * Call this when such a catalog's refusal has ended the operation. The refusal can follow a
   * change, as in a DROP that may not delete the files. It can also follow a commit that was only
   * staged.
   */
  public synchronized void endWithRefusalOfUserCatalog() {
    if (userCatalogChanges > 0) {
      mayHaveChanged = true;
    } else if (changesOnlyUserCatalogs && !isScript) {
      isInCommit = false;
      mayHaveChanged = false;
      isInUnseenCommand = false;
    }
  }

  /** Records that the whole operation is one procedure with a single commit. */
  public synchronized void markAtomicProcedure() {
    isAtomicProcedure = true;
  }

  /** Call this when the operation has ended because a table format has rejected its commit. */
  public synchronized void endWithConflict() {
    if (isAtomicProcedure) {
      isScript = false;
      isInCommit = false;
      mayHaveChanged = false;
    }
    // The rejected commit was the only change of a command such as ALTER TABLE.
    isInUnseenCommand &= isScript;
  }

  private boolean hasEffects() {
    return isInCommit || mayHaveChanged || isInUnseenCommand || createdTables != null;
  }

  synchronized void beginCatalogCall() {
    openCatalogCalls++;
  }

  /** Call this if a call to the catalog has failed, and has certainly changed nothing. */
  public synchronized void failCatalogCallWithoutChange() {
    openCatalogCalls--;
  }

  /** Call this if a call to the catalog has failed after a change, or has lost its response. */
  public synchronized void failCatalogCallAfterChange() {
    isInCommit = true;
    mayHaveChanged = true;
  }

  /**
   * Call this after a successful change of Spark's catalog. Hive's CREATE TABLE AS drops its table
   * after a failure, and has then changed nothing.
   *
   * @param created the table that the call has created, or null
   * @param dropped the table that the call has dropped, or null
   */
  public synchronized void endCatalogCall(String created, String dropped) {
    openCatalogCalls--;
    if (createdTables == null) {
      createdTables = new HashSet<>();
    }
    if (created != null) {
      createdTables.add(created);
    } else if (!createdTables.remove(dropped)) {
      mayHaveChanged = true;
    }
  }

  /**
   * Returns how far the operation had progressed when it failed or was interrupted; null if that is
   * unknown. If it has changed nothing, its later changes are refused.
   */
  public synchronized CancelledWriteStatus cancelAndGetStatus() {
    // The interrupt may have bypassed the plug-in.
    cancel();
    return isComplete ? new CancelledWriteStatus(sealAndDescribe(), isEnding()) : null;
  }

  private String sealAndDescribe() {
    boolean isInCommand = isInUnseenCommand || openCatalogCalls > 0;
    if (isInCommit && !isScript) {
      return "in-commit";
    }
    if (isInCommit
        || mayHaveChanged
        || (createdTables != null && !createdTables.isEmpty())
        || (isInCommand && isScript)) {
      return "possible";
    }
    if (isInCommand) {
      return "in-command";
    }
    isSealed = true;
    return willCallCatalog ? "none-so-far" : "none";
  }
}
