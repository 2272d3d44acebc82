package org.libra.spark.catalog.identity;

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import org.slf4j.LoggerFactory;

/**
 * Lets a catalog learn a new signing key before a statement depends on it. A catalog fetches the
 * key when it first sees it, and may answer other requests with 401 meanwhile. Iceberg does not
 * repeat those.
 */
final class KeyWarmUp {
  private static final HttpClient HTTP = HttpClient.newHttpClient();
  private static final int ATTEMPTS = 4;
  private static final long FIRST_PAUSE_MS = 250;

  private volatile String catalogUri;

  /** The header of the last JWT, which names its key. */
  private volatile String lastHeader = "";

  void setCatalogUri(String uri) {
    catalogUri = uri;
  }

  /** Sends a token with a new key to the catalog. The real request reports any lasting problem. */
  void show(String token) throws InterruptedException {
    String header = token.substring(0, token.indexOf('.') + 1);
    if (catalogUri == null || header.equals(lastHeader)) {
      return;
    }
    lastHeader = header;
    for (int attempt = 0; isRefused(token) && attempt + 1 < ATTEMPTS; attempt++) {
      Thread.sleep(FIRST_PAUSE_MS << attempt);
    }
  }

  private boolean isRefused(String token) throws InterruptedException {
    try {
      URI config = URI.create(catalogUri.replaceFirst("/*$", "/v1/config"));
      var request = HttpRequest.newBuilder(config).header("Authorization", "Bearer " + token);
      return TokenClient.send(HTTP, request).statusCode() == HttpURLConnection.HTTP_UNAUTHORIZED;
    } catch (IOException | IllegalArgumentException error) {
      // The message could quote the header.
      LoggerFactory.getLogger(KeyWarmUp.class).debug("no answer: {}", error.getClass());
      return false;
    }
  }
}
