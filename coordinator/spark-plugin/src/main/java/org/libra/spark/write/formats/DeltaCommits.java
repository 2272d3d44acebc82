package org.libra.spark.write.formats;

import java.nio.file.FileAlreadyExistsException;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.delta.DeltaLogStore;
import org.libra.spark.compat.delta.DeltaTransactions;
import org.libra.spark.storage.Directories;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.WriteConflict;
import org.libra.spark.write.locks.ClusterLock;
import org.libra.spark.write.locks.LockedCommand;
import org.libra.spark.write.locks.TableTurn;

/**
 * Keeps servers from overwriting each other's Delta commits, and tells {@link WriteAttempts} when a
 * commit begins.
 *
 * <p>Delta commits by creating the next numbered file in the table's log. On S3 and on local disks
 * it first checks that the file does not exist, and then writes it. Two servers can both pass the
 * check, and the second then overwrites the first one's commit. This class locks the file's name,
 * so the second server finds the file and tries the next number.
 *
 * <p>Nor does Delta notice that its table was dropped, and that another one has got the directory.
 * So each commit compares the table's id, under a lock that keeps DROP and RENAME away.
 */
public final class DeltaCommits {
  /**
   * Matches the name of a commit file: the commit number, followed by an id if a catalog
   * coordinates the commits.
   */
  private static final Pattern COMMIT_FILE = Pattern.compile("[0-9]{20}([.][^.]+)?[.]json");

  /**
   * With this setting, a commit holds a lock that all readers and writers of the table in this
   * process need. The commit must then not wait for another write's turn, or for a DROP.
   */
  private static final String COMMIT_LOCK_KEY = "spark.databricks.delta.commitLock.enabled";

  private DeltaCommits() {}

  /** Installs the log store that intercepts Delta's commits. Does nothing without Delta. */
  public static void install(SparkConf conf) {
    DeltaLogStore.install(conf, DeltaCommits::beginLogFileWrite);
    if (DeltaLogStore.isInstalled()) {
      conf.setIfMissing(COMMIT_LOCK_KEY, "false");
    }
  }

  /** Returns the rule that lets a commit find its transaction, if that begins on this thread. */
  public static PlanRule watchTransactions() {
    return PlanRule.observer(
        plan -> {
          if (DeltaLogStore.isInstalled()) {
            DeltaTransactions.ofThread();
          }
        });
  }

  /**
   * Called before Delta writes a file to a table's log. Returns a callback to run after the write.
   */
  public static Consumer<Throwable> beginLogFileWrite(DeltaLogStore.LogFile log) {
    Path file = log.path();
    if (!COMMIT_FILE.matcher(file.getName()).matches()) {
      return DeltaCommits::rethrow;
    }
    if (!SQLConf.get().getConfString(COMMIT_LOCK_KEY, "true").equalsIgnoreCase("false")) {
      return beginCommit(log);
    }
    return whileHolding(
        TableTurn.shareForCommit(tableOf(file))::close,
        () ->
            whileHolding(
                Errors.orThrow(() -> LockedCommand.lockDeltaDirectory(tableOf(file), false))::close,
                () -> beginCommit(log)));
  }

  /** Begins a commit, and releases a lock when it has ended or could not begin. */
  private static Consumer<Throwable> whileHolding(
      Runnable release, Supplier<Consumer<Throwable>> begin) {
    try {
      Consumer<Throwable> endCommit = begin.get();
      return failure -> {
        try {
          endCommit.accept(failure);
        } finally {
          release.run();
        }
      };
    } catch (Throwable error) {
      release.run();
      throw error;
    }
  }

  private static void requireSameTable(DeltaLogStore.LogFile log) {
    long version = Long.parseLong(log.path().getName().substring(0, 20));
    String transaction = Errors.orThrow(() -> DeltaReceipt.transactionOf(log.firstLine().get()));
    if (version > 0 && DeltaTransactions.ofThread().hasLostItsTable(transaction, version)) {
      throw WriteConflict.of("the table in " + tableOf(log.path()), null);
    }
  }

  /** A commit file is in {@code _delta_log}, or in a directory below it. */
  private static Path tableOf(Path file) {
    Path parent = file.getParent();
    return (parent.getName().equals("_delta_log") ? parent : parent.getParent()).getParent();
  }

  private static Consumer<Throwable> beginCommit(DeltaLogStore.LogFile log) {
    requireSameTable(log);
    Path file = log.path();
    String name =
        Errors.orThrow(() -> Directories.nameInRegistry(file.getParent())) + file.getName();
    List<ClusterLock> locks =
        DeltaReceipt.ATOMIC_FILES.matcher(name).matches()
            ? List.of()
            : List.of(Errors.orThrow(() -> ClusterLock.take(name, true)));
    try {
      // Keep the lock for a while if this process dies: Delta writes the file unconditionally, so a
      // late request would overwrite the next commit.
      if (!name.startsWith("file:")) {
        ClusterLock.inRegistry(locks)
            .forEach(it -> it.outlastTerminationBy(Receipt.lateRequestMs(file)));
      }
      // REPLACE TABLE relies on its table lock to keep the owner.
      LockedCommand command = LockedCommand.current();
      if (command != null) {
        command.checkLocksStillHeld();
      }
      WriteAttempts.awaitGrant(
          ClusterLock.inRegistry(locks),
          () -> DeltaReceipt.of(file, log.firstLine().get(), log.conf()));
      return afterCommit(locks, WriteAttempts.beginCommit());
    } catch (Exception error) {
      locks.forEach(ClusterLock::close);
      throw Errors.throwUnchecked(error);
    }
  }

  private static Consumer<Throwable> afterCommit(List<ClusterLock> locks, Runnable allowCancel) {
    return failure -> {
      locks.forEach(ClusterLock::close);
      if (failure == null) {
        WriteAttempts.endCommit(true);
      } else if (failure instanceof FileAlreadyExistsException) {
        // Another writer committed first, and this try changed nothing. Allow cancellation again,
        // because Delta's retry may have to wait for a lock.
        WriteAttempts.endCommit(false);
        allowCancel.run();
      }
      rethrow(failure);
    };
  }

  private static void rethrow(Throwable failure) {
    if (failure != null) {
      throw Errors.throwUnchecked(failure);
    }
  }
}
