package org.libra.spark.common.operations;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.UUID;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.libra.spark.common.operations.Operation.Key;

class OperationsTest {
  private final Attachment<String> temporary = Attachment.whileRunning();
  private final Attachment<String> outcome = Attachment.keptFor(2);
  private final Attachment<String> log = Attachment.keptFor(1);
  private final AtomicBoolean isRunning = new AtomicBoolean(true);
  private final Key key = newKey();
  private final Operation operation = Operations.open(key, "ann", isRunning::get);

  private static Key newKey() {
    return new Key("u", "session", UUID.randomUUID().toString());
  }

  private void end() {
    isRunning.set(false);
    Operations.endFinished();
  }

  private static void runOthers(int count, Attachment<String> kind) {
    for (int i = 0; i < count; i++) {
      AtomicBoolean runs = new AtomicBoolean(true);
      Operations.open(newKey(), "eve", runs::get).attach(kind, "other");
      runs.set(false);
      Operations.endFinished();
    }
  }

  @Test
  void aRunningOperationLosesNothing() {
    List.of(temporary, log).forEach(kind -> operation.attach(kind, "own"));
    List.of(temporary, log).forEach(kind -> runOthers(3, kind));
    assertEquals("own", Operations.find(key).get(temporary));
    assertEquals("own", Operations.find(key).get(log));
    end();
  }

  @Test
  void eachAttachmentHasItsOwnLimitAndTheOperationLeavesWithTheLastOne() {
    List.of(temporary, outcome, log).forEach(kind -> operation.attach(kind, "own"));
    end();
    assertNull(operation.get(temporary));
    runOthers(5, log);
    runOthers(1, outcome);
    assertNull(operation.get(log));
    assertEquals("own", Operations.find(key).get(outcome));
    runOthers(1, outcome);
    assertSame(Operation.NONE, Operations.find(key));
  }

  @Test
  void theTimerRunsAnEndActionOnce() throws InterruptedException {
    Semaphore runs = new Semaphore(0);
    operation.atEnd(runs::release);
    Operations.endFinished();
    assertEquals(0, runs.availablePermits());
    isRunning.set(false);
    assertTrue(runs.tryAcquire(60, TimeUnit.SECONDS));
    operation.runWhile(() -> false);
    Operations.endFinished();
    assertEquals(0, runs.availablePermits());
  }

  @Test
  void aRepeatedRequestProtectsAnEndedOperationAgain() {
    operation.attach(log, "own");
    end();
    isRunning.set(true);
    assertSame(operation, Operations.open(key, "ann", isRunning::get));
    runOthers(3, log);
    assertEquals("own", operation.get(log));
    end();
  }

  @Test
  void anIdBelongsToItsUserWhileAnythingOfItIsKept() {
    Key inOtherSession = new Key("v", "other", key.id());
    operation.attach(log, "own");
    end();
    assertNull(Operations.open(inOtherSession, "eve", () -> false));
    runOthers(1, log);
    assertNotNull(Operations.open(inOtherSession, "eve", () -> false));
  }

  @Test
  void aRequestWithoutAnIdEvictsNothing() {
    operation.attach(log, "own");
    end();
    Key unnamed = Key.unnamed(UUID.randomUUID().toString());
    Operations.open(unnamed, "eve", () -> false).attach(log, "other");
    Operations.endFinished();
    assertSame(Operation.NONE, Operations.find(unnamed));
    assertEquals("own", operation.get(log));
  }
}
