package org.libra.spark.protocol;

import java.util.List;
import java.util.Map;

/**
 * The messages between this process and the coordinators' lock registry, about table locks and
 * directory versions. A directory's version increases when its files change.
 */
public final class LockMessages {
  private LockMessages() {}

  /**
   * All locks that this process holds or wants.
   *
   * @param sequence a counter that increases whenever this process's locks change
   * @param knownVersion the highest version number that this process has seen for any directory
   */
  public record ProcessReport(
      String process,
      long sequence,
      List<RequestedLock> locks,
      List<WriteRequest> writes,
      long knownVersion) {}

  /**
   * Says that an attempt of a write is guarded, and perhaps asks for its commit grant. It is part
   * of each report until it is answered.
   *
   * @param receipt with this text, another server finds the commit in the table's log; or empty
   * @param directory the attempt changes only rows of the table in this directory; or empty
   * @param isStream a streaming query is not guarded, and only reports its directory
   * @param reruns how often the attempt has run again after a conflict; or 0
   * @param returnsGrant the table has rejected the commit, so the attempt will ask for a new grant
   */
  public record WriteRequest(
      long id,
      String attempt,
      boolean asksForGrant,
      String receipt,
      String directory,
      boolean isStream,
      int reruns,
      boolean returnsGrant) {}

  /**
   * A lock that this process holds or waits for.
   *
   * @param name what is locked. A directory's name ends with a slash. The name is empty if the
   *     request locks nothing and only reports the directories in {@code changes}
   * @param hasGrant whether the lock holder is about to change files, so the lock must not time out
   * @param changes the directories that get a new version when the lock is released
   * @param ticket the lock's queue number, once the lock is granted; 0 until then
   * @param lateRequestMs how long the lock must outlast the termination of this process
   * @param commit null unless the lock stands for a change of plain files
   */
  public record RequestedLock(
      long id,
      String name,
      boolean isExclusive,
      String operation,
      String attempt,
      boolean hasGrant,
      List<String> changes,
      long ticket,
      long lateRequestMs,
      @MayBeAbsent FileCommit commit) {}

  /**
   * A change of plain files that takes several steps. The registry marks its table as incomplete if
   * this process dies with the lock. Each name of a directory ends with a slash.
   *
   * @param table the table's directory
   * @param directories what is incomplete until the last step; only needed until the lock is held
   * @param hasFailed the change was not rolled back. That ends the lock, and marks the table
   * @param replaced the change has replaced all files of these directories. That ends the lock, and
   *     clears the marks in them
   */
  public record FileCommit(
      String table, List<String> directories, boolean hasFailed, List<String> replaced) {}

  /**
   * The registry's answer to a {@link ProcessReport}. {@code process} and {@code sequence} identify
   * that report.
   *
   * @param locks the queue state of each reported lock. Locks that the process has lost are omitted
   * @param versions the new version of each directory changed since the report's {@code
   *     knownVersion}
   * @param versionFloor a lower bound: every directory, listed or not, counts as having at least
   *     this version
   * @param listingEpoch a cached file list is valid only while this is unchanged; 0 if none may be
   *     cached
   * @param changing the directories whose files are being changed
   * @param abandoned the commits whose process has stopped answering, or that have left a mark
   */
  public record RegistryResponse(
      String registryId,
      String process,
      long sequence,
      List<QueuedLock> locks,
      List<Long> refusedWrites,
      Map<String, Long> versions,
      long versionFloor,
      long listingEpoch,
      List<String> changing,
      List<AbandonedCommit> abandoned,
      List<String> coordinators)
      implements ResponseToDriver {}

  /**
   * A commit that its process has begun and not finished. Its table may be incomplete.
   *
   * @param owner the server or batch that holds the locks
   * @param jobId the id of the statement; empty for a batch or a streaming query
   * @param names the tables, partitions and directories that it has locked or changed. A
   *     directory's name ends with a slash
   * @param hasEnded whether it has left a mark. Otherwise the owner still holds the locks
   */
  public record AbandonedCommit(String owner, String jobId, List<String> names, boolean hasEnded) {
    /** Tells a reader what has happened, and what to do. */
    public String explain() {
      String text =
          hasEnded
              ? "%s has died during a commit%s, or could not roll it back. Reads fail until the"
                  + " changed partitions or the table are overwritten, truncated or dropped. An"
                  + " operator can also accept the files as they are: libra admin doctor"
              : "%s has stopped answering during a commit%s. Reads fail until the commit ends or"
                  + " the table is repaired. An operator can help: libra admin doctor";
      return text.formatted(owner, jobId.isEmpty() ? "" : " of " + jobId);
    }
  }

  /**
   * The place of a lock in the queue.
   *
   * @param waitsFor the operations or batches ahead in the queue; empty if the lock is held
   */
  public record QueuedLock(long id, long ticket, List<String> waitsFor) {}
}
