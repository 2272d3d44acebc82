package org.libra.spark.write;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.SparkException;
import org.apache.spark.connect.proto.Plan;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.libra.spark.write.WriteAttempt.Gate;
import org.libra.spark.write.WriteAttempt.Grant;
import org.libra.spark.write.WriteAttempt.State;

/** Each transition of an attempt, without a running Spark. */
class WriteAttemptTest {
  private final WriteAttempt attempt = new WriteAttempt(Plan.getDefaultInstance());

  /** Each state, with each state that a running write can ask for. */
  static Stream<Object[]> transitions() {
    return Stream.of(State.values())
        .flatMap(
            from ->
                Stream.of(State.values())
                    .filter(to -> to.compareTo(State.PLANNING) > 0)
                    .map(to -> new Object[] {from, to}));
  }

  private void startIn(State state) {
    if (state != State.UNREGISTERED) {
      attempt.register();
      attempt.enter(state);
    }
    assertEquals(state, attempt.state());
  }

  private static void assertRefused(Runnable step) {
    assertEquals(
        "SPARK_JOB_CANCELLED", assertThrows(SparkException.class, step::run).getCondition());
  }

  private static boolean isCancellable(State state) {
    return state != State.UNREGISTERED && state != State.COMMITTING;
  }

  @ParameterizedTest
  @EnumSource
  void registrationChangesOnlyAnUnregisteredAttempt(State from) {
    startIn(from);
    attempt.register();
    assertEquals(from == State.UNREGISTERED ? State.PLANNING : from, attempt.state());
  }

  @ParameterizedTest
  @MethodSource("transitions")
  void anAttemptStartsRunningOnlyFromThePlanningState(State from, State to) {
    startIn(from);
    attempt.beginRunning(to);
    assertEquals(from == State.PLANNING ? to : from, attempt.state());
  }

  @ParameterizedTest
  @MethodSource("transitions")
  void undoingATransitionRestoresThePreviousState(State from, State to) {
    startIn(from);
    Runnable undo = attempt.enter(to);
    assertEquals(isCancellable(from) ? to : from, attempt.state());
    undo.run();
    assertEquals(from, attempt.state());
  }

  @ParameterizedTest
  @MethodSource("transitions")
  void aWriteCannotChangeStateAfterItIsCancelled(State from, State to) {
    startIn(from);
    assertEquals(from, attempt.cancel());
    if (isCancellable(from)) {
      assertRefused(() -> attempt.enter(to));
    } else {
      attempt.enter(to);
    }
    assertEquals(from, attempt.state());
  }

  @Test
  void aWriteCannotStartIfItWasCancelledDuringPlanning() {
    attempt.register();
    attempt.cancel();
    assertRefused(() -> attempt.beginRunning(State.COMMITS_AFTER_JOBS));
  }

  @Test
  void cancellationBeforeRegistrationIsNotRecorded() {
    attempt.cancel();
    startIn(State.COMMITTING);
  }

  @Test
  void aFailedCommitCannotBeRetriedAfterCancellation() {
    startIn(State.CHECKS_CANCEL_BEFORE_COMMIT);
    Runnable undo = attempt.enter(State.COMMITTING);
    attempt.cancel();
    undo.run();
    assertRefused(() -> attempt.enter(State.COMMITTING));
  }

  @ParameterizedTest
  @EnumSource
  void aCancelledWriteNeedsAnInterruptUnlessItsCommitIsTracked(State state) {
    startIn(state);
    assertEquals(state == State.COMMITTING, attempt.isEnding());
    var tracked =
        Set.of(State.CHECKS_CANCEL_BEFORE_COMMIT, State.COMMITS_AFTER_JOBS, State.COMMITTING);
    assertEquals(tracked.contains(state), attempt.cancelAndGetStatus().isEnding());
  }

  @Test
  void aCommitIsNotConsideredInProgressAfterItsThreadDies() throws InterruptedException {
    Thread thread = new Thread(attempt::register);
    thread.start();
    thread.join();
    attempt.enter(State.COMMITTING);
    assertFalse(attempt.isEnding());
  }

