package org.libra.spark;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.LockMessages.AbandonedCommit;
import org.libra.spark.protocol.LockMessages.FileCommit;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.QueuedLock;
import org.libra.spark.protocol.LockMessages.RegistryResponse;
import org.libra.spark.protocol.LockMessages.RequestedLock;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.sparkproject.connect.grpc.Metadata;

/** Answers in place of a registry with {@code tables.writers: plugin}. It grants each lock. */
final class KnownWriters {
  private final String id = UUID.randomUUID().toString();
  private final LockRegistryClient client = LockRegistries.OF_PROCESS.withId(id);
  private volatile long epoch;

  /** The commits that would leave a mark if this process died now, by the ids of their locks. */
  final Map<Long, FileCommit> openCommits = new ConcurrentHashMap<>();

  /** The directories that failed commits have marked. */
  final Set<String> marked = ConcurrentHashMap.newKeySet();

  private KnownWriters() {}

  /** Runs an action, during which all statements of this JVM use a new registry. */
  static void during(Runnable action) {
    during(registry -> action.run());
  }

  static void during(Consumer<KnownWriters> action) {
    KnownWriters registry = new KnownWriters();
    registry.answerDuring(1, () -> action.accept(registry));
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

  private List<AbandonedCommit> marksAfter(ProcessReport report) {
    openCommits.keySet().retainAll(report.locks().stream().map(RequestedLock::id).toList());
    for (RequestedLock lock : report.locks()) {
      FileCommit commit = lock.commit();
      if (commit != null && !commit.hasFailed() && commit.replaced().isEmpty()) {
        openCommits.putIfAbsent(lock.id(), commit);
      } else if (commit != null && openCommits.containsKey(lock.id())) {
        List<String> directories = openCommits.remove(lock.id()).directories();
        marked.addAll(commit.hasFailed() ? directories : List.of());
        marked.removeIf(it -> commit.replaced().stream().anyMatch(it::startsWith));
      }
    }
    return marked.stream().map(it -> new AbandonedCommit("s", "", List.of(it), true)).toList();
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
                marksAfter(report),
                List.of());
      }
    } catch (InterruptedException ended) {
      // The action is over.
    }
  }
}
