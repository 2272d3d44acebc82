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
   * One lock of a report.
   *
   * @param name ends with a slash for a folder; empty if the lock only announces changes
   * @param isPublishing whether the owner wants to delete or rename files now
   * @param changes the folders that get a new version when the lock ends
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
   * The state of Libra's registry after the report with this process and sequence number.
   *
   * @param locks the locks of the report, without those that are lost
   * @param versions the folders that have changed since the report's known version
   * @param versionFloor no folder has a lower version
   * @param changing the folders whose files change now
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
