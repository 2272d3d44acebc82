package org.libra.spark.authorization.privileges;

import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.function.Function;
import org.libra.spark.authorization.Caller;
import org.libra.spark.authorization.RequestContext;
import org.libra.spark.authorization.grants.Grants;
import org.libra.spark.compat.CallStack;

/**
 * Lets one pushed state decide on the groups, the privileges and the policies of a plan.
 *
 * <p>Libra can change all three at once, also while a statement waits or runs. Old groups with new
 * grants, or old grants with new policies, could show rows that both states hide.
 */
public final class RequestGrants {
  private static final Map<RequestContext, InUse> IN_USE =
      Collections.synchronizedMap(new WeakHashMap<>());

  /**
   * The flows of a pipeline run statements side by side, so each thread keeps its own state.
   *
   * @param latest the state for threads that only help with a statement
   */
  private record InUse(Grants latest, Map<Thread, Grants> byThread) {}

  private RequestGrants() {}

  /** Moves a request and its caller's groups to the latest state. */
  public static void advance(RequestContext request) {
    moveTo(Grants.current(), request);
  }

  private static void moveTo(Grants grants, RequestContext request) {
    if (grants.hidesDataFrom(request.caller())) {
      grants.ownGroupsOf(request.caller().name()).ifPresent(request::setOwnGroups);
    }
    IN_USE.compute(
        request,
        (key, before) -> {
          Map<Thread, Grants> byThread =
              before == null ? Collections.synchronizedMap(new WeakHashMap<>()) : before.byThread();
          byThread.put(Thread.currentThread(), grants);
          return new InUse(grants, byThread);
        });
  }

  /**
   * Lets the next statement of a script begin with the latest groups, because the analysis checks
   * the latest grants. A statement that has passed its check keeps its state.
   */
  public static void beforeAnalysis() {
    if (lastChecked() != Grants.current()
        && !PrivilegeCheck.isInExecution()
        && !CallStack.isPastAnalysis()) {
      forCheck();
    }
  }

  /**
   * Returns the state for the check of a plan's privileges. An internal plan is not checked, so it
   * stays with the state that has allowed its statement.
   */
  public static Grants forCheck() {
    RequestContext request = RequestContext.ofThread();
    Grants last = lastChecked();
    Grants latest = Grants.current();
    // The usual case needs no look at the stack.
    boolean isUsual = last == latest && RequestContext.ownerOfThread() != null;
    if (request == null || (!isUsual && PrivilegeCheck.isInternalPlan())) {
      return last;
    }
    moveTo(latest, request);
    return latest;
  }

  /** Returns a function that gives the present caller the groups of a state, on any thread. */
  static Function<Grants, Caller> callerByState() {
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
    InUse inUse = IN_USE.get(RequestContext.ofThread());
    return inUse == null
        ? Grants.current()
        : inUse.byThread().getOrDefault(Thread.currentThread(), inUse.latest());
  }
}
