package org.libra.spark.common.operations;

import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Operation.Key;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The one registry of {@link Operation}s.
 *
 * <ol>
 *   <li>A request <b>opens</b> an operation. It runs while a call or a thread works for it, and
 *       loses nothing in that time.
 *   <li>Then it <b>ends</b>: its end actions run, and it keeps only the attachments for which
 *       somebody can still ask. A repeated request opens it again.
 *   <li>Each kind of attachment is kept for a fixed number of ended operations. An operation
 *       <b>leaves</b> the registry with its last attachment.
 * </ol>
 */
public final class Operations {
  /** Guards all changes. Its holder takes no other lock, because Spark logs under its own locks. */
  static final Object LOCK = new Object();

  private static final Logger LOG = LoggerFactory.getLogger(Operations.class);
  private static final long CHECK_INTERVAL_MS = 500;

  /** Several sessions can have the same id: after a move, a statement runs in a new session. */
  private static final Map<String, List<Operation>> BY_ID = new ConcurrentHashMap<>();

  private static final Set<Operation> OPEN = new HashSet<>();

  static {
    // Spark has no event for the end of all threads of an operation.
    Executors.newSingleThreadScheduledExecutor(Operations::newThread)
        .scheduleWithFixedDelay(
            Operations::endFinished, CHECK_INTERVAL_MS, CHECK_INTERVAL_MS, TimeUnit.MILLISECONDS);
  }

  private Operations() {}

  /** The thread inherits nothing, so that it does not keep the first request alive. */
  private static Thread newThread(Runnable task) {
    Thread thread = new Thread(null, task, "libra-operations", 0, false);
    thread.setContextClassLoader(Operations.class.getClassLoader());
    thread.setDaemon(true);
    return thread;
  }

  /**
   * Opens the operation of a request. An id belongs to the first user who sends it, because usage,
   * profiles, lock waits and job groups are found by the id alone.
   *
   * @param user null for Libra's own requests, which may use the id of any statement
   * @param isActive the first condition of {@link Operation#runWhile}
   * @return null if the id belongs to another user
   */
  public static Operation open(Key key, String user, BooleanSupplier isActive) {
    synchronized (LOCK) {
      String owner = userOf(key.id());
      if (user != null && owner != null && !owner.equals(user)) {
        return null;
      }
      Operation operation = findOrCreate(key);
      operation.user = user == null ? operation.user : user;
      operation.runWhile(isActive);
      return operation;
    }
  }

  /** Returns the user to whom an id belongs; null if none is known. */
  public static String userOf(String id) {
    for (Operation operation : withId(id)) {
      if (operation.user() != null) {
        return operation.user();
      }
    }
    return null;
  }

  /** Returns an operation, or {@link Operation#NONE}. */
  public static Operation find(Key key) {
    for (Operation operation : withId(key.id())) {
      if (operation.key().equals(key)) {
        return operation;
      }
    }
    return Operation.NONE;
  }

  /** Finds an operation without its session's user, which a coordinator's call omits. */
  public static Operation find(String session, String id) {
    for (Operation operation : withId(id)) {
      if (operation.key().session().equals(session) && !operation.attachments.isEmpty()) {
        return operation;
      }
    }
    return Operation.NONE;
  }

  /**
   * Returns the operation of this thread, or {@link Operation#NONE}. Use it to read attachments.
   */
  public static Operation findOfThread() {
    return find(Key.of(DriverContext::localProperty));
  }

  /**
   * Returns the operation of this thread, and creates it if no request has opened it, as in a batch
   * program. Use it to set attachments. Returns {@link Operation#NONE} if the thread has no
   * operation id.
   */
  public static Operation ofThread() {
    return findOrCreate(Key.of(DriverContext::localProperty));
  }

  /** Returns the operations with an id, in any session, the oldest first. */
  public static List<Operation> withId(String id) {
    return BY_ID.getOrDefault(id, List.of());
  }

  /** Returns an attachment that all operations with an id share, or null. */
  public static <T> T shared(String id, Attachment<T> kind) {
    return holderOf(id, kind).get(kind);
  }

