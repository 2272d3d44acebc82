package org.libra.spark.scheduling;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;

class CoreAccountTest {
  private final CoreAccount low = new CoreAccount(1, 0, true);
  private final CoreAccount high = new CoreAccount(3, 0, true);
  private final CoreAccount interactive = new CoreAccount(1, 0, true);
  private final List<CoreAccount> pools = List.of(low, high, interactive);

  CoreAccountTest() {
    interactive.configuredReservation = 1;
    low.waitingTasks = 100;
  }

  private boolean mayStart(CoreAccount pool, boolean isYoung, int cores) {
    CoreAccount.divide(cores, pools);
    return pool.mayStart(
        1, isYoung, cores - pools.stream().mapToInt(it -> it.runningTasks).sum(), pools);
  }

  @Test
  void busyPoolsShareUnreservedCoresByWeight() {
    high.waitingTasks = 100;
    CoreAccount.divide(9, pools);
    assertEquals(List.of(2, 6, 1), pools.stream().map(it -> it.share).toList());
    assertEquals(3, high.owed());
  }

  @Test
  void reservationsAreCappedAtHalfOfTheCores() {
    high.configuredReservation = 6;
    interactive.configuredReservation = 3;
    CoreAccount.divide(9, pools);
    assertEquals(List.of(0, 3, 1), pools.stream().map(it -> it.reservation).toList());
    assertTrue(mayStart(low, false, 1));
  }

  @Test
  void aLongRunningStatementYieldsReservedCoresToANewStatement() {
    low.runningTasks = 2;
    interactive.waitingTasks = 5;
    assertFalse(mayStart(low, true, 3));
    assertTrue(mayStart(interactive, false, 3));
    interactive.youngWaitingTasks = 1;
    assertFalse(mayStart(interactive, false, 3));
    assertTrue(mayStart(interactive, true, 3));
  }

  @Test
  void longStatementsHavePriorityUntilTheirPoolUsesTwiceItsReservation() {
    high.waitingTasks = 100;
    high.runningTasks = 3;
    interactive.runningTasks = 1;
    assertFalse(mayStart(low, false, 5));
    high.runningTasks = 2;
    interactive.runningTasks = 2;
    assertTrue(mayStart(low, false, 5));
  }

  @Test
  void noPoolTakesTheReservationOfAnother() {
    high.configuredReservation = 1;
    high.runningTasks = 1;
    low.runningTasks = 8;
    assertFalse(mayStart(high, true, 10));
    assertTrue(mayStart(interactive, true, 10));
  }

  @Test
  void longStatementsLeaveOneCoreForPoolsThatReserveNone() {
    high.configuredReservation = 2;
    high.runningTasks = 2;
    interactive.runningTasks = 1;
    assertTrue(mayStart(low, false, 6));
    low.runningTasks = 1;
    assertFalse(mayStart(low, false, 6));
  }

  @Test
  void preemptionFreesEnoughCoresForALongRunningStatement() {
    interactive.runningTasks = 1;
    interactive.waitingTasks = 100;
    interactive.held = 2;
    CoreAccount.divide(8, pools);
    low.runningTasks = 8 - interactive.runningTasks - interactive.kept();
    assertTrue(mayStart(interactive, false, 8));
    assertFalse(mayStart(low, false, 8));
  }
}
