package org.libra.spark.common;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.security.PrivilegedExceptionAction;
import java.util.List;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.apache.hadoop.security.UserGroupInformation;
import org.junit.jupiter.api.Test;

class ParallelCallsTest {
  private static final List<Integer> INPUTS =
      IntStream.range(0, 2 * ParallelCalls.MAX_IN_FLIGHT).boxed().toList();

  private final CyclicBarrier allInFlight = new CyclicBarrier(ParallelCalls.MAX_IN_FLIGHT);

  private void awaitAllInFlight() {
    Errors.orThrow(() -> allInFlight.await(1, TimeUnit.MINUTES));
  }

  @Test
  void callsOverlapAndRunAsTheirCaller() throws Exception {
    PrivilegedExceptionAction<List<String>> calls =
        () ->
            ParallelCalls.map(
                INPUTS,
                input -> {
                  awaitAllInFlight();
                  return UserGroupInformation.getCurrentUser().getUserName() + input;
                });
    for (String user : List.of("ann", "bob")) {
      assertEquals(
          INPUTS.stream().map(it -> user + it).toList(),
          UserGroupInformation.createRemoteUser(user).doAs(calls));
    }
  }

  @Test
  void aFailureWaitsForCallsInFlightAndStartsNoMore() {
    Thread caller = Thread.currentThread();
    IOException failure = new IOException("unavailable");
    AtomicInteger ended = new AtomicInteger();
    IOException thrown =
        assertThrows(
            IOException.class,
            () ->
                ParallelCalls.forEach(
                    INPUTS,
                    input -> {
                      awaitAllInFlight();
                      if (Thread.currentThread() == caller) {
                        throw failure;
                      }
                      while (!List.of(caller.getStackTrace()).toString().contains("Thread.join")) {
                        Errors.orThrow(() -> Thread.sleep(5));
                      }
                      ended.incrementAndGet();
                    }));
    assertSame(failure, thrown);
    assertEquals(ParallelCalls.MAX_IN_FLIGHT - 1, ended.get());
  }

  @Test
  void anInterruptedCallerStartsNoCall() {
    AtomicInteger started = new AtomicInteger();
    Thread.currentThread().interrupt();
    assertThrows(
        InterruptedIOException.class,
        () -> ParallelCalls.forEach(INPUTS, input -> started.incrementAndGet()));
    assertTrue(Thread.interrupted());
    assertEquals(0, started.get());
  }
}
