package org.libra.spark.common.operations;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.libra.spark.common.DriverContext;

/**
 * Holds all that the plug-in knows about one statement in one session, as {@link Attachment}s.
 * {@link Operations} finds operations, and describes their life cycle.
 *
 * <p>A request that is no statement, such as most analyses, has an operation too. So has each job
 * group of a batch program.
 */
public final class Operation {
  /** What a search returns if it finds nothing. It has no attachments, and accepts none. */
  public static final Operation NONE = new Operation(new Key("", "", ""), null);

  /**
   * How Spark Connect names an operation. Clients choose the session and the id. An unknown part is
   * the empty string.
   *
   * @param sessionUser the user id under which Spark Connect keeps the session
   */
  public record Key(String sessionUser, String session, String id) {
    /** Returns the key of the operation to which a job belongs. Its properties may be null. */
    public static Key ofJob(Properties job) {
      return of(job == null ? name -> null : job::getProperty);
    }

    /** Returns the key of the operation for which a thread with these local properties works. */
    public static Key of(UnaryOperator<String> properties) {
      String id = DriverContext.operationId(properties);
      String request = properties.apply(DriverContext.UNNAMED_OPERATION_PROPERTY);
      if (id.isEmpty() && request != null) {
        return unnamed(request);
      }
      return new Key(
          Objects.toString(properties.apply(DriverContext.SESSION_USER_PROPERTY), ""),
          Objects.toString(properties.apply(DriverContext.SESSION_ID_PROPERTY), ""),
          id);
    }

    /** Returns the key of a request without an operation id. No session has the id that it uses. */
    public static Key unnamed(String randomId) {
      return new Key("", UNNAMED_SESSION, randomId);
    }
  }

  private static final String UNNAMED_SESSION = "(unnamed)";

  private final Key key;

  // The lock of Operations guards all changes. A collection is replaced as a whole, so that readers
  // need no lock.
  volatile String user;
  volatile Map<Attachment<?>, Object> attachments = Map.of();
  volatile List<BooleanSupplier> activities = List.of();
  List<Runnable> endActions = List.of();

  Operation(Key key, String user) {
    this.key = key;
    this.user = user;
  }

  public Key key() {
    return key;
  }

  /** Returns whether the operation has an id that coordinators and clients can know. */
  public boolean isNamed() {
    return !key.id().isEmpty() && !key.session().equals(UNNAMED_SESSION);
  }

  /** Returns the user who has sent it; null for Libra's own requests, and without a coordinator. */
  public String user() {
    return user;
  }

  /** Returns the value of an attachment, or null. */
  @SuppressWarnings("unchecked")
  public <T> T get(Attachment<T> kind) {
    return (T) attachments.get(kind);
  }

  /**
   * Returns the value of an attachment, and first attaches a new one if there is none.
   *
   * @param create must have no effects, because its result is dropped if another thread is faster
   */
  public <T> T getOrAttach(Attachment<T> kind, Supplier<T> create) {
    T known = get(kind);
    return known != null ? known : update(kind, now -> now != null ? now : create.get());
  }

  /** Sets the value of an attachment. Null removes it. */
  public <T> void attach(Attachment<T> kind, T value) {
    update(kind, now -> value);
  }

  /**
   * Changes an attachment atomically, and returns its new value.
   *
   * @param change gets and returns null for no value. It must be quick, and must take no lock
   */
  public <T> T update(Attachment<T> kind, UnaryOperator<T> change) {
    synchronized (Operations.LOCK) {
      T before = get(kind);
      T after = change.apply(before);
      if (after != before && this != NONE) {
        set(kind, after);
        Operations.onChanged(this, kind);
      }
      return after;
    }
  }

  /** Removes all attachments, so that the next request with this id begins afresh. */
  public void detachAll() {
    attachments.keySet().forEach(kind -> attach(kind, null));
  }

  void set(Attachment<?> kind, Object value) {
    Map<Attachment<?>, Object> changed = new HashMap<>(attachments);
    changed.compute(kind, (same, before) -> value);
    attachments = Map.copyOf(changed);
  }

  /**
   * Keeps the operation open at least until {@code isActive} first returns false. Reopens an ended
   * operation.
   */
  public void runWhile(BooleanSupplier isActive) {
    synchronized (Operations.LOCK) {
      if (this != NONE) {
        activities = with(activities, isActive);
        Operations.markOpen(this);
      }
    }
  }

  /** Returns whether one of the conditions of {@link #runWhile} holds. */
  public boolean isRunning() {
    return activities.stream().anyMatch(BooleanSupplier::getAsBoolean);
  }

  /** Runs an action on another thread, within a second after the end of the operation. */
  public void atEnd(Runnable action) {
    synchronized (Operations.LOCK) {
      if (this != NONE) {
        endActions = with(endActions, action);
        Operations.markOpen(this);
      }
    }
  }

  static <T> List<T> with(List<T> list, T last) {
    List<T> longer = new ArrayList<>(list);
    longer.add(last);
    return List.copyOf(longer);
  }
}
