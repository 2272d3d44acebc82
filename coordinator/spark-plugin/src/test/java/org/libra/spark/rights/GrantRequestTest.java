package org.libra.spark.rights;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.Test;

class GrantRequestTest {
  private static final ObjectMapper JSON = new ObjectMapper();

  private static CompletableFuture<Void> send() {
    return CompletableFuture.runAsync(
        () -> {
          try {
            GrantRequest.send(JSON.createObjectNode().put("user", "ana"));
          } catch (InterruptedException stopped) {
            throw new IllegalStateException(stopped);
          }
        });
  }

  private static String next() {
    String request = "";
    while (request.isEmpty()) {
      request = GrantRequest.next();
    }
    return request;
  }

  @Test
  void aRequestIsRepeatedUntilSomebodyAnswers() throws Exception {
    CompletableFuture<Void> statement = send();
    String first = next();
    // The leader that took it has died.
    assertEquals(first, next());
    GrantRequest.answer(JSON.readTree(first));
    statement.get();
  }

  @Test
  void aRefusalFailsTheStatement() throws Exception {
    CompletableFuture<Void> statement = send();
    String request = next();
    GrantRequest.answer(
        JSON.createObjectNode()
            .put("id", JSON.readTree(request).path("id").asText())
            .put("error", "no"));
    assertEquals(
        "no", assertThrows(ExecutionException.class, statement::get).getCause().getMessage());
  }
}
