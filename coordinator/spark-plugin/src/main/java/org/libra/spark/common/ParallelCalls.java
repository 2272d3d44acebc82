package org.libra.spark.common;

import com.google.common.util.concurrent.Uninterruptibles;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.security.PrivilegedAction;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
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
  /** The limit for one list of calls that may change something, or that go to a catalog. */
  public static final int MAX_IN_FLIGHT = 32;

  /** The limit for one list of reading file calls. s3a has 500 connections by default. */
  public static final int MAX_READS_IN_FLIGHT = 128;

  /** The limit for the driver. The caller works too, so it never waits for another user's calls. */
  private static final Semaphore THREADS = new Semaphore(8 * MAX_READS_IN_FLIGHT);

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
    return map(inputs, MAX_IN_FLIGHT, call);
  }

  private static <T, R> List<R> map(
      Collection<T> inputs, int maxInFlight, FailableFunction<T, R, IOException> call)
      throws IOException {
    List<T> all = List.copyOf(inputs);
    List<R> results = new ArrayList<>(Collections.nCopies(all.size(), null));
    AtomicInteger next = new AtomicInteger();
    AtomicReference<Throwable> failure = new AtomicReference<>();
    Thread caller = Thread.currentThread();
    runOnThreads(
        Math.min(all.size(), maxInFlight),
        // On a fast file system, a few threads finish before all could be started.
        () -> failure.get() == null && next.get() < all.size(),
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
    map(inputs, MAX_IN_FLIGHT, withoutResult(call));
  }

  /** Like {@link #forEach}, with the higher limit for calls that only read from a file system. */
  public static <T> void readEach(Collection<T> inputs, FailableConsumer<T, IOException> call)
      throws IOException {
    map(inputs, MAX_READS_IN_FLIGHT, withoutResult(call));
  }

  /**
   * Begins a call that changes nothing, and returns a function that waits for its result. If the
   * driver has no thread left, that function makes the call. Nobody needs to call the function.
   */
  public static <R> Supplier<R> start(Supplier<R> call) {
    FutureTask<R> task = new FutureTask<>(call::get);
    Runnable work = Errors.orThrow(() -> asCaller(task));
    if (THREADS.tryAcquire()) {
      startThread(work);
    }
    return () -> {
      // Make the call here if no thread has started it. Otherwise run() does nothing.
      task.run();
      try {
        return task.get();
      } catch (ExecutionException failed) {
        throw Errors.throwUnchecked(failed.getCause());
      } catch (InterruptedException cancelled) {
        throw Errors.throwUnchecked(cancelled);
      }
    };
  }

  private static <T> FailableFunction<T, Void, IOException> withoutResult(
      FailableConsumer<T, IOException> call) {
    return input -> {
      call.accept(input);
      return null;
    };
  }

  private static void runOnThreads(int count, BooleanSupplier hasWork, Runnable work)
      throws IOException {
    Runnable workOfCaller = asCaller(work);
    List<Thread> threads = new ArrayList<>();
    try {
      while (threads.size() + 1 < count && hasWork.getAsBoolean() && THREADS.tryAcquire()) {
        threads.add(startThread(workOfCaller));
      }
      work.run();
    } finally {
      threads.forEach(Uninterruptibles::joinUninterruptibly);
    }
  }

  /** Returns the work with this thread's Hadoop user and settings. */
  private static Runnable asCaller(Runnable work) throws IOException {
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
    return () -> user.doAs(withSettings);
  }

  /** The caller must have a permit of {@link #THREADS}, which the thread releases. */
  private static Thread startThread(Runnable work) {
    Runnable workAndRelease =
        () -> {
          try {
            work.run();
          } finally {
            THREADS.release();
          }
        };
    try {
      Thread thread = new Thread(workAndRelease, "libra-remote-call");
      thread.setDaemon(true);
      thread.start();
      return thread;
    } catch (RuntimeException | Error notStarted) {
      THREADS.release();
      throw notStarted;
    }
  }
}
