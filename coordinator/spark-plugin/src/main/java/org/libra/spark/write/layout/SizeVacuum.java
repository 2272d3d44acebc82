package org.libra.spark.write.layout;

import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.command.ExecutedCommandExec;
import org.apache.spark.sql.execution.command.RunnableCommand;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.TableFormats;
import scala.collection.immutable.Seq;

/**
 * Fits the tasks of Delta Lake's VACUUM to its table. By default, Delta lists each table with
 * 10,000 tasks, and caches the list in 200 partitions.
 *
 * <p>The command runs in a copy of the session, so that no other statement gets its settings.
 */
public final class SizeVacuum extends SparkStrategy {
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

  @Override
  public Seq<SparkPlan> apply(LogicalPlan plan) {
    if (!(TableFormats.isDeltaVacuumWithoutInventory(plan)
            && plan.children().head() instanceof ResolvedTable target
            && TableFormats.deltaTable(target.table()) != null)
        || DriverContext.isInExplain()) {
      return Plans.seq(List.of());
    }
    SparkSession copy = session.cloneSession();
    SQLConf settings = copy.sessionState().conf();
    if (!settings.contains(LISTING_TASKS)) {
      settings.setConfString(LISTING_TASKS, String.valueOf(listingTasks(target.table())));
    }
    if (!settings.contains(JOINS_CACHED_PARTITIONS)) {
      settings.setConfString(JOINS_CACHED_PARTITIONS, "true");
    }
    // An operator runs in the session that was active at its creation.
    SparkPlan command = copy.withActive(() -> new ExecutedCommandExec((RunnableCommand) plan));
    return Plans.seq(List.of(command));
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
