package org.libra.spark.session;

import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.spark.sql.catalyst.analysis.LocalTempView$;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.command.CreateFunctionCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.grants.Grants;
import org.libra.spark.protocol.SessionObjectFormats.Sender;
import org.libra.spark.request.Caller;

/**
 * Limits what a recorded request can do when a session is restored.
 *
 * <p>Spark Connect runs queries and commands while it builds the plan of a DataFrame. The request
 * may even have been refused on the old server, because it is recorded before it runs. So a replay
 * has only the present privileges of the request's sender, and changes only the session.
 */
public final class Replays {
  private static final Attachment<Boolean> IS_REPLAY = Attachment.whileRunning();

  private Replays() {}

  /** Runs a replay on this thread, as an operation of its own. */
  static void run(Sender sender, Errors.Action replay) {
    AtomicBoolean isRunning = new AtomicBoolean(true);
    Operation.Key key = Operation.Key.unnamed(UUID.randomUUID().toString());
    Operations.open(key, sender.user(), isRunning::get).attach(IS_REPLAY, true);
    DriverContext.setLocalProperty(DriverContext.UNNAMED_OPERATION_PROPERTY, key.id());
    try {
      callerOf(sender)
          .call(
              () -> {
                Errors.orThrow(replay);
                return null;
              });
    } finally {
      DriverContext.setLocalProperty(DriverContext.UNNAMED_OPERATION_PROPERTY, null);
      isRunning.set(false);
    }
  }

  private static Caller callerOf(Sender sender) {
    Caller now = Grants.current().lookUpUser(sender.user());
    boolean isAdmin = sender.isAdmin() && now.isAdmin();
    return new Caller(
        now.name(), now.principals(), true, isAdmin, sender.hasReadOnlyToken(), false);
  }

  /** Throws if a replay would write. Call this before each analysis and each execution. */
  public static void refuseChanges(LogicalPlan plan) {
    if (Operations.findOfThread().get(IS_REPLAY) != null
        && Plans.allNodes(plan).stream().anyMatch(Replays::changesMoreThanSession)) {
      throw new IllegalStateException("its definition has a command, which must not run again");
    }
  }

  private static boolean changesMoreThanSession(LogicalPlan node) {
    if (node instanceof CreateViewCommand view) {
      return view.viewType() != LocalTempView$.MODULE$;
    } else if (node instanceof CreateFunctionCommand function) {
      return !function.isTemp();
    }
    return node instanceof Call
        || (node instanceof Command && CommandTable.of(node).changes() != Changes.NONE);
  }
}
