package org.libra.spark.rights;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.libra.spark.common.Errors;

/**
 * A change of grants that a statement asks of Libra.
 *
 * <p>Spark cannot call Libra. So Libra's leader asks each server for its requests, commits the
 * changes, and answers. A leader can die before it answers. So a request without an answer is
 * handed out again; its changes have the same effect twice.
 */
public final class GrantRequest {
  private static final ObjectMapper JSON = new ObjectMapper();

  /** Libra waits 3 s for an answer. */
  private static final long WAIT_MS = 2_000;

  private static final long REPEAT_AFTER_MS = 3_000;

  /** A new leader of Libra needs some seconds. */
  private static final long ANSWER_WITHIN_S = 30;

  /** An SQLSTATE. */
  private static final String INVALID_GRANT_OPERATION = "0LP01";

  /** The requests without an answer by id, the oldest first. The lock of this class guards them. */
  private static final Map<String, GrantRequest> OPEN = new LinkedHashMap<>();

  private final String json;
  private final CompletableFuture<JsonNode> answer = new CompletableFuture<>();

  /** A time of {@link System#nanoTime}. */
  private long nextAt = System.nanoTime();

  private GrantRequest(String json) {
    this.json = json;
  }

  /**
   * Sends a request, and waits until Libra has committed it.
   *
   * @return Libra's warnings
   * @throws IllegalStateException if Libra refuses it, or does not answer
   */
  static List<String> send(ObjectNode changes) throws InterruptedException {
    String id = UUID.randomUUID().toString();
    GrantRequest request = new GrantRequest(changes.put("id", id).toString());
    synchronized (GrantRequest.class) {
      OPEN.put(id, request);
      GrantRequest.class.notify();
    }
    try {
      JsonNode answer = request.answer.get(ANSWER_WITHIN_S, TimeUnit.SECONDS);
      String error = answer.path("error").asText();
      if (answer.path("isNotRevoked").asBoolean()) {
        throw Errors.of("LIBRA_NOT_REVOKED", INVALID_GRANT_OPERATION, error);
      }
      if (!error.isEmpty()) {
        throw new IllegalStateException(error);
      }
      List<String> warnings = new ArrayList<>();
      answer.path("warnings").forEach(warning -> warnings.add(warning.asText()));
      return warnings;
    } catch (TimeoutException | ExecutionException late) {
      throw new IllegalStateException("Libra has not confirmed it in time; run it again", late);
    } finally {
      // Nobody may take it after the statement has failed.
      synchronized (GrantRequest.class) {
        OPEN.remove(id);
      }
    }
  }

  /** The next request as JSON; empty if none comes for some seconds. */
  public static synchronized String next() {
    long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(WAIT_MS);
    try {
      for (long now = System.nanoTime(); now < end; now = System.nanoTime()) {
        for (GrantRequest request : OPEN.values()) {
          if (request.nextAt <= now) {
            request.nextAt = now + TimeUnit.MILLISECONDS.toNanos(REPEAT_AFTER_MS);
            return request.json;
          }
        }
        TimeUnit.NANOSECONDS.timedWait(GrantRequest.class, end - now);
      }
    } catch (InterruptedException stopped) {
      Thread.currentThread().interrupt();
    }
    return "";
  }

  public static synchronized String answer(JsonNode json) {
    GrantRequest request = OPEN.get(json.path("id").asText());
    if (request != null) {
      request.answer.complete(json);
    }
    return JSON.nullNode().toString();
  }
}
