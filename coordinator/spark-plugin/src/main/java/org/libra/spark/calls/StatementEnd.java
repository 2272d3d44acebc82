package org.libra.spark.calls;

import java.util.List;
import org.apache.spark.SparkContext;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.protocol.CacheMessages;
import org.libra.spark.protocol.CommitMessages.CancelledWriteStatus;
import org.libra.spark.protocol.MayBeAbsent;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.protocol.SessionMessages.Changes;
import org.libra.spark.protocol.SessionMessages.ChangesRequest;
import org.libra.spark.resultcache.ResultCache;
import org.libra.spark.scheduling.diagnostics.Cause;
import org.libra.spark.scheduling.diagnostics.Diagnostics;
import org.libra.spark.session.SessionStates;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.load.Load;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * What a coordinator asks about an operation that has ended.
 *
 * @param parts the names of the wanted parts of the {@link Report}
 * @param changes null if the session's changes are not wanted
 */
public record StatementEnd(
    String session,
    String operation,
    String user,
    List<String> parts,
    @MayBeAbsent ChangesRequest changes) {
  private static final Logger LOG = LoggerFactory.getLogger(StatementEnd.class);

  /** The answer. A part that was not wanted is null, empty or false. */
  public record Report(
      @MayBeAbsent Changes changes,
      @MayBeAbsent String changesProblem,
      @MayBeAbsent CacheMessages.Report cache,
      List<String> notes,
      @MayBeAbsent CancelledWriteStatus write,
      List<Cause> causes,
      boolean hasTasks,
      @MayBeAbsent OperationsReport.Operation usage) {}

  Report report(SparkContext context) throws InterruptedException {
    Changes found = null;
    String problem = null;
    try {
      found = changes == null ? null : SessionStates.changes(changes);
    } catch (Exception error) {
      // A failed write still needs its outcome.
      LOG.error("cannot read the changes of a session", error);
      problem = error.toString();
    }
    return new Report(
        found,
        problem,
        parts.contains("cache") ? ResultCache.reportFor(session, operation) : null,
        parts.contains("notes") ? Load.notesOf(session, operation) : List.of(),
        parts.contains("write")
            ? WriteAttempts.of(Operations.find(session, operation)).cancelAndGetStatus()
            : null,
        parts.contains("causes")
            ? Diagnostics.causesOf(new Diagnostics.Key(user, operation))
            : List.of(),
        parts.contains("tasks") && OperationTracker.runningTasks(context).containsKey(operation),
        parts.contains("usage") ? OperationTracker.reportOfEnded(operation, context) : null);
  }
}
