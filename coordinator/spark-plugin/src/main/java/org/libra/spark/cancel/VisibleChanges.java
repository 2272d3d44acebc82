package org.libra.spark.cancel;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;

/**
 * Records whether an operation has changed tables, files or the catalog. After a failure, the
 * coordinator asks for this record, and tells the client whether it may retry.
 *
 * <p><b>Invariant:</b> each change is recorded before it begins. Work that the plug-in cannot
 * follow counts as a change.
 */
public final class VisibleChanges {
  /** All operations, keyed by {@code SESSION/OPERATION}. */
  private static final Map<String, VisibleChanges> ALL = BoundedMaps.withMaxSize(100_000);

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

  /** Whether the coordinator has heard that nothing was changed. Then that must stay true. */
  private boolean isSealed;

  private VisibleChanges() {}

  /** Starts the record of an operation. Ignores all other requests. */
  public static void onRequest(Object message) {
    if (!(message instanceof ExecutePlanRequest request)) {
      return;
    }
    VisibleChanges changes = new VisibleChanges();
    changes.isSqlRelation = request.getPlan().getRoot().hasSql();
    // A compressed plan counts as a relation or as an ordinary write: only these grow so large.
    if (request.getPlan().hasCommand()) {
      Command.CommandTypeCase type = request.getPlan().getCommand().getCommandTypeCase();
      switch (type) {
        case SQL_COMMAND,
            WRITE_OPERATION,
            WRITE_OPERATION_V2,
            MERGE_INTO_TABLE_COMMAND,
            CREATE_DATAFRAME_VIEW,
            CHECKPOINT_COMMAND,
            REGISTER_FUNCTION,
            REGISTER_TABLE_FUNCTION,
            REGISTER_DATA_SOURCE -> {}
        case WRITE_STREAM_OPERATION_START -> changes.isInUnseenCommand = true;
        case ML_COMMAND ->
            changes.mayHaveChanged =
                switch (request.getPlan().getCommand().getMlCommand().getCommandCase()) {
                  case FIT, EVALUATE, FETCH, READ, CREATE_SUMMARY, GET_MODEL_SIZE -> false;
                  default -> true;
                };
        // A run records its changes itself, once its privileges are checked.
        case PIPELINE_COMMAND ->
            changes.mayHaveChanged =
                switch (request.getPlan().getCommand().getPipelineCommand().getCommandTypeCase()) {
                  case CREATE_DATAFLOW_GRAPH,
                      DEFINE_FLOW,
                      DEFINE_OUTPUT,
                      DEFINE_SQL_GRAPH_ELEMENTS,
                      START_RUN ->
                      false;
                  default -> true;
                };
        default -> changes.mayHaveChanged = true;
      }
    }
    ALL.putIfAbsent(request.getSessionId() + "/" + request.getOperationId(), changes);
  }

