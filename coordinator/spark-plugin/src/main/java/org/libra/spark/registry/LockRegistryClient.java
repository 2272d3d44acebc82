package org.libra.spark.registry;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.LockMessages;
import org.libra.spark.protocol.LockMessages.AbandonedCommit;
import org.libra.spark.protocol.LockMessages.FileCommit;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.QueuedLock;
import org.libra.spark.protocol.LockMessages.RegistryResponse;
import org.libra.spark.protocol.LockMessages.WriteRequest;

/**
 * The client of the registry in which Libra's coordinators store locks and directory versions. It
 * tracks this process's locks, and caches the versions.
 *
 * <p>This class sends nothing itself. A coordinator polls {@link #awaitNextReport}; in a batch
 * program, a background thread does. Each report lists all locks of this process, so a lost or
 * repeated message does no harm.
 */
public final class LockRegistryClient {
  private static final long POLL_NANOS = TimeUnit.SECONDS.toNanos(2);
  private static final long WAITING_POLL_NANOS = TimeUnit.MILLISECONDS.toNanos(50);
  private static final long RENEW_NANOS = TimeUnit.SECONDS.toNanos(3);

  /**
   * How long {@link #versionOf} and {@link Lock#release} wait for the registry's answer. A timeout
   * is safe: the reader lists the files again, and a later report delivers the release.
   */
  private static final long ANSWER_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** How long a reader waits for the first answer. Until then, any table may be incomplete. */
  private static final long FIRST_ANSWER_NANOS = TimeUnit.SECONDS.toNanos(60);

  /**
   * The names of the directories that commits change, by the registry's last answer.
   *
   * @param running those of the commits in progress, except that of the thread's own command
   */
  public record Changes(List<String> running, List<String> ended, List<AbandonedCommit> abandoned) {
    public List<String> all() {
      return Stream.concat(running.stream(), ended.stream()).toList();
    }
  }

  private final Set<Lock> locks = new LinkedHashSet<>();

  /** The unanswered requests. The id of each is the sequence number of its first report. */
  private final Set<WriteRequest> writes = new LinkedHashSet<>();

  private final Set<WriteRequest> refusedGrants = new HashSet<>();
  private final DirectoryVersions versions;
  private List<AbandonedCommit> abandoned = List.of();
  private boolean hasAnswer;
  private long sequence;
  private long answeredSequence;

  /**
   * The sequence number of the report that {@link #refresh} triggered at {@link #askedAt}. Once
   * that report is answered, the cached directory versions include all writes up to that time.
   */
  private long askedSequence;

  // These times are values of System.nanoTime.
  private long changedAt = System.nanoTime();
  private long askedAt = changedAt - TimeUnit.DAYS.toNanos(1);
  private long freshAt = askedAt;
  private long calledAt = askedAt;

  LockRegistryClient(String registryId) {
    versions = new DirectoryVersions(registryId);
  }

  /**
   * Applies the registry's answer to an earlier report, and returns the next report. Waits up to
   * two seconds for a change.
   *
   * @param answer null if there is no new answer
   */
  public synchronized ProcessReport awaitNextReport(RegistryResponse answer)
      throws InterruptedException {
    calledAt = System.nanoTime();
    // An answer with another process id means that the coordinator does not know this process yet.
    // In that case, ignore the answer and report without waiting.
    if (answer == null || answer.process().equals(ProcessId.OWN)) {
      if (answer != null && answer.sequence() >= answeredSequence) {
        accept(answer);
      }
      boolean waits = locks.stream().anyMatch(lock -> lock.ticket == 0);
      await(() -> sequence > answeredSequence, waits ? WAITING_POLL_NANOS : POLL_NANOS);
    }
    if (!locks.isEmpty() && System.nanoTime() - changedAt > RENEW_NANOS) {
      nextSequence();
    }
    return new ProcessReport(
        ProcessId.OWN,
        sequence,
        locks.stream().map(Lock::toMessage).toList(),
        List.copyOf(writes),
        versions.latest());
  }

  /** Returns whether this process has nothing to tell the registry. */
  public synchronized boolean isIdle() {
    return locks.isEmpty() && sequence == answeredSequence;
  }

  synchronized long lastPollNanos() {
    return calledAt;
  }

  private void accept(RegistryResponse answer) {
    answeredSequence = answer.sequence();
    versions.update(answer);
    abandoned = answer.abandoned();
    hasAnswer = true;
    if (locks.removeIf(lock -> lock.hasOutcome && lock.changedIn <= answeredSequence)) {
      nextSequence();
    }
    writes.stream()
        .filter(it -> it.asksForGrant() && answer.refusedWrites().contains(it.id()))
        .forEach(refusedGrants::add);
    writes.removeIf(it -> it.id() <= answeredSequence);
    if (answeredSequence >= askedSequence) {
      freshAt = askedAt;
    }
    for (Lock lock : locks) {
      if (lock.changedIn <= answeredSequence) {
        lock.update(
            answer.locks().stream().filter(it -> it.id() == lock.id).findAny().orElse(null));
      }
    }
    notifyAll();
  }

