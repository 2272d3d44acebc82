package org.libra.spark.authorization.policies.rules;

import java.util.HashSet;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ExecutePlanResponse;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.request.RequestContext;
import org.libra.spark.scheduling.scans.ScanLimits;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;
import org.sparkproject.connect.grpc.StatusRuntimeException;

/**
 * Removes what could tell about hidden rows from the responses of an operation under a policy, or
 * with a view that hides data: the metrics of its operators, the progress of its tasks, and the
 * text of most errors ({@link RedactedErrors}).
 */
public final class RedactingServerCall<Q, A> extends SimpleForwardingServerCall<Q, A> {
  private static final Logger LOG = LoggerFactory.getLogger(RedactingServerCall.class);

  /** Marks an operation that creates a checkpoint whose scan runs in a later operation. */
  private static final Attachment<Boolean> LAZY_CHECKPOINT = Attachment.whileRunning();

  /**
   * The directories that an operation reads under a policy. The limit is far above the number of
   * operations whose responses Spark keeps.
   */
  private static final Attachment<Set<String>> DIRECTORIES = Attachment.keptFor(100_000);

  /** Marks an operation that evaluates an expression that can fail on a hidden value. */
  private static final Attachment<Boolean> CAN_QUOTE_HIDDEN_VALUE = Attachment.keptFor(100_000);

  /** In the event of a pipeline, this precedes the messages of an error and of all its causes. */
  private static final String ERROR_OF_EVENT = "\nError: ";

  private volatile Operation operation = Operation.NONE;

  public RedactingServerCall(ServerCall<Q, A> call) {
    super(call);
  }

  /** Records that the current thread's operation reads these directories under a policy. */
  static void protect(Set<String> directories, boolean canFailOnHiddenValue) {
    if (canFailOnHiddenValue) {
      Operations.ofThread().attach(CAN_QUOTE_HIDDEN_VALUE, true);
    }
    RequestContext.disclosureOfThread().restrict();
    ScanLimits.hideSizes();
    Operations.ofThread()
        .getOrAttach(DIRECTORIES, ConcurrentHashMap::newKeySet)
        .addAll(directories);
  }

  /** Returns the directories of a plan's tables. */
  static Set<String> directoriesOf(LogicalPlan plan) {
    Set<String> directories = new HashSet<>();
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (node instanceof LogicalRelation it && it.relation() instanceof HadoopFsRelation files) {
        files.location().rootPaths().foreach(path -> directories.add(path.toUri().getPath() + "/"));
      } else if (node instanceof HiveTableRelation it) {
        it.tableMeta().storage().locationUri().foreach(uri -> directories.add(uri.getPath() + "/"));
      } else if (node instanceof DataSourceV2Relation it
          && TableFormats.isIcebergTable(it.table())) {
        directories.add(TableFormats.icebergLocation(it.table()).toUri().getPath() + "/");
      }
    }
    return directories;
  }

  /** Returns whether the plan of this thread will run in an operation that is not redacted. */
  static boolean isLazyCheckpoint() {
    return Operations.findOfThread().get(LAZY_CHECKPOINT) != null;
  }

  /** Call this with the request of the call. */
  public void onRequest(Object request, Operation operation) {
    this.operation = operation;
    if (request instanceof ExecutePlanRequest execute) {
      org.apache.spark.connect.proto.Command command = execute.getPlan().getCommand();
      if (command.hasCheckpointCommand() && !command.getCheckpointCommand().getEager()) {
        operation.attach(LAZY_CHECKPOINT, true);
      }
    }
  }

  @Override
  @SuppressWarnings("unchecked")
  public void sendMessage(A message) {
    if (message instanceof ExecutePlanResponse response
        && (response.hasMetrics() || response.hasExecutionProgress())
        && operation.get(DIRECTORIES) != null) {
      // The response itself must stay, because a client reattaches by its id.
      ExecutePlanResponse.Builder empty = response.toBuilder().clearMetrics();
      if (response.hasExecutionProgress()) {
        empty.setExecutionProgress(ExecutePlanResponse.ExecutionProgress.getDefaultInstance());
      }
      message = (A) empty.build();
    }
    if (message instanceof ExecutePlanResponse response
        && response.hasPipelineEventResult()
        && operation.get(DIRECTORIES) != null) {
      message = (A) withoutErrorOfEvent(response);
    }
    super.sendMessage(message);
  }

  private ExecutePlanResponse withoutErrorOfEvent(ExecutePlanResponse response) {
    String text = response.getPipelineEventResult().getEvent().getMessage();
    int error = text.indexOf(ERROR_OF_EVENT);
    if (error < 0) {
      return response;
    }
    LOG.warn(
        "a flow of the operation {} has failed under a policy: {}", operation.key().id(), text);
    ExecutePlanResponse.Builder shown = response.toBuilder();
    int start = error + ERROR_OF_EVENT.length();
    shown
        .getPipelineEventResultBuilder()
        .getEventBuilder()
        .setMessage(text.substring(0, start) + RedactedErrors.onlyClassOf(text.substring(start)));
    return shown.build();
  }

  @Override
  public void close(Status status, Metadata trailers) {
    Set<String> directories = operation.get(DIRECTORIES);
    if (directories == null || status.isOk()) {
      super.close(status, trailers);
      return;
    }
    StatusRuntimeException shown =
        RedactedErrors.redact(
            status, trailers, directories, operation.get(CAN_QUOTE_HIDDEN_VALUE) != null);
    if (!Objects.equals(shown.getStatus().getDescription(), status.getDescription())) {
      LOG.warn(
          "the operation {} has failed under a policy: {}",
          operation.key().id(),
          status.getDescription());
    }
    super.close(shown.getStatus(), shown.getTrailers());
  }
}
