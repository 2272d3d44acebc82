package org.libra.spark.cancel;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.locks.LockRegistries;
import org.libra.spark.locks.LockRegistryClient;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Makes a write wait for its commit grant. With a grant, its locks no longer time out.
 *
 * <p>A write that is a whole operation is also <i>guarded</i>: the registry notes its grant on its
 * statement, and refuses it if the statement has moved on. So Libra can run a guarded write without
 * a grant again on another server.
 *
 * <p><b>Invariant:</b> a guarded write makes no visible change without a grant. {@link
 * VisibleChanges} asks for one before each change that it records.
 */
public final class WriteGate {
  /** For a commit that no other server can look up. */
  public static final Callable<String> NO_RECEIPT = () -> "";

  private static final Logger LOG = LoggerFactory.getLogger(WriteGate.class);
  private static final Map<String, WriteGate> BY_ATTEMPT = BoundedMaps.withMaxSize(100_000);

  private enum State {
    UNCHANGED,
    /** The registry has the receipt of a commit whose outcome is not known here. */
    COMMITTING,
    /**
     * The registry's record is final: the receipt of a successful commit, or a grant without one.
     */
    GRANTED
  }

  /** Null if the operation is not known to be one write. It then gets no receipts. */
  private final List<String> createdTable;

  private volatile State state = State.UNCHANGED;

  private WriteGate(List<String> createdTable) {
    this.createdTable = createdTable;
  }

  /**
   * Tells the registry that this thread's operation is guarded. Does not wait for the answer.
   *
   * @param createdTable the full name of the table that it creates or replaces; empty if none
   * @param directory that of the one table whose rows it changes; empty if it can change more
   */
  public static void guard(List<String> createdTable, String directory) {
    boolean isFromLibra = DriverContext.localProperty(LockRegistries.ID_PROPERTY) != null;
    if (isFromLibra
        && BY_ATTEMPT.putIfAbsent(DriverContext.attempt(), new WriteGate(createdTable)) == null) {
      DriverContext.setLocalProperty(DriverContext.GUARDED_PROPERTY, "true");
      LockRegistries.OF_PROCESS.current().reportGuarded(directory);
    }
  }

  /** Returns null if this thread's operation is not guarded. */
  private static WriteGate current() {
    // The property keeps the gate closed if the map has dropped its entry.
    return DriverContext.localProperty(DriverContext.GUARDED_PROPERTY) == null
        ? BY_ATTEMPT.get(DriverContext.attempt())
        : BY_ATTEMPT.computeIfAbsent(DriverContext.attempt(), it -> new WriteGate(null));
  }

  /** Returns the argument of {@link #guard}. Only for the code that makes a receipt. */
  public static List<String> createdTable() {
    return current().createdTable;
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
    WriteGate gate = current();
    if (gate == null || gate.state == State.GRANTED) {
      awaitGrantForLocks(locks);
      return;
    }
    // One receipt cannot cover two commits that may both have taken effect.
    String text = gate.state == State.UNCHANGED && gate.createdTable != null ? make(receipt) : "";
    LockWaits.awaitCancellably(() -> LockRegistries.OF_PROCESS.current().awaitGrant(locks, text));
    gate.state = text.isEmpty() ? State.GRANTED : State.COMMITTING;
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

  /** Waits for a grant, unless the operation has one or is not guarded. */
  static void beforeChange() {
    WriteGate gate = current();
    if (gate != null && gate.state == State.UNCHANGED) {
      Errors.orThrow(() -> awaitGrant(List.of(), NO_RECEIPT));
    }
  }

  /**
   * Call this when a commit has certainly succeeded, or has certainly changed nothing. The first
   * successful commit keeps the receipt, also if a compaction follows.
   */
  public static void endCommit(boolean hasSucceeded) {
    WriteGate gate = current();
    if (gate != null && gate.state == State.COMMITTING) {
      gate.state = hasSucceeded ? State.GRANTED : State.UNCHANGED;
    }
  }
}