  /**
   * Returns the version of a directory. Returns null while its files are changing, or if no
   * coordinator answers in time.
   *
   * @param since a {@link System#nanoTime}; the version covers all writes that had ended by then
   */
  public synchronized DirectoryVersions.Version versionOf(String directory, long since)
      throws InterruptedException {
    return refresh(since) ? versions.of(directory) : null;
  }

  /**
   * Like {@link #versionOf}, for a cached file list. Also null if the cluster has other writers.
   */
  public synchronized DirectoryVersions.Version versionOfListing(String directory, long since)
      throws InterruptedException {
    return refresh(since) ? versions.ofListing(directory) : null;
  }

  /**
   * Returns whether, by the registry's last answer, each writer of a managed table reports to it.
   */
  public synchronized boolean knowsAllWriters() {
    return versions.coverAllWriters();
  }

  /** Returns whether any version has changed since a {@link System#nanoTime}. Asks nobody. */
  public synchronized boolean hasHeardOfWriteSince(long time) {
    return versions.lastNewsAt() - time >= 0;
  }

  /**
   * Returns the commits that may have left their table incomplete. If no coordinator answers in
   * time, returns the last known ones. Throws if none has ever answered.
   *
   * @param since a {@link System#nanoTime}; the registry is asked if its last answer is older
   */
  public synchronized List<AbandonedCommit> abandonedCommits(long since)
      throws InterruptedException {
    if (!refresh(since) && !await(() -> hasAnswer, FIRST_ANSWER_NANOS)) {
      throw new IllegalStateException(
          "cannot check whether a commit has left this table incomplete, because the leading"
              + " coordinator has not contacted this Spark server. See: libra admin doctor");
    }
    return abandoned;
  }

  /** Like {@link #abandonedCommits}, but from the last answer. Null if there was none. */
  public synchronized List<AbandonedCommit> lastAbandonedCommits() {
    return hasAnswer ? abandoned : null;
  }

  /** Returns the commits that may have run since a {@link System#nanoTime}, without asking. */
  public synchronized Changes changesSince(long time) {
    List<String> running = new ArrayList<>(versions.changing());
    String command = DriverContext.localProperty(DriverContext.LOCKED_COMMAND_PROPERTY);
    for (Lock lock : locks) {
      if (command != null && command.equals(lock.command) && lock.ticket != 0) {
        // The registry shortens a long name to that of an ancestor.
        lock.changes.forEach(
            own ->
                running.stream()
                    .filter(own::startsWith)
                    .max(Comparator.comparingInt(String::length))
                    .ifPresent(running::remove));
      }
    }
    return new Changes(running, versions.learnedSince(time), abandoned);
  }

  /** Waits at most {@code nanos} until this process hears that any commit has ended. */
  public synchronized void awaitNewVersion(long nanos) throws InterruptedException {
    long known = versions.latest();
    await(() -> versions.latest() > known, nanos);
  }

  /** Waits for an answer that covers all writes until now. There is no timeout. */
  public synchronized void awaitAnswer() throws InterruptedException {
    long asked = nextSequence();
    await(() -> answeredSequence >= asked, Long.MAX_VALUE);
  }

  /** Waits for an answer that covers all writes until {@code since}. False after a timeout. */
  public synchronized boolean refresh(long since) throws InterruptedException {
    if (freshAt - since >= 0) {
      return true;
    }
    // An earlier request has timed out and is still unanswered. Give up at once, so that an outage
    // does not delay every reader.
    if (answeredSequence < askedSequence && System.nanoTime() - askedAt > ANSWER_NANOS) {
      return false;
    }
    long asked = nextSequence();
    if (answeredSequence >= askedSequence) {
      askedSequence = asked;
      askedAt = System.nanoTime();
    }
    return await(() -> answeredSequence >= asked, ANSWER_NANOS);
  }

  /** Asks for a lock, without waiting. The caller must release it. */
  public synchronized Lock requestLock(String name, boolean isExclusive) {
    return new Lock(name, isExclusive, List.of(), DriverContext.attempt());
  }

  /** Like {@link #requestLock}, for a lock that the registry does not count as a write's target. */
  public synchronized Lock requestAdvisoryLock(String name, boolean isExclusive) {
    return new Lock(name, isExclusive, List.of(), "");
  }

