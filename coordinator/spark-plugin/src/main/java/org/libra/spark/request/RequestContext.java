package org.libra.spark.request;

import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkThreads;
import org.sparkproject.guava.cache.CacheBuilder;

/**
 * The caller, pool and operation of one request to Spark Connect.
 *
 * <p>Threads find their context through a local property, because Spark passes local properties on
 * to new threads and to its pools for subqueries, broadcasts and query stages. But a thread of
 * another pool keeps the properties that it has inherited, and later works for other users. So the
 * property counts only on these threads:
 *
 * <ul>
 *   <li>A thread that the request owns: its gRPC handler, its execution thread, and the threads of
 *       the streaming queries that it has started.
 *   <li>A thread that is known to have the properties of its present task ({@link
 *       CallStack#hasPropertiesOfItsOperation}), while one of the request's own threads is alive.
 * </ul>
 *
 * <p>All other threads have no context.
 */
public final class RequestContext {
  private static final String PROPERTY = "libra.request";
  private static final AtomicLong LAST_ID = new AtomicLong();

  /** All contexts by id. {@link #APPLIED} keeps a context in here while a thread can need it. */
  private static final Map<String, RequestContext> ALL =
      CacheBuilder.newBuilder().weakValues().<String, RequestContext>build().asMap();

  /** The context whose user is in Spark's thread-local user. New threads inherit both. */
  private static final InheritableThreadLocal<RequestContext> APPLIED =
      new InheritableThreadLocal<>();

  /** The context that owns this thread. */
  private static final ThreadLocal<RequestContext> OWNER = new ThreadLocal<>();

