package org.libra.spark.common;

import com.google.common.util.concurrent.Uninterruptibles;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.security.PrivilegedAction;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.commons.lang3.function.FailableConsumer;
import org.apache.commons.lang3.function.FailableFunction;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.spark.sql.internal.SQLConf;

/**
 * Makes independent remote calls at the same time, so that their latencies overlap.
 *
 * <p>There is no thread pool, because a pooled thread could keep the identity of an earlier user. A
 * new thread has its caller's Hadoop user, session settings, class loader and local properties. It
 * has no {@code RequestContext}, so it cannot plan a query.
 */
public final class ParallelCalls {
  /** The limit for one list of calls. It is below the default connection pool of s3a. */
  public static final int MAX_IN_FLIGHT = 32;

  /** The limit for the driver. The caller works too, so it never waits for another user's calls. */
  private static final Semaphore THREADS = new Semaphore(8 * MAX_IN_FLIGHT);

  private ParallelCalls() {}

  /**
   * Makes one call for each input, and returns the results in the order of the inputs. After a
   * failure or an interrupt, no further call starts. No call is in flight when this method ends.
   *
   * @throws IOException the first failure. Unchecked ones also pass unchanged
   * @throws InterruptedIOException if an interrupt has prevented a call. The flag stays set
   */
  public static <T, R> List<R> map(Collection<T> inputs, FailableFunction<T, R, IOException> call)
      throws IOException {
    List<T> all = List.copyOf(inputs);
    List<R> results = new ArrayList<>(Collections.nCopies(all.size(), null));
    AtomicInteger next = new AtomicInteger();
    AtomicReference<Throwable> failure = new AtomicReference<>();
    Thread caller = Thread.currentThread();
    runOnThreads(
        Math.min(all.size(), MAX_IN_FLIGHT),
        () -> {
          int index;
          while (failure.get() == null && (index = next.getAndIncrement()) < all.size()) {
            try {
              if (caller.isInterrupted()) {
                throw new InterruptedIOException("the statement was interrupted");
              }
              results.set(index, call.apply(all.get(index)));
            } catch (Throwable error) {
              failure.compareAndSet(null, error);
            }
          }
        });
    if (failure.get() != null) {
      throw Errors.throwUnchecked(failure.get());
    }
    return results;
  }

  /** Like {@link #map}, for calls without a result. */
  public static <T> void forEach(Collection<T> inputs, FailableConsumer<T, IOException> call)
      throws IOException {
    map(
        inputs,
        input -> {
          call.accept(input);
          return null;
        });
  }

  private static void runOnThreads(int count, Runnable work) throws IOException {
    UserGroupInformation user = UserGroupInformation.getCurrentUser();
    SQLConf settings = SQLConf.get();
    PrivilegedAction<Void> withSettings =
        () ->
            SQLConf.withExistingConf(
                settings,
                () -> {
                  work.run();
                  return null;
                });
    List<Thread> threads = new ArrayList<>();
    try {
      while (threads.size() + 1 < count && THREADS.tryAcquire()) {
        Thread thread = new Thread(() -> user.doAs(withSettings), "libra-remote-call");
        threads.add(thread);
        thread.setDaemon(true);
        thread.start();
      }
      work.run();
    } finally {
      threads.forEach(Uninterruptibles::joinUninterruptibly);
      THREADS.release(threads.size());
    }
  }
}
