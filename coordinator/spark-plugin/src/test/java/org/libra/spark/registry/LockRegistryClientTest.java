package org.libra.spark.registry;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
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

  /** Returns an answer that refuses all write requests. */
  private static RegistryResponse answer(ProcessReport report, QueuedLock... locks) {
    return new RegistryResponse(
        "r",
        report.process(),
        report.sequence(),
        List.of(locks),
        report.writes().stream().map(it -> it.id()).toList(),
        Map.of(),
        0,
        0,
        List.of(),
        List.of(),
        List.of());
  }

  private static RegistryResponse versions(
      Map<String, Long> versions, long floor, String... changing) {
    return new RegistryResponse(
        "r",
        "",
        0,
        List.of(),
        List.of(),
        versions,
        floor,
        0,
        List.of(changing),
        List.of(),
        List.of());
  }

  @Test
  void aWriterCannotCommitAfterLosingItsLockEvenIfAStaleGrantArrives() throws Exception {
    LockRegistryClient.Lock lock = client.requestLock("t", true);
    ProcessReport report = client.awaitNextReport(null);
    RegistryResponse grant =
        answer(report, new QueuedLock(report.locks().get(0).id(), 7, List.of()));
    FutureTask<Void> writer =
        new FutureTask<>(
            () -> {
              lock.awaitAcquired();
              client.awaitGrant(List.of(lock), null);
              return null;
            });
    new Thread(writer).start();
    while (!report.locks().get(0).hasGrant()) {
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
  void aPendingCommitIgnoresStaleRegistryResponses() throws Exception {
    client.reportGuarded("");
    RegistryResponse earlier = answer(client.awaitNextReport(null));
    FutureTask<Void> writer =
        new FutureTask<>(
            () -> {
              client.awaitGrant(List.of(), "receipt");
              return null;
            });
    new Thread(writer).start();
    while (client.awaitNextReport(earlier).writes().isEmpty()) {
      Thread.yield();
    }
    assertEquals(
        List.of(), client.awaitNextReport(answer(client.awaitNextReport(earlier))).writes());
    String error = assertThrows(ExecutionException.class, writer::get).getMessage();
    assertTrue(error.contains("LIBRA_SERVER_LOST"), error);
  }

  @Test
  void terminationIsConfirmedOnlyForAnExitedLocalProcess() throws Exception {
    Process old = new ProcessBuilder("sh", "-c", "read java").start();
    String id = "earlier " + old.pid() + " " + ProcessId.OWN.split(" ")[2];
    assertFalse(ProcessId.hasEnded(id));
    old.destroyForcibly().waitFor();
    assertTrue(ProcessId.hasEnded(id));
    assertFalse(ProcessId.hasEnded(id + "-another-machine"));
    assertFalse(ProcessId.hasEnded(ProcessId.OWN));
  }

  @Test
  void aDroppedLockRequestIsResent() throws Exception {
    client.requestLock("t", true);
    ProcessReport first = client.awaitNextReport(null);
    ProcessReport second = client.awaitNextReport(answer(first));
    assertEquals(first.locks(), second.locks());
    assertTrue(second.sequence() > first.sequence());
  }

  @Test
  void aDirectoryHasNoVersionUntilTheRegistryResponds() throws Exception {
    assertNull(client.versionOf("s3a://b/t/", System.nanoTime()));
  }

  @Test
  void changingADirectoryUpdatesTheVersionsOfItsParentsAndChildren() {
    DirectoryVersions directories = new DirectoryVersions("r");
    directories.update(
        versions(Map.of("s3a://b/t/day=1/", 5L, "s3a://b/db/", 6L), 2, "s3a://b/u/day=1/"));
    assertEquals(5, directories.of("s3a://b/t/").number());
    assertEquals(6, directories.of("s3a://b/db/t/").number());
    assertEquals(2, directories.of("s3a://b/t2/").number());
    assertNull(directories.of("s3a://b/u/"));
    directories.update(versions(Map.of("s3a://b/db/", 3L), 0));
    assertEquals(6, directories.of("s3a://b/db/").number(), "a late answer");
  }
}
