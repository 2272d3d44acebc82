package org.libra.spark.tables;

import java.io.IOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.libra.spark.common.DriverContext;
import org.libra.spark.usage.OperationTracker;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A read-write lock between Spark servers, made of empty files in a shared folder.
 *
 * <p>It uses Lamport's bakery algorithm. Each contender creates a numbered file, called its ticket.
 * It gets the lock when no conflicting ticket has a lower number. The file system must list new
 * files at once, but needs neither atomic creation nor modification times.
 *
 * <p>Each contender also writes heartbeat files. If they stop for {@link #DEAD_AFTER_NANOS}, a
 * waiting contender deletes the ticket. A deleted ticket is never recreated, so its owner can
 * detect that it has lost the lock. Older plug-ins (release 48bcabc) cannot renew their tickets on
 * an object store, so those tickets are never deleted as expired.
 */
public final class FileSystemLock {
  private static final Logger LOG = LoggerFactory.getLogger(FileSystemLock.class);
  private static final long RENEW_EVERY_MS = 3_000;
  private static final long DEAD_AFTER_NANOS = TimeUnit.SECONDS.toNanos(20);
  private static final long FIRST_PAUSE_MS = 5;
  private static final long LONGEST_PAUSE_MS = 200;
  // The name prefix of a ticket: the file that holds a contender's place in the lock's queue. Do
  // not change it or the name parts below, because other plug-in releases read the same files.
  private static final String TICKET = "turn-";

  /**
   * The name prefix of the file that a contender keeps while it chooses its number in the lock's
   * queue. Other contenders wait until the file is gone, because that number may be lower than
   * theirs.
   */
  private static final String CHOOSING = "turn-choosing-";

  private static final String EXCLUSIVE = "-x-";
  private static final String SHARED = "-s-";
  private static final String OPERATION_END = "_";
  private static final String HEARTBEAT = "alive-";

  /**
   * The suffix that marks a ticket whose owner writes heartbeat files. Older plug-ins (release
   * 48bcabc) only update the ticket's modification time.
   */
  private static final String WRITES_HEARTBEATS = "-h";

  private final String table;
  private final FileSystem fs;
  private final Path folder;
  private final boolean isExclusive;

  /** A random id appended to the name of each file that this object creates. */
  private final String id = UUID.randomUUID() + WRITES_HEARTBEATS;

  private final CountDownLatch released = new CountDownLatch(1);
  private volatile Path ticket;
  private Path heartbeat;

  /** The {@link System#nanoTime} at which the last renewal began. */
  private long renewedAt = System.nanoTime();

  /**
   * Whether the file system is known to support setting modification times. Object stores do not.
   */
  private volatile boolean setsTimes;

  /** The ids of the operations that are ahead of this one in the lock's queue. */
  private volatile Set<String> earlier = Set.of();

  private FileSystemLock(String table, FileSystem fs, Path folder, boolean isExclusive) {
    this.table = table;
    this.fs = fs;
    this.folder = folder;
    this.isExclusive = isExclusive;
  }

  /**
   * Waits until this server has the lock.
   *
   * @param table the name of the locked object, as shown in messages to users
   * @param folder the folder for the lock's files; other files in it are ignored
   * @param isExclusive false for a shared lock
   */
  @SuppressWarnings("try")
  public static FileSystemLock take(String table, FileSystem fs, Path folder, boolean isExclusive)
      throws IOException, InterruptedException {
    FileSystemLock lock = new FileSystemLock(table, fs, folder, isExclusive);
    try (OperationTracker.LockWaitScope wait =
        OperationTracker.beginLockWait(table, () -> lock.earlier)) {
      lock.chooseNumber();
      lock.startHeartbeats();
      lock.await();
      return lock;
    } catch (IOException | InterruptedException | RuntimeException error) {
      lock.release();
      throw error;
    }
  }

  private void chooseNumber() throws IOException {
    // Put the operation id into the lock file's name, so that waiting statements can report which
    // operation blocks them. The id is empty in a batch program.
    String name =
        (isExclusive ? EXCLUSIVE : SHARED) + DriverContext.clientOperationId() + OPERATION_END + id;
    Path choosing = new Path(folder, CHOOSING + name);
    ticket = choosing;
    Folders.createEmptyFile(fs, choosing);
    long last = 0;
    for (FileStatus other : Folders.list(fs, folder)) {
      last = Math.max(last, number(other.getPath().getName()));
    }
    // The number is padded with zeros, so that the names sort in the order of their numbers.
    Path numbered = new Path(folder, String.format("%s%019d%s", TICKET, last + 1, name));
    Folders.createEmptyFile(fs, numbered);
    ticket = numbered;
    if (!fs.delete(choosing, false)) {
      // The "choosing" file is already gone: another server deleted it, because this server seemed
      // dead. The other server may now hold the lock, so give up.
      throw lost();
    }
  }

  private void await() throws IOException, InterruptedException {
    Map<Path, Observed> observed = new HashMap<>();
    long pauseMs = FIRST_PAUSE_MS;
    // Check twice, because listing a folder is not atomic. A single listing can miss a contender
    // that is just replacing its "choosing" file by its numbered file.
    while (hasOthersBefore(observed) || hasOthersBefore(observed)) {
      Thread.sleep(pauseMs);
      pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS);
    }
  }

  /**
   * The signs of life last seen from another contender for the lock: the modification time of its
   * lock file, and its heartbeat files.
   *
   * @param since the {@link System#nanoTime} at which these values were first seen
   */
  private record Observed(long modifiedAt, List<Path> heartbeats, long since) {}

  private boolean hasOthersBefore(Map<Path, Observed> observed) throws IOException {
    Set<String> waitsFor = new HashSet<>();
    // Read the clock before listing the folder, so that a slow listing does not make other servers
    // look dead.
    long listedAfter = System.nanoTime();
    FileStatus[] files = Folders.list(fs, folder);
    for (FileStatus other : files) {
      Path path = other.getPath();
      if (!isBefore(path.getName())) {
        continue;
      }
      Observed now =
          new Observed(other.getModificationTime(), heartbeats(path, files), System.nanoTime());
      Observed before = observed.get(path);
      if (before == null
          || before.modifiedAt() != now.modifiedAt()
          || !before.heartbeats().equals(now.heartbeats())) {
        observed.put(path, now);
      } else if (listedAfter - before.since() > DEAD_AFTER_NANOS
          && (setsTimes || path.getName().endsWith(WRITES_HEARTBEATS))) {
        LOG.warn("removing {}: the Spark server that made it no longer renews it", path);
        fs.delete(path, false);
        for (Path last : now.heartbeats()) {
          fs.delete(last, false);
        }
        continue;
      }
      waitsFor.add(operation(path.getName()));
    }
    earlier = waitsFor;
    return !waitsFor.isEmpty();
  }

  private static List<Path> heartbeats(Path ticket, FileStatus[] files) {
    String id = ticket.getName().substring(ticket.getName().lastIndexOf(OPERATION_END) + 1);
    return Arrays.stream(files)
        .map(FileStatus::getPath)
        .filter(path -> path.getName().startsWith(HEARTBEAT) && path.getName().endsWith(id))
        .sorted()
        .toList();
  }

  /** Returns the operation id in the name of a lock file; empty if the name has none. */
  private static String operation(String ticket) {
    int kind = Math.max(ticket.indexOf(EXCLUSIVE), ticket.indexOf(SHARED));
    int end = ticket.indexOf(OPERATION_END, kind);
    return end < 0 ? "" : ticket.substring(kind + SHARED.length(), end);
  }

  /**
   * Returns whether this lock must wait for the named lock file. It must if the file is ahead in
   * the queue or has no number yet, and at least one of the two locks is exclusive.
   */
  private boolean isBefore(String other) {
    String own = ticket.getName();
    boolean conflicts = other.startsWith(TICKET) && (isExclusive || other.contains(EXCLUSIVE));
    return conflicts && (other.startsWith(CHOOSING) || other.compareTo(own) < 0);
  }

  /** Returns the queue number in the name of a lock file; 0 if the name has none. */
  private static long number(String name) {
    boolean hasNumber = name.startsWith(TICKET) && !name.startsWith(CHOOSING);
    return hasNumber ? Long.parseLong(name.substring(TICKET.length(), TICKET.length() + 19)) : 0;
  }

  /**
   * Starts the thread that writes this lock's heartbeat files. Each lock has its own thread, so
   * that one hanging file system does not delay the heartbeats of other locks.
   */
  private void startHeartbeats() {
    Thread thread =
        new Thread(
            () -> {
              try {
                for (long count = 1;
                    !released.await(RENEW_EVERY_MS, TimeUnit.MILLISECONDS);
                    count++) {
                  renew(count);
                }
              } catch (InterruptedException error) {
                LOG.warn("the lock on {} is no longer renewed", table, error);
              }
            },
            "libra-lock");
    thread.setDaemon(true);
    thread.start();
  }

  private synchronized void renew(long count) {
    try {
      // Write no heartbeat if the lock file is gone. The table may have been dropped with its
      // folder, and creating a heartbeat file would create that folder again.
      long began = System.nanoTime();
      if (!fs.exists(ticket)) {
        return;
      }
      Path last = heartbeat;
      heartbeat = new Path(folder, HEARTBEAT + count + OPERATION_END + id);
      Folders.createEmptyFile(fs, heartbeat);
      if (last != null) {
        fs.delete(last, false);
      }
      // Also update the lock file's modification time. Older plug-ins check that time instead of
      // the heartbeat files.
      long modifiedAt = fs.getFileStatus(ticket).getModificationTime();
      fs.setTimes(ticket, System.currentTimeMillis(), -1);
      setsTimes = fs.getFileStatus(ticket).getModificationTime() != modifiedAt;
      // An object store cannot set the time, so rewrite the lock file instead. Skip this after a
      // long pause: another server may be deleting the expired file, which must not be recreated.
      if (!setsTimes && System.nanoTime() - renewedAt < DEAD_AFTER_NANOS / 2) {
        Folders.createEmptyFile(fs, ticket);
      }
      renewedAt = began;
    } catch (IOException | RuntimeException error) {
      LOG.warn("cannot renew {}", ticket, error);
    }
  }

  /**
   * Throws if this server has lost the lock. Other servers remove a lock whose heartbeats stop, for
   * example during a long pause. Call this before each step that deletes or publishes files.
   */
  public void checkStillHeld() throws IOException {
    if (!fs.exists(ticket)) {
      throw lost();
    }
  }

  private IOException lost() {
    return new IOException(
        "this Spark server has lost its lock on "
            + table
            + ": it has not answered for too long, or the folder was deleted");
  }

  public synchronized void release() {
    released.countDown();
    try {
      for (Path file : Arrays.asList(ticket, heartbeat)) {
        if (file != null) {
          fs.delete(file, false);
        }
      }
    } catch (IOException error) {
      LOG.warn("cannot remove {}: others wait until it is taken for dead", ticket, error);
    }
  }
}
