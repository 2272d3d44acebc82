package org.libra.spark.locks;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.QueuedLock;
import org.libra.spark.protocol.LockMessages.RegistryResponse;

@Timeout(60)
class LockRegistryClientTest {
  private final LockRegistryClient client = new LockRegistryClient("r");

  private static RegistryResponse answer(ProcessReport report, QueuedLock... locks) {
    return new RegistryResponse(
        "r",
        report.process(),
        report.sequence(),
        List.of(locks),
        Map.of(),
        0,
        List.of(),
        List.of(),
        List.of());
  }

  private static RegistryResponse versions(
      Map<String, Long> versions, long floor, String... changing) {
    return new RegistryResponse(
        "r", "", 0, List.of(), versions, floor, List.of(changing), List.of(), List.of());
  }

  @Test
  void aLateGrantDoesNotAllowPublishingUnderALostLock() throws Exception {
    LockRegistryClient.Lock lock = client.requestLock("t", true);
    ProcessReport report = client.awaitNextReport(null);
    RegistryResponse grant =
        answer(report, new QueuedLock(report.locks().get(0).id(), 7, List.of()));
    FutureTask<Void> writer =
        new FutureTask<>(
            () -> {
              lock.awaitAcquired();
              lock.beginPublishing();
              return null;
            });
    new Thread(writer).start();
    while (!report.locks().get(0).isPublishing()) {
      report = client.awaitNextReport(grant);
    }
    assertEquals(7, report.locks().get(0).ticket());
    client.awaitNextReport(grant);
    client.awaitNextReport(answer(report));
    assertEquals(
        IOException.class,
        assertThrows(ExecutionException.class, writer::get).getCause().getClass());
  }

  @Test
  void aWaiterThatWasDroppedAsksAgain() throws Exception {
    client.requestLock("t", true);
    ProcessReport first = client.awaitNextReport(null);
    ProcessReport second = client.awaitNextReport(answer(first));
    assertEquals(first.locks(), second.locks());
    assertTrue(second.sequence() > first.sequence());
  }

  @Test
  void withoutAnAnswerAFolderHasNoVersion() throws Exception {
    assertNull(client.versionOf("s3a://b/t/", System.nanoTime()));
  }

  @Test
  void aChangeCountsForTheFoldersAboveAndBelow() {
    FolderVersions folders = new FolderVersions("r");
    folders.update(
        versions(Map.of("s3a://b/t/day=1/", 5L, "s3a://b/db/", 6L), 2, "s3a://b/u/day=1/"));
    assertEquals(5, folders.of("s3a://b/t/").number());
    assertEquals(6, folders.of("s3a://b/db/t/").number());
    assertEquals(2, folders.of("s3a://b/t2/").number());
    assertNull(folders.of("s3a://b/u/"));
    folders.update(versions(Map.of("s3a://b/db/", 3L), 0));
    assertEquals(6, folders.of("s3a://b/db/").number(), "a late answer");
  }
}
