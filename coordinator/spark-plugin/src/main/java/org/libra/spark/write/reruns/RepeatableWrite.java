package org.libra.spark.write.reruns;

import java.util.List;
import java.util.Optional;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.CatalystTypeConverters;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.plans.logical.CollectMetrics;
import org.apache.spark.sql.catalyst.plans.logical.CommandResult;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Statistics;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.command.RunnableCommand;
import org.apache.spark.sql.execution.datasources.v2.V2TableRefreshUtil;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.RequestGrants;
import org.libra.spark.request.RequestContext;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.WriteConflict;
import org.libra.spark.write.locks.LockedCommand;
import org.libra.spark.write.locks.TableTurn;
import org.libra.spark.write.reruns.RerunAfterConflict.Unresolved;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Enumeration;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Runs a guarded write, and runs it again with the {@link TableTurn} if it has lost a conflict.
 *
 * <p><b>Invariant:</b> another run follows only if the operation has had no effect. That run is a
 * new statement: Spark analyzes it again, and it passes all checks of privileges and policies. Only
 * its table locks are those of the first run.
 */
public final class RepeatableWrite extends LogicalPlan implements RunnableCommand {
  private static final Logger LOG = LoggerFactory.getLogger(RepeatableWrite.class);
  private static final int MAX_RUNS = 3;
  private static final String REDEFINED =
      "the table was dropped or replaced, or the schema of a table in the statement has changed";

  private final SparkSession session;
  private final Unresolved statement;
  private final LockedCommand command;
  private final WriteTarget target;

  /** The analyzed plan of the present run. */
  private LogicalPlan plan;

  private CommandResult result;

  RepeatableWrite(
      SparkSession session, Unresolved statement, LockedCommand command, WriteTarget target) {
    this.session = session;
    this.statement = statement;
    this.command = command;
    this.target = target;
    plan = command.plan();
  }

  @Override
  public Seq<Row> run(org.apache.spark.sql.SparkSession unused) {
    command.withLocks(
        () -> {
          RuntimeException conflict = conflictIn(this::runCheckedPlan);
          if (conflict != null) {
            runAgain(conflict);
          }
        });
    var toRow = CatalystTypeConverters.createToScalaConverter(result.schema());
    return Plans.seq(
        CollectionConverters.asJava(result.rows()).stream()
            .map(it -> (Row) toRow.apply(it))
            .toList());
  }

  /**
   * Runs the plan inside a wrapper, which exempts it from the privilege check. The first run needs
   * that: its plan was already checked, and now includes the tables that policies read.
   */
  private void runCheckedPlan() {
    Plans.Wrapper wrapper =
        (name, options) -> {
          runOnce();
          return new String[0];
        };
    ((RunnableCommand) Plans.wrapper(nodeName(), wrapper)).run(session);
  }

  private void runOnce() {
    result = (CommandResult) command.run(plan);
  }

  /** Returns null if the run has succeeded. Throws all errors except a conflict. */
  private RuntimeException conflictIn(Runnable run) {
    try {
      run.run();
      return null;
    } catch (Exception error) {
      RuntimeException conflict = WriteConflict.in(error);
      if (conflict == null) {
        throw error;
      }
      return conflict;
    }
  }

  @SuppressWarnings("try")
  private void runAgain(RuntimeException first) {
    discardRun(first);
    Path directory = target.directory();
    try (TableTurn turn = directory == null ? null : TableTurn.take(directory)) {
      RuntimeException conflict = first;
      for (int run = 2; run <= MAX_RUNS; run++) {
        plan = analyzeAgain(conflict);
        WriteAttempts.beginRerun();
        conflict = conflictIn(this::runOnce);
        if (conflict == null) {
          return;
        }
        discardRun(conflict);
      }
      throw WriteConflict.notRepeated(conflict, "it has lost " + MAX_RUNS + " conflicts in a row");
    }
  }

  /** Cleans up after a rejected run. Throws the conflict if the write must not run again. */
  private void discardRun(RuntimeException conflict) {
    command.endRun();
    if (Plans.allNodes(plan).stream().anyMatch(CollectMetrics.class::isInstance)) {
      throw WriteConflict.notRepeated(conflict, "its observation has the metrics of this run");
    } else if (!WriteAttempts.current().isRepeatable(() -> false)) {
      throw WriteConflict.notRepeated(conflict, "it may have had other effects");
    }
    WriteAttempts.returnGrant();
  }

  private LogicalPlan analyzeAgain(RuntimeException conflict) {
    // Cached file lists are otherwise only as new as the start of the operation.
    DriverContext.setLocalProperty(
        DriverContext.RERUN_START_PROPERTY, String.valueOf(System.nanoTime()));
    RequestGrants.advance(RequestContext.ofThread());
    requireSameSession(conflict);
    refreshTarget(conflict);
    try {
      LogicalPlan analyzed =
          session
              .sessionState()
              .executePlan(statement.plan(), CommandExecutionMode.SKIP())
              .analyzed();
      // A DataFrame or a temporary view keeps the snapshots with which it was made.
      analyzed = V2TableRefreshUtil.refresh(session, analyzed, true);
      // The session can also change during the analysis.
      requireSameSession(conflict);
      WriteTarget present = WriteTarget.of(analyzed, session);
      if (present != null
          && Plans.commands(analyzed).get(0).getClass() == Plans.commands(plan).get(0).getClass()
          && present.continues(target)) {
        return analyzed;
      }
    } catch (Exception error) {
      if (!(error instanceof AnalysisException)) {
        throw error;
      }
      LOG.debug("the write cannot be analyzed again", error);
    }
    throw WriteConflict.notRepeated(conflict, REDEFINED);
  }

  /** With another temporary view, variable, setting or schema, the text means something else. */
  private void requireSameSession(RuntimeException conflict) {
    Optional<String> change = statement.relevantChange();
    if (change.isPresent()) {
      throw WriteConflict.notRepeated(
          conflict, "the session's " + change.get() + " has changed since the write began");
    }
  }

  /** Each catalog reports a dropped table with an error of its own. */
  private void refreshTarget(RuntimeException conflict) {
    try {
      target.refresh();
    } catch (RuntimeException error) {
      if (CatalogRefusal.in(error).isPresent()) {
        throw error;
      }
      LOG.info("the target of the write cannot be loaded again", error);
      throw WriteConflict.notRepeated(conflict, "the table was dropped, or cannot be loaded now");
    }
  }

  @Override
  public Seq<Attribute> output() {
    return command.plan().output();
  }

  @Override
  public String argString(int maxFields) {
    return command.plan().nodeName();
  }

  // Scala would generate the other methods for a case class without children.

  @Override
  public Seq<LogicalPlan> children() {
    return Plans.seq(List.of());
  }

  @Override
  public LogicalPlan withNewChildrenInternal(IndexedSeq<LogicalPlan> none) {
    return this;
  }

  @Override
  public LogicalPlan clone() {
    return this;
  }

  @Override
  public int productArity() {
    return 0;
  }

  @Override
  public Object productElement(int index) {
    throw new IndexOutOfBoundsException(index);
  }

  @Override
  public boolean canEqual(Object other) {
    return other == this;
  }

  @Override
  public Statistics stats() {
    return RunnableCommand.super.stats();
  }

  @Override
  public void org$apache$spark$sql$catalyst$plans$logical$Command$_setter_$nodePatterns_$eq(
      Seq<Enumeration.Value> patterns) {}
}