  /**
   * Like {@link #requestLocks}, for exclusive locks of the kind of {@link #requestAdvisoryLock}.
   */
  public synchronized List<Lock> requestAdvisoryLocks(List<String> names) {
    return names.stream().map(name -> requestAdvisoryLock(name, true)).toList();
  }

  /**
   * Asks for several locks in one report, so that no other request gets between them in the queue.
   */
  public synchronized List<Lock> requestLocks(List<String> names, boolean isExclusive) {
    return names.stream().map(name -> requestLock(name, isExclusive)).toList();
  }

  /** Releases several locks in one report. */
  public synchronized void release(List<Lock> released) {
    released.forEach(locks::remove);
    released.get(0).release();
  }

  /**
   * Tells the registry that files in these directories are about to change, so that readers stop
   * using their cached file lists. The returned lock blocks no other lock. While it is held, {@link
   * #versionOf} returns null for the directories. Releasing it gives them a new version.
   */
  public synchronized Lock announceDirectoryChanges(List<String> directories) {
    return new Lock("", false, directories, DriverContext.attempt());
  }

  /**
   * Tells the registry that these directories of a table will be incomplete until the returned lock
   * is released, without waiting. The lock blocks no other lock.
   */
  public synchronized Lock announceCommit(String table, List<String> directories) {
    Lock lock = new Lock("", false, List.of(), DriverContext.attempt());
    lock.hasGrant = true;
    lock.commit = new FileCommit(table, directories, false, List.of());
    return lock;
  }

  /** Tells the registry that this thread's operation is a guarded write, without waiting. */
  public synchronized void reportGuarded(String directory) {
    writes.add(
        new WriteRequest(
            nextSequence(), DriverContext.attempt(), false, "", directory, false, 0, false));
  }

  /** Tells the registry that this thread's write no longer uses its grant, without waiting. */
  public synchronized void returnGrant() {
    writes.add(
        new WriteRequest(nextSequence(), DriverContext.attempt(), false, "", "", false, 0, true));
  }

  /** Tells the registry how often this thread's write has run again, without waiting. */
  public synchronized void reportReruns(int reruns) {
    writes.add(
        new WriteRequest(
            nextSequence(), DriverContext.attempt(), false, "", "", false, reruns, false));
  }

  /**
   * Tells the registry the only directory that this thread's new stream writes, without waiting.
   */
  public synchronized void reportStream(String directory) {
    writes.add(
        new WriteRequest(
            nextSequence(), DriverContext.attempt(), false, "", directory, true, 0, false));
  }

  /**
   * Waits for a commit grant. From then on no timeout frees these locks. Throws {@code
   * LIBRA_SERVER_LOST} if the registry refuses it.
   *
   * @param receipt see {@link WriteRequest}; null if the grant is not for a guarded write
   * @throws IOException if one of the locks is already lost
   */
  public synchronized void awaitGrant(List<Lock> held, String receipt)
      throws IOException, InterruptedException {
    List<Lock> asking = held.stream().filter(it -> !it.hasGrant).toList();
    for (Lock lock : asking) {
      lock.hasGrant = true;
      lock.changedIn = nextSequence();
    }
    if (receipt != null) {
      WriteRequest request =
          new WriteRequest(
              nextSequence(), DriverContext.attempt(), true, receipt, "", false, 0, false);
      writes.add(request);
      try {
        await(() -> answeredSequence >= request.id(), Long.MAX_VALUE);
      } finally {
        writes.remove(request);
      }
      if (refusedGrants.remove(request)) {
        asking.forEach(lock -> lock.hasGrant = false);
        throw Errors.raise(
            "LIBRA_SERVER_LOST",
            "08006",
            "The write cannot commit, because Libra has abandoned this attempt of the statement.");
      }
    }
    for (Lock lock : held) {
      lock.awaitAcquired();
    }
  }

  private long nextSequence() {
    changedAt = System.nanoTime();
    notifyAll();
    return ++sequence;
  }

  private boolean await(BooleanSupplier condition, long nanos) throws InterruptedException {
    long began = System.nanoTime();
    for (long left = nanos;
        left > 0 && !condition.getAsBoolean();
        left = nanos - (System.nanoTime() - began)) {
      TimeUnit.NANOSECONDS.timedWait(this, left);
    }
    return condition.getAsBoolean();
  }

  /** A lock in the registry. */
  public final class Lock {
    private final long id = nextSequence();
    private final String operation = DriverContext.clientOperationId();
    private final String command =
        DriverContext.localProperty(DriverContext.LOCKED_COMMAND_PROPERTY);
    private final String attempt;
    private final String name;
    private final boolean isExclusive;
    private final List<String> changes;
    private boolean hasGrant;
    private long ticket;
    private long lateRequestMs;
    private FileCommit commit;