  private final String id = String.valueOf(LAST_ID.incrementAndGet());
  private final String user;
  private final Map<String, String> properties;
  private final Set<Thread> threads =
      Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));
  private final Map<Thread, Caller> callersByThread =
      Collections.synchronizedMap(new WeakHashMap<>());
  private final Map<Class<?>, Object> attachments = new ConcurrentHashMap<>();
  private volatile Disclosure disclosure = new Disclosure();
  private volatile Caller caller;
  private volatile Ticket ticket;
  private volatile List<String> externalGroups;
  private volatile boolean isStopped;
  private volatile boolean isInterrupted;
  private volatile BooleanSupplier hasClientLeft = () -> false;

  /**
   * Creates the context of a request.
   *
   * @param user the result of {@code current_user()}; null for the user that runs Spark
   * @param properties the local properties of the request's jobs. A null value clears a property
   */
  public RequestContext(Caller caller, String user, Map<String, String> properties) {
    this.caller = caller;
    this.user = user;
    this.properties = properties;
    ALL.put(id, this);
  }

  public Caller caller() {
    return callersByThread.getOrDefault(Thread.currentThread(), caller);
  }

  /**
   * Sets the caller's external groups, which {@link #setOwnGroups} preserves. With null, the
   * caller's groups never change.
   */
  public void setExternalGroups(List<String> groups) {
    externalGroups = groups;
  }

  /** Replaces those of the caller's groups that Libra keeps. Other threads keep what they set. */
  public void setOwnGroups(List<String> groups) {
    if (externalGroups != null) {
      Caller changed = withOwnGroups(caller, groups);
      callersByThread.put(Thread.currentThread(), changed);
      caller = changed;
    }
  }

  /**
   * Returns {@code who} with its Libra-managed groups replaced, if it is this request's user.
   * Otherwise returns it unchanged.
   */
  public Caller withOwnGroups(Caller who, List<String> groups) {
    if (externalGroups == null || !who.name().equals(caller.name())) {
      return who;
    }
    return who.withGroups(
        Stream.concat(externalGroups.stream(), groups.stream()).distinct().sorted().toList());
  }

  public String user() {
    return user;
  }

  /** Returns the request's ticket, or null. */
  public Ticket ticket() {
    return ticket;
  }

  /** Call this before {@link #serve}. */
  public void setTicket(Ticket ticket) {
    this.ticket = ticket;
  }

  /** Returns the requests that have a ticket, and are still running. */
  static Stream<RequestContext> running() {
    return ALL.values().stream().filter(it -> it.ticket != null && it.hasLiveThread());
  }

  /**
   * Call this before {@link #serve}. The repeated requests of an operation share one disclosure.
   */
  public void setDisclosure(Disclosure disclosure) {
    this.disclosure = disclosure;
  }

  /** Returns the disclosure of this thread's request. Without a request, returns a dummy. */
  public static Disclosure disclosureOfThread() {
    RequestContext context = ofThread();
    return context == null ? new Disclosure() : context.disclosure;
  }

  /**
   * Returns this request's value of a type, and first attaches a new one if there is none. The
   * state of a statement belongs to its operation instead, because several requests can serve a
   * statement.
   */
  public <T> T getOrAttach(Class<T> type, Supplier<T> create) {
    return type.cast(attachments.computeIfAbsent(type, key -> create.get()));
  }

  /** Returns the value that this thread's request has of a type, or null. */
  public static <T> T attachmentOfThread(Class<T> type) {
    RequestContext context = ofThread();
    return context == null ? null : type.cast(context.attachments.get(type));
  }

  /** Removes and returns this request's value of a type, or null. */
  public <T> T detach(Class<T> type) {
    return type.cast(attachments.remove(type));
  }

  /** Returns a local property of the request's jobs, or null. */
  public String property(String key) {
    return properties.get(key);
  }

  /** Runs the gRPC handler of the request. The threads that it starts inherit the context. */
  public void serve(Runnable handler) {
    properties.forEach(DriverContext::setLocalProperty);
    DriverContext.setLocalProperty(PROPERTY, id);
    applyUser();
    ownThread();
    try {
      handler.run();
    } finally {
      threads.remove(Thread.currentThread());
      OWNER.remove();
      properties.keySet().forEach(key -> DriverContext.setLocalProperty(key, null));
      clearThread();
    }
  }

  /** Returns the context of this thread, also if it was stopped. Null if there is none. */
  public static RequestContext ofThread() {
    RequestContext context = OWNER.get();
    if (context != null) {
      return context;
    }
    String id = DriverContext.localProperty(PROPERTY);
    context = id == null ? null : ALL.get(id);
    if (context == null) {
      return null;
    }
    if (SparkThreads.isOfOneOperation(Thread.currentThread())) {
      context.ownThread();
      return context;
    }
    boolean isCurrent = context.isStopped || context.hasLiveThread();
    return isCurrent && (CallStack.hasPropertiesOfItsOperation() || CallStack.isInDeltaOrIceberg())
        ? context
        : null;
  }

  /** Like {@link #ofThread}, but null on a thread that the request does not own. */
  public static RequestContext ownerOfThread() {
    return SparkThreads.isOfOneOperation(Thread.currentThread()) ? ofThread() : OWNER.get();
  }

  /** Ties the request to its gRPC call, because no other call can fetch its answer. */
  public void cancelWhen(BooleanSupplier hasClientLeft) {
    this.hasClientLeft = hasClientLeft;
  }

  /**
   * Returns whether the client has left, or Spark has interrupted this thread. Neither ends a call
   * to a catalog.
   */
  public boolean isCancelled() {
    if (Thread.currentThread().isInterrupted()) {
      isInterrupted = true;
    }
    return isInterrupted || hasClientLeft.getAsBoolean();
  }

  private void ownThread() {
    threads.add(Thread.currentThread());
    OWNER.set(this);
  }

  /** Returns the threads that the request owns. They can have ended. */
  public List<Thread> ownThreads() {
    synchronized (threads) {
      return threads.stream().toList();
    }
  }

  /** Returns whether the request is still running. */
  public boolean hasLiveThread() {
    synchronized (threads) {
      return threads.stream().anyMatch(Thread::isAlive);
    }
  }

  /** Ends the context while some of its threads may still run. They can plan nothing more. */
  public void stop() {
    isStopped = true;
  }

  public boolean isStopped() {
    return isStopped;
  }

  /** Gives Spark this request's user, if the thread has inherited that of another request. */
  public void applyUser() {
    if (APPLIED.get() != this) {
      APPLIED.set(this);
      CurrentUserContext.CURRENT_USER().set(user);
    }
  }

  /** Removes the user, pool and operation that this thread has inherited. */
  public static void clearThread() {
    APPLIED.remove();
    CurrentUserContext.CURRENT_USER().remove();
    DriverContext.setLocalProperty(PROPERTY, null);
    DriverContext.OPERATION_PROPERTIES.forEach(key -> DriverContext.setLocalProperty(key, null));
  }
}
