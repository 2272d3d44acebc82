package org.libra.spark.authorization.grants;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.GrantMessages;

/**
 * A GRANT, a REVOKE or a change of a policy that waits until Libra has committed it.
 *
 * <p>Spark cannot call Libra. So the lead coordinator polls each server for requests, commits them,
 * and answers. The leader can die before it answers, so an unanswered request is handed out again.
 * Committing a request twice does no harm.
 */
public final class GrantRequest {

  /** The duration of a long poll. It must be below the coordinator's request timeout of 3 s. */
  private static final long WAIT_MS = 2_000;

  private static final long REPEAT_AFTER_MS = 3_000;

  /**
   * How long a statement waits for Libra's answer. This leaves time for the election of a new
   * leader.
   */
  private static final long ANSWER_WITHIN_S = 30;

  /** The SQLSTATE of a REVOKE that would have no effect. */
  private static final String INVALID_GRANT_OPERATION = "0LP01";

  /** The unanswered requests by id, oldest first. Guarded by {@code GrantRequest.class}. */
  private static final Map<String, GrantRequest> OPEN = new LinkedHashMap<>();

  private final GrantMessages.Request message;
  private final CompletableFuture<GrantMessages.Answer> answer = new CompletableFuture<>();

  /** The earliest {@link System#nanoTime} at which a poll may deliver this request again. */
  private long nextAt = System.nanoTime();

  private GrantRequest(GrantMessages.Request message) {
    this.message = message;
  }

  /**
   * Like {@link #send}, but returns the rows of the statement's result.
   *
   * @param listing the statement that shows whether a cancelled request had an effect
   */
  public static String[] execute(GrantMessages.Request message, String listing) {
    try {
      return send(message).stream().map(warning -> "Warning: " + warning).toArray(String[]::new);
    } catch (InterruptedException cancelled) {
      throw new IllegalStateException(
          "the statement was cancelled; check with " + listing + " whether it took effect",
          cancelled);
    }
  }

  /**
   * Sends a request, and waits until Libra has committed it.
   *
   * @return Libra's warnings
   * @throws IllegalStateException if it is not known whether Libra has committed it
   */
  static List<String> send(GrantMessages.Request message) throws InterruptedException {
    String id = message.id();
    GrantRequest request = new GrantRequest(message);
    synchronized (GrantRequest.class) {
      OPEN.put(id, request);
      GrantRequest.class.notify();
    }
    try {
      GrantMessages.Answer answer = request.answer.get(ANSWER_WITHIN_S, TimeUnit.SECONDS);
      String error = answer.error();
      if (answer.privilegeWouldRemain()) {
        throw Errors.raise("LIBRA_NOT_REVOKED", INVALID_GRANT_OPERATION, error);
      }
      if (answer.isRefused()) {
        // With this SQLSTATE, the statement ends with `written: no`, and does not suspend the
        // cache.
        throw Errors.raise("LIBRA_CHANGE_REFUSED", "42000", error);
      }
      if (!error.isEmpty()) {
        throw new IllegalStateException(error);
      }
      return answer.warnings();
    } catch (TimeoutException | ExecutionException late) {
      throw new IllegalStateException(
          "Libra did not confirm the statement in time; run it again", late);
    } finally {
      // Withdraw the request, so that Libra cannot pick it up after the statement has failed.
      synchronized (GrantRequest.class) {
        OPEN.remove(id);
      }
    }
  }

  /** Waits up to two seconds for the next request that Libra must commit. */
  public static synchronized Optional<GrantMessages.Request> pollNext() {
    long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(WAIT_MS);
    try {
      for (long now = System.nanoTime(); now < end; now = System.nanoTime()) {
        for (GrantRequest request : OPEN.values()) {
          if (request.nextAt <= now) {
            request.nextAt = now + TimeUnit.MILLISECONDS.toNanos(REPEAT_AFTER_MS);
            return Optional.of(request.message);
          }
        }
        TimeUnit.NANOSECONDS.timedWait(GrantRequest.class, end - now);
      }
    } catch (InterruptedException stopped) {
      Thread.currentThread().interrupt();
    }
    return Optional.empty();
  }

  /** Passes Libra's answer to the statement that sent the request, if it is still waiting. */
  public static synchronized void deliverAnswer(GrantMessages.Answer answer) {
    GrantRequest request = OPEN.get(answer.id());
    if (request != null) {
      request.answer.complete(answer);
    }
  }
}
