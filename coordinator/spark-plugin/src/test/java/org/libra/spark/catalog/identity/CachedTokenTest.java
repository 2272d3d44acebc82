package org.libra.spark.catalog.identity;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.libra.spark.catalog.identity.TokenClient.Refused;
import org.libra.spark.catalog.identity.TokenClient.Token;

/** Tokens last 100 s of a clock that only the test moves. A failed call takes 10 s. */
class CachedTokenTest {
  private long seconds;
  private int failuresLeft;
  private boolean isDisabled;
  private final CachedToken cache = new CachedToken(() -> TimeUnit.SECONDS.toNanos(seconds));

  @Test
  void theFirstUseAfterHalfOfTheLifetimeRenewsTheToken() throws Exception {
    assertEquals("of 0", at(0));
    assertEquals("of 0", at(49));
    assertEquals("of 50", at(50));
  }

  @Test
  void aShortOutageFailsNothing() throws Exception {
    failuresLeft = 1;
    assertEquals("of 10", at(0));
  }

  @Test
  void aLongOutageUsesUpTheTokenAndLeavesNoTrace() throws Exception {
    at(0);
    failuresLeft = 100;
    assertEquals("of 0", at(50));
    assertEquals("of 0", at(64));
    assertEquals(99, failuresLeft);
    assertThrows(IOException.class, () -> at(80));
    failuresLeft = 0;
    assertEquals("of 100", at(100));
  }

  @Test
  void aRefusalAlsoEndsTheOldToken() throws Exception {
    at(0);
    isDisabled = true;
    assertThrows(Refused.class, () -> at(50));
    failuresLeft = 100;
    assertThrows(IOException.class, () -> at(51));
  }

  private String at(long time) throws Exception {
    seconds = time;
    return cache.get(
        () -> {
          if (failuresLeft > 0) {
            failuresLeft--;
            seconds += 10;
            throw new IOException("no leader");
          } else if (isDisabled) {
            throw new Refused("disabled");
          }
          return new Token("of " + seconds, Duration.ofSeconds(100));
        });
  }
}
