package org.libra.spark.grants;

import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.function.Function;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;

/**
 * Lets one pushed state decide on the groups, the privileges and the policies of a plan.
 *
 * <p>Libra can change all three at once, also while a statement waits or runs. Old groups with new
 * grants, or old grants with new policies, could show rows that both states hide.
 */
public final class RequestGrants {
  /** The flows of a pipeline run statements side by side, so each thread keeps its own state. */
  private static final class InUse {
    final Map<Thread, Grants> byThread = Collections.synchronizedMap(new WeakHashMap<>());

    /** The state for threads that only help with a statement. */
    volatile Grants latest;

    InUse(Grants first) {
      latest = first;
    }
  }

  private RequestGrants() {}

  /**
   * Makes a request use the latest grants and policies, and updates its caller's groups to match.
   */
  public static void advance(RequestContext request) {
    moveTo(Grants.current(), request);
  }

  /** Moves a request and its caller's groups to this state. */
  public static void moveTo(Grants grants, RequestContext request) {
    if (grants.hidesDataFrom(request.caller())) {
      grants.ownGroupsOf(request.caller().name()).ifPresent(request::setOwnGroups);
    }
    InUse inUse = request.getOrAttach(InUse.class, () -> new InUse(grants));
    inUse.byThread.put(Thread.currentThread(), grants);
    inUse.latest = grants;
  }

  /** Returns a function that gives the present caller the groups of a state, on any thread. */
  public static Function<Grants, Caller> callerByState() {
    RequestContext request = RequestContext.ofThread();
    Caller caller = Caller.current();
    if (request == null) {
      return grants -> caller;
    }
    return grants ->
        grants
            .ownGroupsOf(caller.name())
            .map(it -> request.withOwnGroups(caller, it))
            .orElse(caller);
  }

  /** Returns the state by which the privileges of this thread's statement were last checked. */
  public static Grants lastChecked() {
    InUse inUse = RequestContext.attachmentOfThread(InUse.class);
    return inUse == null
        ? Grants.current()
        : inUse.byThread.getOrDefault(Thread.currentThread(), inUse.latest);
  }
}
