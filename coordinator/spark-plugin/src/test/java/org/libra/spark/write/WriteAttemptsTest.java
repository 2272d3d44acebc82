package org.libra.spark.write;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.RegistryResponse;
import org.libra.spark.protocol.LockMessages.WriteRequest;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.write.WriteAttempt.State;

/** Keys, eviction and commit grants. Spark only provides the local properties. */
@Timeout(120)
class WriteAttemptsTest {
  private static LocalSpark spark;

  private final String id = UUID.randomUUID().toString();
  private final List<String> receipts = new CopyOnWriteArrayList<>();
  private final Thread coordinator = new Thread(this::answerReports);
  private volatile boolean refusesGrants;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    spark = LocalSpark.start(warehouse);
  }

  @AfterAll
  static void stop() {
    spark.session().stop();
  }

  @BeforeEach
  void beginOperation() {
    DriverContext.OPERATION_PROPERTIES.forEach(key -> DriverContext.setLocalProperty(key, id));
    DriverContext.setLocalProperty(LockRegistries.ID_PROPERTY, id);
    DriverContext.setLocalProperty(DriverContext.GUARDED_PROPERTY, null);
    DriverContext.setLocalProperty(DriverContext.STREAM_ID_PROPERTY, null);
    request(id);
    coordinator.start();
  }

  @AfterEach
  void stopCoordinator() throws Exception {
    coordinator.interrupt();
    coordinator.join();
    // Later tests in this JVM would otherwise wait for this registry.
    ((Map<?, ?>) FieldUtils.readField(LockRegistries.OF_PROCESS, "clients", true)).remove(id);
  }

  private void request(String operation) {
    var request = ExecutePlanRequest.newBuilder().setSessionId(id).setOperationId(operation);
    request.getUserContextBuilder().setUserId(id);
    WriteAttempts.onRequest(request.build());
  }

  private void answerReports() {
    try {
      for (RegistryResponse answer = null; ; ) {
        ProcessReport report = LockRegistries.OF_PROCESS.withId(id).awaitNextReport(answer);
        report.writes().stream()
            .filter(WriteRequest::asksForGrant)
            .forEach(it -> receipts.add(it.receipt()));
        List<Long> refused =
            report.writes().stream().filter(it -> refusesGrants).map(WriteRequest::id).toList();
        answer =
            new RegistryResponse(
                id,
                report.process(),
                report.sequence(),
                List.of(),
                refused,
                Map.of(),
                0,
                0,
                List.of(),
                List.of(),
                List.of());
      }
    } catch (InterruptedException stopped) {
      // The test has ended.
    }
  }

  private String changes() {
    return WriteAttempts.of(id + "/" + id).cancelAndGetStatus().changes();
  }

  static List<Runnable> firstChanges() {
    return List.of(
        WriteAttempts::markUserCode,
        WriteAttempts::beginChange,
        WriteAttempts::beginUnseenCommand,
        WriteAttempts::beginCatalogCall,
        WriteAttempts::beginChangeBeforeCommit,
        WriteAttempts::beginCommit);
  }

  @ParameterizedTest
  @MethodSource("firstChanges")
  void aGuardedWriteRequestsCommitPermissionOnlyOnce(Runnable change) {
    WriteAttempts.guard(List.of(), "");
    change.run();
    WriteAttempts.guard(List.of(), "");
    change.run();
    assertEquals(List.of(""), receipts);
  }

  @ParameterizedTest
  @MethodSource("firstChanges")
  void aWriteChangesNothingIfCommitPermissionIsDenied(Runnable change) {
    refusesGrants = true;
    WriteAttempts.guard(List.of(), "");
    assertTrue(assertThrows(Exception.class, change::run).getMessage().contains("abandoned"));
    assertEquals("none", changes());
  }

  @Test
  void anUnguardedWriteCommitsWithoutRequestingPermission() {
    WriteAttempts.beginCommit();
    assertEquals(List.of(), receipts);
    assertEquals("in-commit", changes());
  }

  @Test
  void eachCommitAttemptSendsAReceiptUntilACommitSucceeds() throws IOException {
    WriteAttempts.guard(List.of(), "");
    for (String receipt : List.of("conflict", "success", "compaction")) {
      WriteAttempts.awaitGrant(List.of(), () -> receipt);
      WriteAttempts.beginCommit();
      WriteAttempts.endCommit(!receipt.equals("conflict"));
    }
    assertEquals(List.of("conflict", "success"), receipts);
  }

  @Test
  void aWriteStillRequestsCommitPermissionAfterItsRecordIsEvicted() throws IOException {
    DriverContext.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, "evicted");
    DriverContext.setLocalProperty(DriverContext.GUARDED_PROPERTY, "true");
    WriteAttempts.awaitGrant(List.of(), () -> "receipt");
    assertEquals(List.of(""), receipts);
    assertNull(WriteAttempts.current().cancelAndGetStatus());
  }

  @Test
  void usersDoNotShareCommitPermissionEvenIfTheirOperationIdsMatch() {
    WriteAttempts.guard(List.of(), "");
    WriteAttempts.beginChange();
    DriverContext.setLocalProperty(DriverContext.SESSION_USER_PROPERTY, "other");
    WriteAttempts.beginChange();
    assertEquals(List.of("", ""), receipts);
  }

  @Test
  void aCommitIsRecordedEvenIfItRunsInAnotherJobGroup() {
    WriteAttempt attempt = WriteAttempts.register();
    DriverContext.setLocalProperty(DriverContext.JOB_GROUP_PROPERTY, "library");
    WriteAttempts.beginCommit();
    assertEquals(State.PLANNING, attempt.state());
    assertEquals("in-commit", changes());
  }

  @Test
  void changesAreNotRecordedIfAStreamingQueryMakesThem() {
    DriverContext.setLocalProperty(DriverContext.STREAM_ID_PROPERTY, "stream");
    WriteAttempts.beginChange();
    assertEquals("none", changes());
  }

  @Test
  void cancellationFromAnotherSessionDoesNotPreventTheCommit() {
    WriteAttempts.register();
    assertTrue(WriteAttempts.cancelOperation("other", id, false));
    WriteAttempts.beginCommit();
    assertFalse(WriteAttempts.cancelOperation(id, id, false));
  }

  @Test
  void aRunningWriteIsNotEvictedWhenTheOperationMapIsFull() {
    assertFalse(WriteAttempts.isAnyRunningInSession(id));
    WriteAttempt attempt = WriteAttempts.register();
    request("0");
    Operations.endFinished();
    for (int i = 1; i <= 100_000; i++) {
      request(String.valueOf(i));
    }
    Operations.endFinished();
    assertSame(attempt, WriteAttempts.current());
    assertTrue(WriteAttempts.isAnyRunningInSession(id));
    assertNull(WriteAttempts.of(id + "/0").cancelAndGetStatus());
  }
}
