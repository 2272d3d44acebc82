package org.libra.spark.cache.tables;

import java.util.List;
import java.util.Set;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistryBase;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SessionState;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.PlanRule;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Evicts catalog functions from the session's function registry, so that the session sees when
 * others replace or drop them.
 *
 * <p>Functions have no version to compare, so they are evicted before each operation. Spark reloads
 * those that it needs.
 */
public final class InvalidateCatalogFunctions implements PlanRule {
  /**
   * The {@code source} values of catalog functions: {@code sql_udf} for a function written in SQL,
   * and {@code hive} for one implemented by a class.
   */
  private static final Set<String> SOURCES = Set.of("sql_udf", "hive");

  private final SparkSession session;
  private volatile String lastOperation = "";

  public InvalidateCatalogFunctions(SparkSession session) {
    this.session = session;
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    String operation = DriverContext.clientOperationId();
    if (operation.isEmpty() || !operation.equals(lastOperation)) {
      SessionState state = session.sessionState();
      // Spark loads a function and then looks it up, both under the catalog's lock. Take that lock,
      // so that the function is not evicted between the two steps.
      synchronized (state.catalog()) {
        List.of(state.functionRegistry(), state.tableFunctionRegistry())
            .forEach(InvalidateCatalogFunctions::forget);
      }
      lastOperation = operation;
    }
    return plan;
  }

  private static void forget(FunctionRegistryBase<?> functions) {
    for (FunctionIdentifier name : CollectionConverters.asJava(functions.listFunction())) {
      // Evict only functions that belong to a user's schema. Built-in and temporary functions have
      // no schema in Spark 4.1, and are in the catalog `system` in later versions.
      boolean isInSchema = name.database().isDefined() && !name.catalog().contains("system");
      if (isInSchema
          && functions.lookupFunction(name).exists(info -> SOURCES.contains(info.getSource()))) {
        functions.dropFunction(name);
      }
    }
  }
}
