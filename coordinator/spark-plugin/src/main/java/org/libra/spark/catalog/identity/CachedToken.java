package org.libra.spark.catalog.identity;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.LongSupplier;
import org.libra.spark.catalog.identity.TokenClient.Refused;
import org.libra.spark.catalog.identity.TokenClient.Token;

/**
 * One access token. The first use after half of its lifetime renews it. If no coordinator answers,
 * it serves until shortly before its end. A failure leaves nothing behind.
 */
final class CachedToken {
  /** How long a thread without a token tries to get one. This covers a leader election. */
  private static final Duration PATIENCE = Duration.ofSeconds(20);

  private static final Duration PAUSE = Duration.ofMillis(250);

  /** The pause after a failed renewal of a token that is still valid. */
  private static final Duration RENEWAL_PAUSE = Duration.ofSeconds(5);

  interface Source {
    Token fetch() throws Refused, IOException, InterruptedException;
  }

  private record Entry(Token token, long renewAt, long useUntil) {}

  private final ReentrantLock renewal = new ReentrantLock();
  private final LongSupplier nanoTime;
  private volatile Entry entry;
  private IOException lastFailure;

  CachedToken(LongSupplier nanoTime) {
    this.nanoTime = nanoTime;
  }

  String get(Source source) throws Refused, IOException, InterruptedException {
    long deadline = nanoTime.getAsLong() + PATIENCE.toNanos();
    Entry known = usable();
    if (known == null) {
      renewal.lockInterruptibly();
    } else if (!hasPassed(known.renewAt()) || !renewal.tryLock()) {
      return known.token().value();
    }
    try {
      return renew(source, deadline).value();
    } finally {
      renewal.unlock();
    }
  }

  private Token renew(Source source, long deadline)
      throws Refused, IOException, InterruptedException {
    while (true) {
      Entry known = usable();
      if (known != null && !hasPassed(known.renewAt())) {
        return known.token();
      } else if (lastFailure != null && hasPassed(deadline)) {
        throw lastFailure;
      }
      long start = nanoTime.getAsLong();
      try {
        Token token = source.fetch();
        long lifetime = token.lifetime().toNanos();
        // Stop using the token after 4/5 of its lifetime, to allow for latency and clock skew.
        entry = new Entry(token, start + lifetime / 2, start + lifetime - lifetime / 5);
        lastFailure = null;
        return token;
      } catch (Refused refused) {
        entry = null;
        throw refused;
      } catch (IOException unavailable) {
        lastFailure = unavailable;
        if (known != null) {
          long next = nanoTime.getAsLong() + RENEWAL_PAUSE.toNanos();
          entry = new Entry(known.token(), next, known.useUntil());
        } else {
          Thread.sleep(PAUSE.toMillis());
        }
      }
    }
  }

  private Entry usable() {
    Entry known = entry;
    return known == null || hasPassed(known.useUntil()) ? null : known;
  }

  private boolean hasPassed(long time) {
    return nanoTime.getAsLong() - time >= 0;
  }
}
