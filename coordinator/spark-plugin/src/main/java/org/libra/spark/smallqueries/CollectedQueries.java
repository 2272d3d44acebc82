package org.libra.spark.smallqueries;

import java.util.ArrayList;
import java.util.List;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.connect.service.ExecuteHolder;
import org.apache.spark.sql.connect.service.ExecuteStatus;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SQLExecution;
import org.libra.spark.cache.tables.RefreshStaleCacheEntries;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the queries of a statement whose rows go to the driver.
 *
 * <p>Spark's planner also gets subqueries, the stages of adaptive execution, and the queries of
 * caches, of writes and of EXPLAIN. It does not tell them apart. So a query is announced here when
 * Spark normalizes it, and recognized in the planner by the names of its columns.
 */
final class CollectedQueries {
  /** Who gets the rows of a query. */
  enum Receiver {
    /** The query is the statement itself, and Spark Connect sends its rows. */
    CLIENT,
    /** An action of a DataFrame, as in {@code show()}, a pivot or a script. */
    ACTION
  }

  private record Query(Receiver receiver, List<String> columns, Thread thread) {}

  private static final Attachment<CollectedQueries> OF_STATEMENT = Attachment.whileRunning();

  private final List<Query> announced = new ArrayList<>();
  private boolean hasAnnouncedRoot;
  private volatile boolean hasCommand;

  /**
   * Returns the queries of this thread's statement; null if the thread works for none. The plan of
   * a cache entry that the statement renews can have the same columns, but serves all sessions.
   */
  static CollectedQueries ofThread() {
    if (DriverContext.clientOperationId().isEmpty()
        || RefreshStaleCacheEntries.isRebuilding()
        || DriverContext.localProperty(DriverContext.ANALYSIS_PROPERTY) != null
        || DriverContext.localProperty(DriverContext.SMALL_JOB_PROPERTY) != null) {
      return null;
    }
    return Operations.ofThread().getOrAttach(OF_STATEMENT, CollectedQueries::new);
  }

  /** Returns whether the statement has run a command, as a script can besides its queries. */
  boolean hasCommand() {
    return hasCommand;
  }

  /** Call this for each plan that Spark normalizes. */
  synchronized void announce(LogicalPlan analyzed) {
    Operation.Key key = Operations.findOfThread().key();
    ExecuteHolder request =
        DriverContext.connectExecution(key.sessionUser(), key.session(), key.id());
    QueryExecution execution = DriverContext.execution();
    if (!Plans.commands(analyzed).isEmpty()) {
      hasCommand = true;
    } else if (request != null && !returnsRows(request.request().getPlan())) {
      return;
    } else if (execution != null) {
      if (isOutermostExecution()
          && columnsOf(execution.analyzed()).equals(columnsOf(analyzed))
          && Plans.commands(execution.analyzed()).isEmpty()) {
        announced.add(new Query(Receiver.ACTION, columnsOf(analyzed), Thread.currentThread()));
      }
    } else if (!hasAnnouncedRoot && request != null && hasAnalyzedRoot(request)) {
      // Spark Connect plans the query before it begins an execution.
      hasAnnouncedRoot = true;
      announced.add(new Query(Receiver.CLIENT, columnsOf(analyzed), Thread.currentThread()));
    }
  }

  /** Returns who gets the rows of a plan, once; null if the plan has not been announced. */
  synchronized Receiver take(LogicalPlan optimized) {
    for (int i = announced.size() - 1; i >= 0; i--) {
      Query query = announced.get(i);
      if (query.thread() == Thread.currentThread()) {
        boolean isInExecution = DriverContext.execution() != null;
        boolean isExpected =
            isInExecution == (query.receiver() == Receiver.ACTION)
                && query.columns().equals(columnsOf(optimized));
        if (isExpected) {
          return announced.remove(i).receiver();
        }
      }
    }
    return null;
  }

  /** Other commands of Spark Connect write, or keep the partitions of their query. */
  private static boolean returnsRows(Plan plan) {
    return plan.hasRoot() || plan.getCommand().hasSqlCommand();
  }

  private static boolean hasAnalyzedRoot(ExecuteHolder request) {
    return request.request().getPlan().hasRoot()
        && request.eventsManager().status() == ExecuteStatus.Analyzed$.MODULE$;
  }

  private static boolean isOutermostExecution() {
    return DriverContext.localProperty(SQLExecution.EXECUTION_ID_KEY())
        .equals(DriverContext.localProperty(SQLExecution.EXECUTION_ROOT_ID_KEY()));
  }

  private static List<String> columnsOf(LogicalPlan plan) {
    return CollectionConverters.asJava(plan.output()).stream().map(it -> it.name()).toList();
  }
}
