package org.libra.spark.tables;

import java.util.List;
import java.util.Set;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistryBase;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SessionState;
import org.libra.spark.common.Driver;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lets a session see that somebody has replaced or dropped a function of the catalog.
 *
 * <p>Each session keeps the stored functions that it has called. Functions have no version, so the
 * session forgets them before each operation, and reads those that it needs again.
 */
public final class ForgetStoredFunctions extends Rule<LogicalPlan> {
  /**
   * Spark gives SQL functions the source {@code sql_udf}, and functions of a class the source
   * {@code hive}.
   */
  private static final Set<String> SOURCES = Set.of("sql_udf", "hive");

  private final SparkSession session;
  private volatile String lastOperation = "";

  public ForgetStoredFunctions(SparkSession session) {
    this.session = session;
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    String operation = Driver.requestId();
    if (operation.isEmpty() || !operation.equals(lastOperation)) {
      SessionState state = session.sessionState();
      // Spark holds this lock from loading a function until it has looked it up.
      synchronized (state.catalog()) {
        List.of(state.functionRegistry(), state.tableFunctionRegistry())
            .forEach(ForgetStoredFunctions::forget);
      }
      lastOperation = operation;
    }
    return plan;
  }

  private static void forget(FunctionRegistryBase<?> functions) {
    for (FunctionIdentifier name : CollectionConverters.asJava(functions.listFunction())) {
      // Built-in and temporary functions have no schema in Spark 4.1. Later they are in the catalog
      // `system`.
      boolean isInSchema = name.database().isDefined() && !name.catalog().contains("system");
      if (isInSchema
          && functions.lookupFunction(name).exists(info -> SOURCES.contains(info.getSource()))) {
        functions.dropFunction(name);
      }
    }
  }
}
