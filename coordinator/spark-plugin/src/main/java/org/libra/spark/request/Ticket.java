package org.libra.spark.request;

import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.libra.spark.compat.CallStack;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.Metadata;

/**
 * The secret that a coordinator trades for a user's catalog tokens while their work runs. It stays
 * in the driver. It is no local property, because Spark logs those, and gives them to Python.
 *
 * <p>Unlike the {@link Caller}, the ticket does not change inside a view or a policy.
 */
public record Ticket(String user, List<String> groups, boolean hasAllGroups, String secret) {
  private static final ThreadLocal<Ticket> OVERRIDE = new ThreadLocal<>();

  private static volatile Ticket ofBatch;

  /** Returns the ticket of a request, or null. */
  public static Ticket of(Metadata headers) {
    String secret = headers.get(Protocol.TICKET_HEADER);
    if (secret == null) {
      return null;
    }
    String user = Objects.toString(headers.get(Protocol.USER_HEADER), "");
    Caller caller = Caller.of(user, headers);
    return new Ticket(user, caller.groups(), caller.hasAllGroups(), secret);
  }

  /** Makes this the ticket of all threads. A batch program has only one user. */
  public void useForBatch() {
    ofBatch = this;
  }

  /** Returns the ticket of the request that this thread works for, or null. */
  public static Ticket current() {
    Ticket own = ofOwnThread();
    if (own != null) {
      return own;
    }
    // Check the stack here: RequestContext trusts any thread that runs Iceberg's code, and every
    // caller of this method does.
    return CallStack.hasPropertiesOfItsOperation() ? of(RequestContext.ofThread()) : null;
  }

  /** Like {@link #current}, but null on the threads of all pools. */
  public static Ticket ofOwnThread() {
    if (ofBatch != null) {
      return ofBatch;
    }
    return OVERRIDE.get() != null ? OVERRIDE.get() : of(RequestContext.ownerOfThread());
  }

  private static Ticket of(RequestContext context) {
    return context == null || context.isStopped() ? null : context.ticket();
  }

  /** Returns the tickets of a user's running requests. Those with the given groups come first. */
  public static Stream<Ticket> running(String user, List<String> groups) {
    return Stream.concat(Stream.ofNullable(ofBatch), RequestContext.running().map(Ticket::of))
        .filter(it -> it != null && it.user.equals(user))
        .sorted(Comparator.comparing(it -> !it.groups.equals(groups)));
  }

  /** Does a request's work on a thread that lacks its context. The ticket may be null. */
  public static <T> T callWith(Ticket ticket, Supplier<T> work) {
    Ticket before = OVERRIDE.get();
    OVERRIDE.set(ticket);
    try {
      return work.get();
    } finally {
      OVERRIDE.set(before);
    }
  }

  @Override
  public String toString() {
    return "ticket of " + user;
  }
}
