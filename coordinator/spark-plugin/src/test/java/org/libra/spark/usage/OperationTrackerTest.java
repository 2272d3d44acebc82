package org.libra.spark.usage;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.junit.jupiter.api.Test;
import org.libra.spark.protocol.OperationsReport;

class OperationTrackerTest {
  /** A node of Libra, which asks for what has changed since its last call. */
  private static final class Node {
    private long since = OperationTracker.reportChangesSince(0, Map.of()).nextCursor();

    /** The operations in the answer, with their running tasks. */
    Map<String, Integer> ask(Map<String, Integer> tasks) {
      OperationsReport answer = OperationTracker.reportChangesSince(since, tasks);
      since = answer.nextCursor();
      Map<String, Integer> found = new TreeMap<>();
      answer.operations().forEach((id, operation) -> found.put(id, operation.runningTasks()));
      return found;
    }
  }

  @Test
  void operationUpdatesAreDeliveredToEveryCoordinator() {
    Node first = new Node();
    Node second = new Node();
    for (String id : List.of("a", "b", "c", "a")) {
      OperationTracker.recordMissingPrivileges(id, List.of());
    }
    assertEquals(Map.of("a", 0, "b", 2, "c", 0), first.ask(Map.of("b", 2)));
    assertEquals(Map.of("a", 0, "b", 2, "c", 0), second.ask(Map.of("b", 2)));
    // No event says that the tasks have ended.
    assertEquals(Map.of("b", 0), first.ask(Map.of()));
    assertEquals(Map.of("b", 0), second.ask(Map.of()));
    assertEquals(Map.of(), second.ask(Map.of()));
  }
}
