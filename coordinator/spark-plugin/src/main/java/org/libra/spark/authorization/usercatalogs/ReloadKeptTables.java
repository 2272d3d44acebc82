package org.libra.spark.authorization.usercatalogs;

import com.google.common.collect.MapMaker;
import java.lang.ref.WeakReference;
import java.util.Arrays;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Objects;
import org.apache.spark.sql.catalyst.analysis.AsOfTimestamp;
import org.apache.spark.sql.catalyst.analysis.AsOfVersion;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.write.RowLevelOperationTable;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.request.RequestContext;

/**
 * Asks the catalog again for each table and view that an earlier request has loaded. So a revoked
 * permission counts, and the plan gets the present storage keys.
 *
 * <p>Spark keeps plans for DataFrames, temporary views and cached tables. Its own refresh skips
 * views, change logs, time travel and cached tables, and keeps the old keys of an unchanged table.
 */
public record ReloadKeptTables(SparkSession session) implements PlanRule {
  /** The request that has loaded each table or view. Weak keys are compared by identity. */
  private static final Map<Object, WeakReference<RequestContext>> LOADED_BY =
      new MapMaker().weakKeys().makeMap();

  /** Call this after each analysis. */
  public static void recordLoads(LogicalPlan plan, SparkSession session) {
    LoadedObject.allIn(plan, session).forEach(it -> recordLoad(it.answer()));
  }

  /** Spark 4.1 runs the subquery of a TIMESTAMP AS OF without the rules before an execution. */
  public static void checkTimeTravelSubquery(LogicalPlan plan, SparkSession session) {
    if (LoadedObject.allIn(plan, session).stream().anyMatch(ReloadKeptTables::isKept)
        && CallStack.isInTimeTravelSubquery()) {
      new ReloadKeptTables(session).replacementsIn(plan);
    }
  }

  private static void recordLoad(Object answer) {
    LOADED_BY.computeIfAbsent(answer, it -> new WeakReference<>(RequestContext.ofThread()));
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (plan instanceof V2WriteCommand write) {
      LoadedObject.of(write.table(), session).ifPresent(this::use);
    }
    return Plans.replaceLeaves(plan, replacementsIn(plan));
  }

  private Map<LogicalPlan, LogicalPlan> replacementsIn(LogicalPlan plan) {
    Map<LogicalPlan, LogicalPlan> replacements = new IdentityHashMap<>();
    Map<Object, Table> reloaded = new IdentityHashMap<>();
    for (LoadedObject object : LoadedObject.allIn(plan, session)) {
      // Do not reload for Spark's cache manager: removing an entry must always work, and a
      // statement that reads an entry has its own check.
      if (isKept(object) && CallStack.isInCacheManager()) {
        continue;
      }
      use(object);
      if (!isKept(object)) {
        continue;
      }
      if (object.answer() instanceof Table kept) {
        Table present = reloaded.computeIfAbsent(kept, it -> reload(object, kept));
        if (present != kept && object.node() instanceof DataSourceV2Relation relation) {
          replacements.put(relation, CaseClass.copy(relation, "table", present));
        }
      } else if (TableFormats.icebergView(object.catalog(), object.name()).isEmpty()) {
        throw Errors.throwUnchecked(new NoSuchTableException(object.name()));
      }
    }
    return replacements;
  }

  private void use(LoadedObject object) {
    new CatalogGate(session).admit(object.catalog().name(), object.catalog());
    RefusalReportingCall.recordFilesOf(object.catalog().name());
  }

  private static boolean isKept(LoadedObject object) {
    WeakReference<RequestContext> loader = LOADED_BY.get(object.answer());
    return loader == null || loader.get() != RequestContext.ofThread();
  }

  /** Returns the new table if it has the same rows, and otherwise the kept one. */
  private static Table reload(LoadedObject object, Table kept) {
    Table present = Errors.orThrow(() -> load(object));
    String id = (kept instanceof RowLevelOperationTable it ? it.table() : kept).id();
    boolean isEqual =
        present.getClass() == kept.getClass()
            && Objects.equals(present.version(), kept.version())
            && Arrays.equals(present.columns(), kept.columns());
    // Refuse a replaced table: permission on the new table says nothing about the old one.
    if (id == null ? !isEqual : !id.equals(present.id())) {
      throw Errors.raise(
          "INCOMPATIBLE_TABLE_CHANGE_AFTER_ANALYSIS.TABLE_ID_MISMATCH",
          "51024",
          object + " was replaced or altered. Create the DataFrame or temporary view again.");
    }
    recordLoad(present);
    return isEqual ? present : kept;
  }

  private static Table load(LoadedObject object) throws NoSuchTableException {
    TableCatalog catalog = (TableCatalog) object.catalog();
    Object time =
        object.node() instanceof DataSourceV2Relation it
            ? it.timeTravelSpec().getOrElse(() -> null)
            : null;
    if (time instanceof AsOfVersion it) {
      return catalog.loadTable(object.name(), it.version());
    }
    return time instanceof AsOfTimestamp it
        ? catalog.loadTable(object.name(), it.timestamp())
        : catalog.loadTable(object.name());
  }
}
