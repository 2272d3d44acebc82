package org.libra.spark.write.locks;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

@Timeout(60)
class InProcessLocksTest {
  private final InProcessLocks locks = new InProcessLocks();

  private InProcessLocks.Request request(String modeAndNames) {
    List<String> words = List.of(modeAndNames.split(" "));
    return locks.request(words.subList(1, words.size()), words.get(0).equals("exclusive"));
  }

  @ParameterizedTest
  @CsvSource({
    "exclusive orders, exclusive customers, 0",
    "shared orders, shared orders, 0",
    "shared orders, exclusive orders, 1",
    "shared orders, exclusive orders/a=1, 0",
    "exclusive t/a=1/, exclusive t/a=10/, 0",
    "exclusive t/a=1/, shared t/, 1",
    "exclusive t/, shared t/a=1/b=1/, 1",
    "exclusive t/a=1/ t/a=2/, shared t/a=3/ t/a=2/, 1"
  })
  void aRequestWaitsOnlyForAnEarlierOneThatConflicts(String first, String second, int ahead)
      throws Exception {
    InProcessLocks.Request earlier = request(first);
    InProcessLocks.Request later = request(second);
    assertTrue(earlier.awaitAcquired(0));
    assertEquals(ahead, later.waitsFor().size());
    earlier.release();
    assertTrue(later.awaitAcquired(0));
  }

  @Test
  void aThreadWaitingForALockCanBeInterrupted() {
    request("exclusive orders");
    InProcessLocks.Request waiting = request("shared orders");
    Thread.currentThread().interrupt();
    assertThrows(InterruptedException.class, () -> waiting.awaitAcquired(Long.MAX_VALUE));
  }
}
