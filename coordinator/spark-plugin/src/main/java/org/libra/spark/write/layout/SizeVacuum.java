package org.libra.spark.write.layout;

import java.io.Closeable;
import java.io.IOException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.command.ExecutedCommandExec;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.TableFormats;

/**
 * Fits the tasks of Delta Lake's VACUUM to its table. By default, Delta lists each table with
 * 10,000 tasks, and caches the list in 200 partitions.
 *
 * <p>The command runs in a copy of the session, so that no other statement gets its settings.
 */
public final class SizeVacuum extends ColumnarRule {
  private static final String LISTING_TASKS =
      SQLConf.PARALLEL_PARTITION_DISCOVERY_PARALLELISM().key();
  private static final String JOINS_CACHED_PARTITIONS =
      SQLConf.CAN_CHANGE_CACHED_PLAN_OUTPUT_PARTITIONING().key();

  /**
   * Spark's default for the tasks. So a table with that many directories gets as many as before.
   */
  private static final int MAX_ENTRIES = 10_000;

  private static final int FILES_PER_TASK = 100;

  private final SparkSession session;

  public SizeVacuum(SparkSession session) {
    this.session = session;
  }

  /** An operator runs in the session that was active at its creation. No later rule copies it. */
  @Override
  public Rule<SparkPlan> preColumnarTransitions() {
    return new Rule<>() {
      @Override
      public SparkPlan apply(SparkPlan plan) {
        return plan instanceof ExecutedCommandExec run
                && TableFormats.isDeltaVacuumWithoutInventory((LogicalPlan) run.cmd())
                && !DriverContext.isInExplain()
            ? sessionFor((LogicalPlan) run.cmd())
                .withActive(() -> new ExecutedCommandExec(run.cmd()))
            : plan;
      }
    };
  }

  private SparkSession sessionFor(LogicalPlan vacuum) {
    SparkSession copy = session.cloneSession();
    SQLConf settings = copy.sessionState().conf();
    if (!settings.contains(LISTING_TASKS)) {
      int tasks = listingTasks(TableFormats.targetOfDeltaVacuum(vacuum));
      settings.setConfString(LISTING_TASKS, String.valueOf(tasks));
    }
    if (!settings.contains(JOINS_CACHED_PARTITIONS)) {
      settings.setConfString(JOINS_CACHED_PARTITIONS, "true");
    }
    return copy;
  }

  /**
   * Delta deals out the entries of the table's directory, and one task lists all that is below an
   * entry. The log cannot tell their number: it forgets old files, and lacks those of failed
   * writes.
   */
  private static int listingTasks(Table table) {
    Path root = new Path(TableFormats.deltaTable(table).directory());
    Configuration conf = TableFormats.hadoopSettingsOfDelta(table);
    int directories = 0;
    int files = 0;
    try {
      RemoteIterator<FileStatus> entries = root.getFileSystem(conf).listStatusIterator(root);
      while (directories + files < MAX_ENTRIES && entries.hasNext()) {
        if (entries.next().isDirectory()) {
          directories++;
        } else {
          files++;
        }
      }
      if (entries instanceof Closeable open) {
        open.close();
      }
    } catch (IOException reportedByDelta) {
      return MAX_ENTRIES;
    }
    return Math.max(1, directories + files / FILES_PER_TASK);
  }
}
