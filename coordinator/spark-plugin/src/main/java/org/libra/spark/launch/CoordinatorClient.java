package org.libra.spark.launch;

import com.fasterxml.jackson.core.JsonProcessingException;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpResponse.BodySubscribers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import org.libra.spark.common.HttpClients;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.ResponseToDriver;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The HTTP client with which a driver talks to Libra's coordinators. Any coordinator can answer.
 */
public final class CoordinatorClient {
  /**
   * The environment variable that holds the driver's secret, which proves that Libra launched it.
   */
  static final String SECRET_ENV_VAR = "SPARK_LIBRA_SECRET";

  /**
   * The environment variable with the CA certificates that the driver trusts, in PEM form. If it is
   * empty, Java's defaults apply.
   */
  static final String CERTIFICATES = "SPARK_LIBRA_CA";

  private static final Logger LOG = LoggerFactory.getLogger(CoordinatorClient.class);
  private static final String SECRET_HEADER = "Libra-Secret";

  private static final long RETRY_PAUSE_MS = 500;

  /** The request timeout. It is longer than a coordinator's long poll. */
  private static final Duration ANSWER_WITHIN = Duration.ofSeconds(10);

  /** How often the progress of a download is checked. */
  private static final long LOOK_MS = 200;

  /** The HTTP status and the body of the answer to a {@link #put}. */
  record Stored(int status, String body) {}

  private final HttpClient client;
  private final String secret;
  private volatile List<String> addresses;

  /**
   * Creates the client.
   *
   * @param addresses the REST URLs of the coordinators
   * @param secret is sent with each request
   */
  public CoordinatorClient(List<String> addresses, String secret)
      throws GeneralSecurityException, IOException {
    this.addresses = addresses;
    this.secret = secret;
    client = HttpClients.create(System.getenv(CERTIFICATES));
  }

  /** Creates the client of a driver. {@code addresses} are separated by commas. */
  public static CoordinatorClient ofDriver(String addresses)
      throws GeneralSecurityException, IOException {
    return new CoordinatorClient(
        List.of(addresses.split(",")), System.getenv().getOrDefault(SECRET_ENV_VAR, ""));
  }

  /** Returns the coordinators' URLs as of their last answer. */
  List<String> addresses() {
    return addresses;
  }

  /** Resends a report until a coordinator answers. Returns null if the caller gives up first. */
  public <T extends ResponseToDriver> T postUntilAnswered(
      String path, Object report, Class<T> answerType, BooleanSupplier givesUp) {
    while (true) {
      T answer = post(path, report, answerType);
      if (answer != null || givesUp.getAsBoolean()) {
        return answer;
      }
      Threads.sleep(RETRY_PAUSE_MS);
    }
  }

  /**
   * Sends a report. Returns the answer of the first coordinator that gives one; null if none does.
   */
  public <T extends ResponseToDriver> T post(String path, Object report, Class<T> answerType) {
    for (String coordinator : addresses) {
      try {
        HttpRequest request =
            request(coordinator + path)
                .timeout(ANSWER_WITHIN)
                .header("content-type", "application/json")
                .POST(BodyPublishers.ofString(Json.write(report)))
                .build();
        HttpResponse<String> response = client.send(request, BodyHandlers.ofString());
        if (response.statusCode() == 200) {
          T answer = Json.read(response.body(), answerType);
          follow(coordinator, answer.coordinators());
          return answer;
        }
        LOG.debug("{}: {} {}", coordinator, response.statusCode(), response.body());
      } catch (JsonProcessingException error) {
        LOG.warn("{}: the answer is not valid", coordinator, error);
      } catch (IOException | InterruptedException | RuntimeException error) {
        LOG.debug("{}: no answer", coordinator, error);
      }
    }
    return null;
  }

  /** Sends bytes to one URL. */
  Stored put(String url, byte[] bytes, int length) throws IOException, InterruptedException {
    HttpRequest request =
        request(url)
            .timeout(ANSWER_WITHIN)
            .header("content-type", "application/octet-stream")
            .PUT(BodyPublishers.ofByteArray(bytes, 0, length))
            .build();
    HttpResponse<String> response = client.send(request, BodyHandlers.ofString());
    return new Stored(response.statusCode(), response.body());
  }

  /**
   * Downloads a file from the first coordinator that has it.
   *
   * @param maxSilence the idle timeout, after which the next coordinator is tried
   * @param isStopped returns true to abort the download
   * @throws IOException if no coordinator delivers the file; the message describes the last failure
   */
  public void download(String path, Path file, Duration maxSilence, BooleanSupplier isStopped)
      throws IOException, InterruptedException {
    IOException last = new IOException("no coordinator is known");
    for (String coordinator : addresses) {
      try {
        int status = fetch(coordinator + path, file, maxSilence, isStopped);
        if (status == 200) {
          return;
        }
        last = new IOException(coordinator + path + ": HTTP status " + status);
      } catch (IOException error) {
        last = error;
      }
    }
    throw last;
  }

  /**
   * Downloads a file from one URL, and returns the HTTP status.
   *
   * <p>This method implements its own idle timeout. HttpClient's request timeout does not cover the
   * body before JDK 26, and from JDK 26 on it also aborts downloads that make progress.
   */
  private int fetch(String url, Path file, Duration maxSilence, BooleanSupplier isStopped)
      throws IOException, InterruptedException {
    // Delete the file instead of overwriting it. An abandoned download may still have it open, and
    // would corrupt the new download.
    Files.deleteIfExists(file);
    BodyHandler<Path> toFile =
        head ->
            head.statusCode() == 200
                ? BodySubscribers.ofFile(file)
                : BodySubscribers.replacing(file);
    CompletableFuture<HttpResponse<Path>> response =
        client.sendAsync(request(url).GET().build(), toFile);
    try {
      long length = 0;
      long since = Threads.monotonicMillis();
      while (!isStopped.getAsBoolean()) {
        try {
          return response.get(LOOK_MS, TimeUnit.MILLISECONDS).statusCode();
        } catch (TimeoutException notComplete) {
          long next = file.toFile().length();
          if (next != length) {
            length = next;
            since = Threads.monotonicMillis();
          } else if (Threads.monotonicMillis() - since > maxSilence.toMillis()) {
            throw new IOException(
                url + ": nothing has arrived for " + maxSilence.toSeconds() + " s", notComplete);
          }
        }
      }
      throw new IOException(url + ": the download was stopped");
    } catch (ExecutionException error) {
      throw new IOException(url + ": " + error.getCause(), error);
    } finally {
      // Abort the download if it is still running.
      response.cancel(true);
    }
  }

  private HttpRequest.Builder request(String url) {
    return HttpRequest.newBuilder(URI.create(url)).header(SECRET_HEADER, secret);
  }

  /**
   * Updates the list of coordinator addresses from a response, because cluster membership can
   * change. The coordinator that sent the response always stays in the list.
   */
  private void follow(String answered, List<String> known) {
    List<String> next = new ArrayList<>(known);
    if (!next.contains(answered)) {
      next.add(answered);
    }
    addresses = next;
  }
}