  private void run(String step) {
    switch (step) {
      case "nothing" -> {}
      case "script" -> attempt.markScript();
      case "code" -> attempt.markUserCode();
      case "change" -> attempt.beginChange();
      case "ddl" -> attempt.beginUnseenCommand();
      case "catalog" -> attempt.beginCatalogCommand();
      case "write" -> attempt.beginGuardedWrite();
      case "commit" -> attempt.beginCommit();
      case "undone-commit" -> attempt.beginCommit().run();
      case "call" -> attempt.beginCatalogCall();
      case "refused" -> attempt.failCatalogCallWithoutChange();
      case "lost" -> attempt.failCatalogCallAfterChange();
      case "created" -> attempt.endCatalogCall("t", null);
      case "dropped" -> attempt.endCatalogCall(null, "t");
      case "altered" -> attempt.endCatalogCall(null, null);
      default -> throw new IllegalArgumentException(step);
    }
  }

  @ParameterizedTest
  @CsvSource({
    "nothing, none, true",
    "write, none, true",
    "script, none, false",
    "code, none, false",
    "change, possible, false",
    "ddl, in-command, false",
    "ddl ddl, possible, false",
    "script ddl, possible, false",
    "catalog, none-so-far, true",
    "catalog write, none, true",
    "script catalog write, none-so-far, false",
    "commit, in-commit, false",
    "script commit, possible, false",
    "undone-commit, none, true",
    "commit undone-commit, in-commit, false",
    "call, in-command, true",
    "call refused, none, true",
    "call lost, in-commit, false",
    "call created, possible, false",
    "call created call dropped, none, false",
    "call dropped, possible, false",
    "call altered, possible, false"
  })
  void theOutcomeOfAnAttemptDependsOnTheStepsItRan(
      String steps, String changes, boolean isRepeatable) {
    Stream.of(steps.split(" ")).forEach(this::run);
    assertEquals(isRepeatable, attempt.isRepeatable(() -> false));
    assertEquals(changes, attempt.cancelAndGetStatus().changes());
  }

  @ParameterizedTest
  @CsvSource({"change", "ddl", "catalog", "write", "commit"})
  void anAttemptCannotWriteAfterItReportsNoChanges(String step) {
    attempt.cancelAndGetStatus();
    assertRefused(() -> run(step));
    assertEquals("none", attempt.cancelAndGetStatus().changes());
  }

  @Test
  void aCommandIsNotRepeatableIfItIsNestedInAQuery() {
    assertFalse(attempt.isRepeatable(() -> true));
  }

  @Test
  void anAttemptHasNoOutcomeIfItsRequestWasNotRecorded() {
    assertNull(new WriteAttempt().cancelAndGetStatus());
    assertFalse(new WriteAttempt().isRepeatable(() -> false));
  }

  private static Gate gateWith(Grant grant) {
    Gate gate = new Gate(List.of());
    gate.grant = grant;
    return gate;
  }

  @ParameterizedTest
  @CsvSource({"NONE, r, r, WITH_RECEIPT", "NONE, '', '', FINAL", "WITH_RECEIPT, r, '', FINAL"})
  void aCommitRequestOmitsItsReceiptIfAnEarlierCommitIsOpen(
      Grant from, String receipt, String sent, Grant to) {
    Gate gate = gateWith(from);
    List<String> requests = new ArrayList<>();
    gate.ask(() -> receipt, requests::add);
    assertEquals(List.of(sent), requests);
    assertEquals(to, gate.grant);
  }

  @ParameterizedTest
  @EnumSource
  void aDeniedCommitRequestLeavesThePermissionStateUnchanged(Grant from) {
    Gate gate = gateWith(from);
    assertThrows(
        IllegalStateException.class,
        () ->
            gate.ask(
                () -> "r",
                text -> {
                  throw new IllegalStateException();
                }));
    assertEquals(from, gate.grant);
  }

  @ParameterizedTest
  @CsvSource({
    "NONE, true, NONE",
    "NONE, false, NONE",
    "WITH_RECEIPT, true, FINAL",
    "WITH_RECEIPT, false, NONE",
    "FINAL, true, FINAL",
    "FINAL, false, FINAL"
  })
  void endingACommitChangesThePermissionStateOnlyIfAReceiptIsPending(
      Grant from, boolean hasSucceeded, Grant to) {
    Gate gate = gateWith(from);
    gate.endCommit(hasSucceeded);
    assertEquals(to, gate.grant);
  }
}