  /**
   * Returns the key of this thread's operation, also while a library uses a job group of its own. A
   * streaming query has none: its statement says "unknown" from its start on.
   */
  private static String currentKey() {
    boolean isStream = DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) != null;
    return DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY)
        + "/"
        + (isStream ? null : DriverContext.localProperty(DriverContext.OPERATION_ID_PROPERTY));
  }

  private static void update(Consumer<VisibleChanges> change) {
    VisibleChanges changes = ALL.get(currentKey());
    if (changes != null) {
      synchronized (changes) {
        change.accept(changes);
      }
    }
  }

  /** Like {@link #update}, but throws if further changes by the operation are forbidden. */
  private static void begin(Consumer<VisibleChanges> change) {
    update(
        it -> {
          if (it.isSealed) {
            throw LockWaits.failAsCancelled();
          }
          change.accept(it);
        });
  }

  /** Records that more statements can follow the present one, and can fail with any error. */
  public static void noteScript() {
    update(it -> it.isScript = true);
  }

  /** Call this before code of a user runs that may have effects, such as a UDF. */
  public static void noteUserCode() {
    WriteGate.beforeChange();
    update(it -> it.runsUserCode = true);
  }

  /**
   * Returns whether the operation has had no effect so far, and ends with the present command.
   *
   * @param isInRelation whether the command runs while Spark builds a relation of the request
   */
  public static boolean isRepeatable(BooleanSupplier isInRelation) {
    VisibleChanges it = ALL.get(currentKey());
    if (it == null) {
      return false;
    }
    synchronized (it) {
      boolean hasEffects =
          it.isInCommit || it.mayHaveChanged || it.isInUnseenCommand || it.createdTables != null;
      return !hasEffects
          && !it.runsUserCode
          && !it.isScript
          && (it.isSqlRelation || !isInRelation.getAsBoolean());
    }
  }

  /** Call this before work that may change anything, at any time. */
  public static void beginChange() {
    WriteGate.beforeChange();
    begin(it -> it.mayHaveChanged = true);
  }

  /** Call this before a DDL command, which checks its input and then makes unseen changes. */
  public static void beginUnseenCommand() {
    WriteGate.beforeChange();
    begin(
        it -> {
          it.mayHaveChanged |= it.isInUnseenCommand;
          it.isInUnseenCommand = true;
        });
  }

  /** Call this before a command whose first change is a call to the catalog. */
  public static void beginCatalogCommand() {
    begin(it -> it.willCallCatalog = true);
  }

  /** Call this before a write that changes nothing before {@link #beginCommit}. */
  public static void beginGuardedWrite() {
    begin(it -> it.willCallCatalog = it.isScript && it.willCallCatalog);
  }

  /**
   * Call this just before a write becomes visible.
   *
   * @return an action to run if the commit has certainly changed nothing, or was undone
   */
  static Runnable beginCommit() {
    WriteGate.beforeChange();
    Runnable undo = undoOfNextCommit();
    begin(it -> it.isInCommit = true);
    return undo;
  }

  /** Returns an action that takes back all commits that begin from now on. */
  public static Runnable undoOfNextCommit() {
    VisibleChanges changes = ALL.get(currentKey());
    if (changes == null) {
      return () -> {};
    }
    synchronized (changes) {
      boolean before = changes.isInCommit;
      return () -> {
        synchronized (changes) {
          changes.isInCommit = before;
        }
      };
    }
  }

  /** Call this before each change of Spark's catalog. */
  public static void beginCatalogCall() {
    WriteGate.beforeChange();
    update(it -> it.openCatalogCalls++);
  }

  /** Call this if a call to the catalog has failed, and has certainly changed nothing. */
  public static void failCatalogCallWithoutChange() {
    update(it -> it.openCatalogCalls--);
  }

  /** Call this if a call to the catalog has failed after a change, or has lost its response. */
  public static void failCatalogCallAfterChange() {
    update(
        it -> {
          it.isInCommit = true;
          it.mayHaveChanged = true;
        });
  }

  /**
   * Call this after a successful change of Spark's catalog. Hive's CREATE TABLE AS drops its table
   * after a failure, and has then changed nothing.
   *
   * @param created the table that the call has created, or null
   * @param dropped the table that the call has dropped, or null
   */
  public static void endCatalogCall(String created, String dropped) {
    update(
        it -> {
          it.openCatalogCalls--;
          if (it.createdTables == null) {
            it.createdTables = new HashSet<>();
          }
          if (created != null) {
            it.createdTables.add(created);
          } else if (!it.createdTables.remove(dropped)) {
            it.mayHaveChanged = true;
          }
        });
  }

  /**
   * Returns what an operation has changed, as the protocol names it; null if the operation is
   * unknown. If it has changed nothing, its later changes are refused.
   */
  static String sealAndDescribe(String sessionAndOperation) {
    VisibleChanges changes = ALL.get(sessionAndOperation);
    return changes == null ? null : changes.sealAndDescribe();
  }

  private synchronized String sealAndDescribe() {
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
