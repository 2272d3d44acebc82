package org.libra.spark;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Consumer;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.QueuedLock;
import org.libra.spark.protocol.LockMessages.RegistryResponse;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.sparkproject.connect.grpc.Metadata;

/** Answers in place of a registry with {@code tables.writers: plugin}. It grants each lock. */
final class KnownWriters {
  private final String id = UUID.randomUUID().toString();
  private final LockRegistryClient client = LockRegistries.OF_PROCESS.withId(id);
  private volatile long epoch;

  private KnownWriters() {}

  /** Runs an action, during which all statements of this JVM use a new registry. */
  static void during(Runnable action) {
    new KnownWriters().answerDuring(1, action);
  }

  /** Runs an action with the header that names a new registry, which has this listing epoch. */
  static void named(long epoch, Consumer<Metadata> action) {
    KnownWriters registry = new KnownWriters();
    Metadata headers = new Metadata();
    headers.put(Protocol.REGISTRY_ID_HEADER, registry.id);
    registry.answerDuring(epoch, () -> action.accept(headers));
  }

  private void answerDuring(long listingEpoch, Runnable action) {
    Thread poller = new Thread(this::answerReports);
    poller.start();
    try {
      setEpoch(listingEpoch);
      action.run();
    } finally {
      setEpoch(0);
      poller.interrupt();
      Errors.orThrow(() -> poller.join());
    }
  }

  private void setEpoch(long next) {
    epoch = next;
    while (client.knowsAllWriters() != (next != 0)) {
      Errors.orThrow(() -> client.refresh(System.nanoTime()));
    }
  }

  private void answerReports() {
    Map<String, Long> versions = new HashMap<>();
    RegistryResponse answer = null;
    try {
      while (true) {
        ProcessReport report = client.awaitNextReport(answer);
        if (answer != null) {
          answer.changing().forEach(directory -> versions.put(directory, report.sequence()));
        }
        answer =
            new RegistryResponse(
                id,
                report.process(),
                report.sequence(),
                report.locks().stream()
                    .map(it -> new QueuedLock(it.id(), it.id(), List.of()))
                    .toList(),
                List.of(),
                Map.copyOf(versions),
                0,
                epoch,
                report.locks().stream().flatMap(it -> it.changes().stream()).toList(),
                List.of(),
                List.of());
      }
    } catch (InterruptedException ended) {
      // The action is over.
    }
  }
}
