package org.libra.spark.authorization.pipelines;

import java.io.IOException;
import java.util.List;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.PipelineCommand;
import org.apache.spark.connect.proto.PipelineCommand.StartRun;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SessionKey;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.apache.spark.sql.pipelines.graph.DataflowGraph;
import org.apache.spark.sql.pipelines.graph.FlowExecution;
import org.apache.spark.sql.pipelines.graph.GraphRegistrationContext;
import org.apache.spark.sql.pipelines.graph.PipelineUpdateContext;
import org.apache.spark.sql.pipelines.graph.StreamingFlowExecution;
import org.apache.spark.sql.pipelines.graph.Table;
import org.apache.spark.sql.pipelines.graph.TriggeredGraphExecution;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.Pipelines;
import org.libra.spark.request.ConnectPlans;
import org.libra.spark.request.RequestContext;
import org.libra.spark.session.CatalogId;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.pipelines.KeptViews;
import org.libra.spark.write.pipelines.RefreshedTable;
import org.libra.spark.write.rules.RefuseShortLivedObjects;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/** Checks each run of a declarative pipeline before it starts, and stops it with its operation. */
public final class PipelineRuns {
  private static final Logger LOG = LoggerFactory.getLogger(PipelineRuns.class);

  private PipelineRuns() {}

  /** Call this before Spark gets a request. Does nothing unless the request starts a run. */
  public static void onRequest(ExecutePlanRequest request, RequestContext context) {
    PipelineCommand command;
    try {
      command = ConnectPlans.commandOf(request.getPlan()).getPipelineCommand();
    } catch (IOException unreadable) {
      // An unreadable plan needs the privilege CODE, and Spark will fail to read it too.
      return;
    }
    if (!command.hasStartRun()) {
      return;
    }
    SessionKey key = new SessionKey(request.getUserContext().getUserId(), request.getSessionId());
    Option<SessionHolder> holder =
        SparkConnectService$.MODULE$.sessionManager().getIsolatedSessionIfPresent(key);
    if (holder.isDefined()) {
      context.getOrAttach(StartRun.class, command::getStartRun);
      Pipelines.graphs(holder.get().dataflowGraphRegistry())
          .computeIfPresent(
              command.getStartRun().getDataflowGraphId(),
              (id, graph) ->
                  graph instanceof CheckedGraph ? graph : new CheckedGraph(graph, holder.get()));
    }
  }

  /**
   * Checks the graph at the moment when a run takes it. An earlier check would miss the tables that
   * a concurrent request adds.
   */
  private static final class CheckedGraph extends GraphRegistrationContext {
    private final SessionHolder holder;

    CheckedGraph(GraphRegistrationContext graph, SessionHolder holder) {
      super(graph.defaultCatalog(), graph.defaultDatabase(), graph.defaultSqlConf());
      this.holder = holder;
      tables().addAll(graph.tables());
      views().addAll(graph.views());
      sinks().addAll(graph.sinks());
      flows().addAll(graph.flows());
    }

    @Override
    public DataflowGraph toDataflowGraph() {
      RequestContext context = RequestContext.ofThread();
      StartRun command = context == null ? null : context.detach(StartRun.class);
      if (command == null) {
        throw Errors.permissionDenied("Libra cannot find the request that started this pipeline.");
      }
      DataflowGraph graph = super.toDataflowGraph();
      new PipelinePrivileges(holder.session()).check(graph, command);
      List<RefreshedTable> tables = RefreshedTable.allOf(graph, command, this, holder.session());
      tables.forEach(table -> table.refuseToHideFiles(holder.session()));
      KeptViews views = new KeptViews(tables, graph, holder.session());
      if (!command.getDry()) {
        // A pipeline creates its tables by calls of the catalog, which no rule sees.
        var shortLived = new RefuseShortLivedObjects(holder.session(), CatalogId::endsWithServer);
        for (Table table : CollectionConverters.asJava(graph.tables())) {
          shortLived.refuseNewObjectIn(table.identifier().catalog().getOrElse(() -> null));
        }
        context.getOrAttach(KeptViews.class, () -> views);
        graph = NewTableOwners.addTo(graph, holder.session());
        WriteAttempts.current().markScript();
        WriteAttempts.beginChange();
        stopWithThisThread(context, holder, command.getDataflowGraphId(), graph);
      }
      return graph;
    }
  }

  /**
   * Stops a run when its operation has ended. Spark only interrupts the thread that waits for the
   * run. The flows would go on, and would be retried.
   */
  private static void stopWithThisThread(
      RequestContext context, SessionHolder holder, String graphId, DataflowGraph graph) {
    Thread operation = Thread.currentThread();
    Runnable stop =
        () -> {
          try {
            operation.join();
          } catch (InterruptedException error) {
            LOG.warn(
                "interrupted while waiting for a pipeline's operation; stopping the" + " pipeline",
                error);
          }
          context.stop();
          String group = context.property(DriverContext.JOB_GROUP_PROPERTY);
          if (group != null && !group.isEmpty()) {
            holder.session().sparkContext().cancelJobGroupAndFutureJobs(group, "the run has ended");
          }
          Option<PipelineUpdateContext> run = holder.getPipelineExecution(graphId);
          // Spark refuses a second run of a graph. The end of that refused request must not stop
          // the first run.
          if (run.isDefined() && run.get().unresolvedGraph() == graph) {
            run.get().pipelineExecution().graphExecution().foreach(PipelineRuns::stopFlows);
          }
        };
    Thread watcher = new Thread(stop, "libra-pipeline-run");
    watcher.setDaemon(true);
    watcher.start();
  }

  private static Void stopFlows(TriggeredGraphExecution run) {
    try {
      run.stop();
    } catch (Exception error) {
      // Spark cannot report the stopped flows, because the operation's responses have ended.
      LOG.debug("error while a pipeline was stopped", error);
    }
    for (FlowExecution flow : CollectionConverters.asJava(run.flowExecutions()).values()) {
      try {
        if (flow instanceof StreamingFlowExecution stream && !flow.isCompleted()) {
          stream.getStreamingQuery().stop();
        }
      } catch (Exception error) {
        LOG.warn("the flow {} has not stopped", flow.displayName(), error);
      }
    }
    return null;
  }
}
