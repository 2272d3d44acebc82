package org.libra.spark.rights;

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
 * A change of grants that a statement asks of Libra.
 *
 * <p>Spark cannot call Libra. So Libra's leader asks each server for its requests, commits the
 * changes, and answers. A leader can die before it answers. So a request without an answer is
 * handed out again; its changes have the same effect twice.
 */
public final class GrantRequest {

  /** Libra waits 3 s for an answer. */
  private static final long WAIT_MS = 2_000;

  private static final long REPEAT_AFTER_MS = 3_000;

  /** A new leader of Libra needs some seconds. */
  private static final long ANSWER_WITHIN_S = 30;

  /** An SQLSTATE. */
  private static final String INVALID_GRANT_OPERATION = "0LP01";

  /** The requests without an answer by id, the oldest first. The lock of this class guards them. */
  private static final Map<String, GrantRequest> OPEN = new LinkedHashMap<>();

  private final GrantMessages.Request message;
  private final CompletableFuture<GrantMessages.Answer> answer = new CompletableFuture<>();

  /** A time of {@link System#nanoTime}. */
  private long nextAt = System.nanoTime();

  private GrantRequest(GrantMessages.Request message) {
    this.message = message;
  }

  /**
   * Sends a request, and waits until Libra has committed it.
   *
   * @return Libra's warnings
   * @throws IllegalStateException if Libra refuses it, or does not answer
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
      if (answer.isNotRevoked()) {
        throw Errors.of("LIBRA_NOT_REVOKED", INVALID_GRANT_OPERATION, error);
      }
      if (!error.isEmpty()) {
        throw new IllegalStateException(error);
      }
      return answer.warnings();
    } catch (TimeoutException | ExecutionException late) {
      throw new IllegalStateException("Libra has not confirmed it in time; run it again", late);
    } finally {
      // Nobody may take it after the statement has failed.
      synchronized (GrantRequest.class) {
        OPEN.remove(id);
      }
    }
  }

  /** Waits up to two seconds for the next request that Libra must commit. */
  public static synchronized Optional<GrantMessages.Request> next() {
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

  /** Passes Libra's answer to the statement that waits for it, if there still is one. */
  public static synchronized void answer(GrantMessages.Answer answer) {
    GrantRequest request = OPEN.get(answer.id());
    if (request != null) {
      request.answer.complete(answer);
    }
  }
}
