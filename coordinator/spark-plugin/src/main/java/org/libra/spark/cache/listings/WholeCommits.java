package org.libra.spark.cache.listings;

import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.function.Supplier;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.LockMessages.AbandonedCommit;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockRegistryClient.Changes;
import org.libra.spark.registry.LockWaits;

/**
 * Keeps a listing of plain files from showing a part of a commit (I40).
 *
 * <p>Each commit tells the registry its directories before its first change, and gives them a new
 * version after its last. So a listing is whole if an answer that was requested after the listing
 * shows no running commit, and no version that this process did not know before the listing. That
 * takes one call to a coordinator, and no lock.
 *
 * <p>Wait only while you hold no monitor of a file index or of Spark's cache. A statement refreshes
 * those before it ends its commit.
 */
public final class WholeCommits {
  private static final Duration MAX_WAIT = Duration.ofMinutes(5);
  private static final Duration POLL = Duration.ofMillis(50);

  /** After this many attempts, a reader queues with the commits, so that it cannot starve. */
  private static final int ATTEMPTS_WITHOUT_LOCK = 3;

  /** A statement with several commits may need the lock in order to end. */
  private static final Duration MAX_WAIT_UNDER_LOCK = Duration.ofSeconds(1);

  private final LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
  private final ReadScope scope;

  public WholeCommits(ReadScope scope) {
    this.scope = scope;
  }

  public static WholeCommits in(Collection<Path> directories) {
    return new WholeCommits(new ReadScope(directories));
  }

  private static boolean isInspecting() {
    return DriverContext.localProperty(DriverContext.PROBE_PROPERTY) != null
        || Inspection.keepsListingsFromWaiting();
  }

  /**
   * Returns whether no commit has overlapped a listing. Both times are of {@link System#nanoTime}.
   */
  public boolean isWhole(long began, long ended) {
    return registry == null || (awaitAnswer(ended) && !mayHaveChangedSince(began));
  }

  /** Like the opposite of {@link #isWhole}, but only by the registry's last answer. */
  public boolean mayHaveChangedSince(long time) {
    if (registry == null) {
      return false;
    }
    Changes changes = registry.changesSince(time);
    return changes.running().stream().anyMatch(scope::overlaps)
        || changes.ended().stream().anyMatch(scope::overlaps)
        || abandonedIn(changes) != null;
  }

  /** Throws unless {@link #isWhole}. This is for a listing that has just ended and is final. */
  public void requireWhole(long began) {
    if (!isWhole(began, System.nanoTime())
        && !isInspecting()
        && !isAbandoned(registry.changesSince(began))) {
      refuseChangedFiles();
    }
  }

  /**
   * Call this after the listing of a table. Throws if a commit since {@code began} has dropped or
   * redefined the table, because its new files would be read with its old columns.
   */
  public void requireSameLayout(CatalogTable table, long began, SparkSession session) {
    if (mayHaveChangedSince(began) && !TableEntries.hasSameLayout(table, session)) {
      refuseChangedFiles();
    }
  }

  /** Fails the query, because it has listed some files before a commit and some after it. */
  public void refuseChangedFiles() {
    if (!isInspecting()) {
      throw refusal("another statement has changed it while this one listed it. Run it again");
    }
  }

  /** Waits until no commit runs. Returns a time since when, for {@link #requireWhole}. */
  public long awaitCommits() {
    long now = System.nanoTime();
    if (!isWhole(now, now)) {
      list(() -> true);
    }
    return System.nanoTime();
  }

  /**
   * Runs a listing between commits, and repeats it if one has overlapped it.
   *
   * @return null if that would need a wait, and Spark only inspects the plan
   */
  public <T> T list(Supplier<T> listing) {
    if (registry == null) {
      return listing.get();
    }
    long deadline = System.nanoTime() + MAX_WAIT.toNanos();
    List<LockRegistryClient.Lock> locks = List.of();
    long lockedAt = 0;
    try {
      for (int attempt = 1; ; attempt++) {
        long began = System.nanoTime();
        T result = mayHaveChangedSince(began) ? null : listOnce(listing, began);
        if (result != null || isInspecting()) {
          return result;
        }
        // The last answer can be old, and so can show a commit that has ended.
        awaitAnswer(began);
        Changes changes = registry.changesSince(began);
        if (isAbandoned(changes)) {
          return null;
        } else if (began - deadline > 0) {
          throw refusal(
              "other statements have been changing it for %d minutes. See libra admin locks list"
                  .formatted(MAX_WAIT.toMinutes()));
        }
        if (locks.stream().anyMatch(it -> !it.isHeld())) {
          lockedAt = System.nanoTime();
        } else if (!locks.isEmpty() && began - lockedAt > MAX_WAIT_UNDER_LOCK.toNanos()) {
          locks.forEach(LockRegistryClient.Lock::releaseSoon);
          locks = List.of();
        } else if (locks.isEmpty() && attempt >= ATTEMPTS_WITHOUT_LOCK) {
          locks = registry.requestAdvisoryLocks(scope.toLock(changes.all()));
          lockedAt = System.nanoTime();
        }
        if (changes.running().stream().anyMatch(scope::overlaps)) {
          await(() -> registry.awaitNewVersion(POLL.toNanos()));
        }
      }
    } finally {
      locks.forEach(LockRegistryClient.Lock::releaseSoon);
    }
  }

  /** Returns null if a commit has overlapped the listing. */
  private <T> T listOnce(Supplier<T> listing, long began) {
    T result;
    try {
      result = listing.get();
    } catch (Exception error) {
      // A commit can remove a directory between two calls of the listing.
      if (!(error instanceof IOException) || isWhole(began, System.nanoTime())) {
        throw error;
      }
      return null;
    }
    return isWhole(began, System.nanoTime()) ? result : null;
  }

  /** Like a commit, a listing waits for the coordinators without a limit. False if it need not. */
  private boolean awaitAnswer(long since) {
    if (Errors.orThrow(() -> registry.refresh(since))) {
      return true;
    }
    // A client that bypasses Libra can outlive the cluster whose registry it uses.
    if (DriverContext.localProperty(LockRegistries.ID_PROPERTY) == null
        && !DriverContext.clientOperationId().isEmpty()) {
      return true;
    } else if (isInspecting()) {
      return false;
    }
    await(registry::awaitAnswer);
    return true;
  }

  private static void await(Errors.Action wait) {
    Errors.orThrow(() -> LockWaits.awaitCancellably(wait));
  }

  /** Throws if a commit will never end. Returns true instead if Spark would hide the error. */
  private boolean isAbandoned(Changes changes) {
    AbandonedCommit commit = abandonedIn(changes);
    if (commit != null && !Inspection.hidesErrors()) {
      throw refusal(commit.explain());
    }
    return commit != null;
  }

  private AbandonedCommit abandonedIn(Changes changes) {
    return changes.abandoned().stream()
        .filter(
            it -> it.names().stream().anyMatch(name -> name.endsWith("/") && scope.overlaps(name)))
        .findAny()
        .orElse(null);
  }

  private RuntimeException refusal(String reason) {
    return Errors.raise(
        "LIBRA_TABLE_INCOMPLETE_COMMIT",
        "55000",
        "The data at " + scope + " may be incomplete: " + reason);
  }
}
