package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.SparkContext;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.usage.OperationTracker;

/** Counts the data files that a write creates. */
final class FileCounts {
  private FileCounts() {}

  /** Returns the data files below a directory, relative to it. */
  static Set<String> dataFiles(Path directory) {
    if (!Files.exists(directory)) {
      return Set.of();
    }
    try (Stream<Path> all = Errors.orThrow(() -> Files.walk(directory))) {
      return all.filter(Files::isRegularFile)
          .map(it -> directory.relativize(it).toString())
          .filter(it -> !it.matches("(.*/)?([._]|metadata/).*"))
          .collect(Collectors.toSet());
    }
  }

  /** Returns the number of a write's new files, and checks that its usage has the same number. */
  static int createdBy(Session session, Path directory, Runnable write) {
    Set<String> before = dataFiles(directory);
    long reported = usageOf(session, write).writtenFiles();
    Set<String> created = new HashSet<>(dataFiles(directory));
    created.removeAll(before);
    assertEquals(created.size(), reported, "the written files of the usage");
    return created.size();
  }

  /** Runs an action as an operation of its own. */
  static OperationsReport.Operation usageOf(Session session, Runnable action) {
    SparkContext context = session.spark().sparkContext();
    String id = UUID.randomUUID().toString();
    context.setJobGroup(id, "", false);
    try {
      session.as(
          () -> {
            action.run();
            return null;
          });
    } finally {
      context.clearJobGroup();
    }
    Errors.orThrow(() -> context.listenerBus().waitUntilEmpty(60_000));
    return OperationTracker.reportChangesSince(0, context).operations().get(id);
  }
}
