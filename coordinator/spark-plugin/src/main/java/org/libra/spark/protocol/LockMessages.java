package org.libra.spark.protocol;

import java.util.List;
import java.util.Map;

/** What this process and a coordinator tell each other about the locks and versions of tables. */
public final class LockMessages {
  private LockMessages() {}

  /**
   * All locks that this process holds or wants.
   *
   * @param sequence rises with each change
   * @param knownVersion the highest version of a folder that this process knows
   */
  public record ProcessReport(
      String process, long sequence, List<RequestedLock> locks, long knownVersion) {}

  /**
   * A lock that this process holds or waits for.
   *
   * @param name what is locked. A folder's name ends with a slash. The name is empty if the lock
   *     only announces {@code changes}
   * @param isPublishing whether the owner is about to change files, so the lock must not time out
   * @param changes the folders that get a new version when the lock is released
   * @param ticket the queue number with which this process got the lock; 0 while it waits
   */
  public record RequestedLock(
      long id,
      String name,
      boolean isExclusive,
      String operation,
      boolean isPublishing,
      List<String> changes,
      long ticket) {}

  /**
   * The registry's answer to a {@link ProcessReport}. {@code process} and {@code sequence} identify
   * that report.
   *
   * @param locks the locks of the report, without those that are lost
   * @param versions the new version of each folder changed since the report's {@code knownVersion}
   * @param versionFloor the minimum version of all folders, including those that are not listed
   * @param changing the folders whose files are being changed
   */
  public record RegistryResponse(
      String registryId,
      String process,
      long sequence,
      List<QueuedLock> locks,
      Map<String, Long> versions,
      long versionFloor,
      List<String> changing,
      List<String> coordinators)
      implements ResponseToDriver {
    @Override
    public boolean mayContinue() {
      return true;
    }
  }

  /**
   * The place of a lock in the queue.
   *
   * @param waitsFor the operations or batches that come first; empty if the lock is held
   */
  public record QueuedLock(long id, long ticket, List<String> waitsFor) {}
}
