package org.libra.spark.launch;

import java.io.IOException;
import java.util.Base64;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.libra.spark.protocol.ServerMessages.TokensRequest;
import org.libra.spark.protocol.ServerMessages.TokensResponse;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Gets Hadoop's tokens of a driver's user from any coordinator, for as long as the driver lives.
 */
public final class TokenRenewal {
  private static final Logger LOG = LoggerFactory.getLogger(TokenRenewal.class);
  private static final long RETRY_PAUSE_MS = 3_000;

  /** Takes the contents of a token file. */
  public interface Receiver {
    void accept(byte[] file) throws IOException;
  }

  private final CoordinatorClient coordinators;
  private final String path;
  private final TokensRequest request;
  private final Receiver receiver;
  private long pauseMs;
  private boolean hasWarned;

  /**
   * Prepares the renewal.
   *
   * @param path the URL path of the driver's reports
   * @param driver the id with which the driver was admitted
   */
  public TokenRenewal(
      CoordinatorClient coordinators, String path, String driver, Receiver receiver) {
    this.coordinators = coordinators;
    this.path = path + "/tokens";
    this.request = new TokensRequest(driver);
    this.receiver = receiver;
  }

  /** Waits for the first tokens unless the caller gives up, and renews them in the background. */
  public void start(BooleanSupplier givesUp) {
    while (!givesUp.getAsBoolean() && !renew()) {
      Threads.sleep(pauseMs);
    }
    Threads.startDaemon(
        "libra-tokens",
        () -> {
          while (true) {
            Threads.sleep(pauseMs);
            renew();
          }
        });
  }

  private boolean renew() {
    pauseMs = RETRY_PAUSE_MS;
    try {
      TokensResponse response = coordinators.post(path, request, TokensResponse.class);
      if (response == null) {
        throw new IOException("no coordinator returned Hadoop tokens; run `libra admin doctor`");
      }
      receiver.accept(Base64.getDecoder().decode(response.tokens()));
      pauseMs = Math.max(pauseMs, TimeUnit.SECONDS.toMillis(response.renewInSeconds()));
      hasWarned = false;
      return true;
    } catch (IOException | RuntimeException error) {
      if (!hasWarned) {
        LOG.warn("cannot get new tokens for Hadoop: {}", error.getMessage());
      }
      hasWarned = true;
      return false;
    }
  }
}
