package org.libra.spark.catalog.identity;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.common.Errors;
import org.libra.spark.common.HttpClients;
import org.libra.spark.protocol.Json;
import org.libra.spark.request.Ticket;

/** Calls the coordinators' OAuth 2 token endpoint. */
public final class TokenClient {
  private static final long TIMEOUT_SECONDS = 10;

  private static HttpClient http;
  private static String certificates;
  private static volatile String lastAnswered = "";

  record Token(String value, Duration lifetime) {
    @Override
    public String toString() {
      return "token for " + lifetime;
    }
  }

  /** The final answer for a ticket: its work has ended, or its user is disabled. */
  static final class Refused extends Exception {
    private static final long serialVersionUID = 1;

    Refused(String reason) {
      super(reason);
    }
  }

  private TokenClient() {}

  /** Returns a client that trusts the coordinators' certificates. */
  public static synchronized HttpClient http() {
    String latest = UserCatalogs.certificates();
    if (!latest.equals(certificates)) {
      http = Errors.orThrow(() -> HttpClients.create(latest));
      certificates = latest;
    }
    return http;
  }

  /**
   * Asks each coordinator once, until one decides.
   *
   * @throws IOException if none does. The message has the problem of each
   */
  static Token fetch(String catalog, Ticket ticket)
      throws Refused, IOException, InterruptedException {
    List<String> coordinators = new ArrayList<>(UserCatalogs.coordinators());
    Collections.rotate(coordinators, -Math.max(0, coordinators.indexOf(lastAnswered)));
    List<String> problems = new ArrayList<>();
    for (String coordinator : coordinators) {
      try {
        Token token = fetchFrom(coordinator, catalog, ticket);
        lastAnswered = coordinator;
        return token;
      } catch (IOException | IllegalArgumentException error) {
        problems.add(coordinator + ": " + error.getMessage());
      }
    }
    throw new IOException("no token endpoint is available (" + String.join("; ", problems) + ")");
  }

  private static Token fetchFrom(String coordinator, String catalog, Ticket ticket)
      throws Refused, IOException, InterruptedException {
    String form =
        "grant_type=client_credentials&client_id=%s&client_secret=%s"
            .formatted(
                URLEncoder.encode(catalog, UTF_8), URLEncoder.encode(ticket.secret(), UTF_8));
    HttpResponse<String> response =
        send(
            http(),
            HttpRequest.newBuilder(URI.create(coordinator + "/oauth/token"))
                .header("Content-Type", "application/x-www-form-urlencoded")
                .POST(BodyPublishers.ofString(form)));
    String status = "HTTP status " + response.statusCode();
    JsonNode body;
    try {
      body = Json.read(response.body(), JsonNode.class);
    } catch (JsonProcessingException mayQuoteToken) {
      throw new IOException(status + " without JSON");
    }
    String token = body.path("access_token").asText();
    int seconds = body.path("expires_in").asInt();
    if (response.statusCode() == 200 && !token.isEmpty() && seconds > 0) {
      return new Token(token, Duration.ofSeconds(seconds));
    }
    String reason = body.path("error_description").asText(status);
    if (body.path("error").asText().equals("invalid_grant")) {
      throw new Refused(reason);
    }
    throw new IOException(reason);
  }

  /** The client's own timeout would not cover the body. */
  static HttpResponse<String> send(HttpClient client, HttpRequest.Builder request)
      throws IOException, InterruptedException {
    Future<HttpResponse<String>> response =
        client.sendAsync(
            request.version(HttpClient.Version.HTTP_1_1).build(), BodyHandlers.ofString());
    try {
      return response.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    } catch (ExecutionException error) {
      throw new IOException(error.getCause());
    } catch (TimeoutException late) {
      throw new IOException("no answer within " + TIMEOUT_SECONDS + " s", late);
    } finally {
      response.cancel(true);
    }
  }
}
