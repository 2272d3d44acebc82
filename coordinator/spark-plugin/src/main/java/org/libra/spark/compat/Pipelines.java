package org.libra.spark.compat;

import java.util.Map;
import java.util.Set;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.pipelines.DataflowGraphRegistry;
import org.apache.spark.sql.pipelines.graph.DataflowGraph;
import org.apache.spark.sql.pipelines.graph.Flow;
import org.apache.spark.sql.pipelines.graph.GraphRegistrationContext;

/** The parts of declarative pipelines that are private, or differ between versions of Spark. */
public final class Pipelines {
  /** The classes of flows that only write the result of a query. The first is from Spark 4.1. */
  private static final Set<String> QUERY_FLOWS = Set.of("UnresolvedFlow", "UntypedFlow");

  private Pipelines() {}

  /** Returns the graphs of a session by id. Changes of the map change the registry. */
  public static Map<String, GraphRegistrationContext> graphs(DataflowGraphRegistry registry) {
    return Reflection.read(registry, "dataflowGraphs");
  }

  /** Analyzes the flows of a graph. Since Spark 4.3, that takes an argument. */
  public static DataflowGraph resolve(DataflowGraph graph, SparkSession session) {
    Object[] arguments =
        MethodUtils.getAccessibleMethod(DataflowGraph.class, "resolve") != null
            ? new Object[0]
            : new Object[] {session.sessionState().conf().caseSensitiveAnalysis()};
    return (DataflowGraph) Reflection.call(graph, "resolve", arguments);
  }

  public static boolean isQueryFlow(Flow flow) {
    return QUERY_FLOWS.contains(flow.getClass().getSimpleName());
  }

  /** Returns the table in which an AUTO CDC flow keeps its state; null for other flows. */
  public static TableIdentifier stateTable(Flow flow) {
    if (!flow.getClass().getSimpleName().equals("AutoCdcFlow")) {
      return null;
    }
    try {
      return (TableIdentifier)
          Class.forName(Flow.class.getPackageName() + ".AutoCdcAuxiliaryTable")
              .getMethod("identifier", TableIdentifier.class)
              .invoke(null, flow.destinationIdentifier());
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("this version of Spark has another AUTO CDC", error);
    }
  }
}