  /**
   * Returns the operation that has, or should get, an attachment that all operations with an id
   * share. Creates one if there is none.
   */
  public static Operation sharing(String id, Attachment<?> kind) {
    Operation holder = holderOf(id, kind);
    return holder != Operation.NONE ? holder : findOrCreate(new Key("", "", id));
  }

  private static Operation holderOf(String id, Attachment<?> kind) {
    List<Operation> all = withId(id);
    for (Operation operation : all) {
      if (operation.get(kind) != null) {
        return operation;
      }
    }
    return all.isEmpty() ? Operation.NONE : all.get(0);
  }

  /** Returns the operations that have not ended. */
  public static List<Operation> allOpen() {
    synchronized (LOCK) {
      return List.copyOf(OPEN);
    }
  }

  /** Returns all operations that have an attachment, also the ended ones. */
  public static List<Operation> allWith(Attachment<?> kind) {
    synchronized (LOCK) {
      Set<Operation> all = new HashSet<>(kind.ended);
      OPEN.stream().filter(open -> open.get(kind) != null).forEach(all::add);
      return List.copyOf(all);
    }
  }

  private static Operation findOrCreate(Key key) {
    Operation known = find(key);
    if (known != Operation.NONE || key.id().isEmpty()) {
      return known;
    }
    synchronized (LOCK) {
      Operation operation = find(key);
      if (operation == Operation.NONE) {
        operation = new Operation(key, null);
        markOpen(operation);
      }
      return operation;
    }
  }

  static void markOpen(Operation operation) {
    register(operation);
    if (OPEN.add(operation)) {
      operation.attachments.keySet().forEach(kind -> kind.ended.remove(operation));
    }
  }

  private static void register(Operation operation) {
    if (find(operation.key()) == Operation.NONE) {
      String id = operation.key().id();
      BY_ID.put(id, Operation.with(withId(id), operation));
    }
  }

  /** Applies the limit of an attachment, if the operation whose value has changed has ended. */
  static void onChanged(Operation operation, Attachment<?> kind) {
    if (OPEN.contains(operation)) {
      return;
    }
    // A thread can hold an operation that has just left the registry.
    register(operation);
    if (operation.get(kind) == null || !operation.isNamed()) {
      evict(operation, kind);
      return;
    }
    kind.ended.add(operation);
    if (kind.ended.size() > kind.maxEnded) {
      evict(kind.ended.iterator().next(), kind);
    }
  }

  private static void evict(Operation operation, Attachment<?> kind) {
    kind.ended.remove(operation);
    operation.set(kind, null);
    removeIfEmpty(operation);
  }

  private static void removeIfEmpty(Operation operation) {
    if (operation.attachments.isEmpty()) {
      String id = operation.key().id();
      List<Operation> others = withId(id).stream().filter(other -> other != operation).toList();
      BY_ID.compute(id, (same, before) -> others.isEmpty() ? null : others);
    }
  }

  /** Ends the operations that no longer run. A timer calls this twice a second. */
  public static void endFinished() {
    for (Operation operation : allOpen()) {
      try {
        // The conditions are the code of other packages, so they run outside the lock.
        List<BooleanSupplier> over =
            operation.activities.stream().filter(activity -> !activity.getAsBoolean()).toList();
        endUnlessActive(operation, over).forEach(Operations::runLogged);
      } catch (RuntimeException | LinkageError | VirtualMachineError error) {
        // An uncaught error would stop the timer.
        LOG.warn("cannot end the operation {}", operation.key().id(), error);
      }
    }
  }

  /** Removes conditions that are over. If none is left, returns the end actions. */
  private static List<Runnable> endUnlessActive(Operation operation, List<BooleanSupplier> over) {
    synchronized (LOCK) {
      operation.activities =
          operation.activities.stream().filter(it -> !over.contains(it)).toList();
      if (!operation.activities.isEmpty() || !OPEN.remove(operation)) {
        return List.of();
      }
      List<Runnable> actions = operation.endActions;
      operation.endActions = List.of();
      operation.attachments.keySet().forEach(kind -> onChanged(operation, kind));
      removeIfEmpty(operation);
      return actions;
    }
  }

  private static void runLogged(Runnable action) {
    try {
      action.run();
    } catch (RuntimeException error) {
      LOG.warn("cannot release the resources of an operation", error);
    }
  }
}