    /** Whether the lock has ended, and only stays in the reports until its outcome is answered. */
    private boolean hasOutcome;

    /** The sequence number of this lock's last change. Answers to older reports are ignored. */
    private long changedIn = id;

    private volatile boolean isLost;
    private volatile List<String> waitsFor = List.of();

    private Lock(String name, boolean isExclusive, List<String> changes, String attempt) {
      this.attempt = attempt;
      this.name = name;
      this.isExclusive = isExclusive;
      this.changes = changes;
      hasGrant = !changes.isEmpty();
      locks.add(this);
    }

    private LockMessages.RequestedLock toMessage() {
      return new LockMessages.RequestedLock(
          id,
          name,
          isExclusive,
          operation,
          attempt,
          hasGrant,
          changes,
          ticket,
          lateRequestMs,
          commit);
    }

    private void update(QueuedLock queued) {
      if (ticket != 0) {
        isLost |= queued == null || queued.ticket() != ticket;
      } else if (queued == null) {
        // The registry has dropped the waiting request, because this process did not report in
        // time. Request the lock again.
        changedIn = nextSequence();
      } else {
        waitsFor = queued.waitsFor();
        ticket = waitsFor.isEmpty() ? queued.ticket() : 0;
        if (commit != null) {
          // Each query of this server causes a report, and a commit can have thousands of
          // partitions.
          commit = new FileCommit(commit.table(), List.of(), false, List.of());
        }
      }
    }

    public boolean isHeld() {
      synchronized (LockRegistryClient.this) {
        return ticket != 0;
      }
    }

    /** Returns the operations or batches that are ahead of this lock in the queue. */
    public List<String> waitsFor() {
      return waitsFor;
    }

    /** Returns whether the lock is held within {@code nanos} after the registry's first answer. */
    public boolean tryAcquire(long nanos) throws InterruptedException {
      synchronized (LockRegistryClient.this) {
        await(() -> ticket != 0 || !waitsFor.isEmpty(), Long.MAX_VALUE);
        return await(() -> ticket != 0, nanos);
      }
    }

    /** Waits until the lock is held. There is no timeout, even if the coordinators are down. */
    public void awaitAcquired() throws IOException, InterruptedException {
      synchronized (LockRegistryClient.this) {
        await(() -> ticket != 0 && answeredSequence >= changedIn, Long.MAX_VALUE);
      }
      checkStillHeld();
    }

    /** Returns whether the lock is held within {@code nanos}, even if the coordinators are down. */
    public boolean awaitAcquired(long nanos) throws InterruptedException {
      synchronized (LockRegistryClient.this) {
        return await(() -> ticket != 0, nanos);
      }
    }

    /** Like {@link #release}, but does not wait. A lock without a grant also ends by a timeout. */
    public void releaseSoon() {
      synchronized (LockRegistryClient.this) {
        locks.remove(this);
        nextSequence();
      }
    }

    /** Lets the lock outlast the termination of this process. Call this before the grant. */
    public void outlastTerminationBy(long milliseconds) {
      synchronized (LockRegistryClient.this) {
        lateRequestMs = milliseconds;
      }
    }

    public LockRegistryClient client() {
      return LockRegistryClient.this;
    }

    /** Throws if a coordinator has said that the lock is lost. */
    public void checkStillHeld() throws IOException {
      if (isLost) {
        throw new IOException(
            "this Spark server has lost its lock on "
                + name
                + ": the server was unresponsive for too long");
      }
    }

    /** Releases the lock, or withdraws the request if the lock has not been granted yet. */
    public void release() {
      synchronized (LockRegistryClient.this) {
        locks.remove(this);
        // Wait until the registry confirms the release. If this process died with the release
        // unreported, the table would stay locked.
        awaitAnswer(nextSequence(), name.isEmpty() ? 0 : ANSWER_NANOS);
      }
    }

    /**
     * Releases the held lock of a commit, so that the registry marks its table or clears marks. No
     * later release of another lock can reach the registry before this one.
     */
    public void releaseWithOutcome(boolean hasFailed, List<String> replaced) {
      synchronized (LockRegistryClient.this) {
        commit = new FileCommit(commit.table(), List.of(), hasFailed, replaced);
        hasOutcome = true;
        changedIn = nextSequence();
        awaitAnswer(changedIn, ANSWER_NANOS);
      }
    }

    private void awaitAnswer(long report, long nanos) {
      try {
        await(() -> answeredSequence >= report, nanos);
      } catch (InterruptedException cancelled) {
        Thread.currentThread().interrupt();
      }
    }
  }
}
