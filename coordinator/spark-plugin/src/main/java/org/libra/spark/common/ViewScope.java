package org.libra.spark.common;

import com.google.common.collect.MapMaker;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.trees.Origin;

/** Tells a rule which views Spark is resolving. Spark's analysis context has only their number. */
public final class ViewScope {
  /**
   * A view whose text is being resolved.
   *
   * @param context an object that Spark creates for each view, and shares with its subqueries
   * @param name the parts with dots. Only the name of a persistent view begins with a catalog
   * @param description null unless the plug-in resolves the view itself
   */
  public record Level(Object context, String name, CatalogTable description) {}

  /** The views by depth, for each analysis. The key is the analysis' cache of relations. */
  private static final Map<Object, Map<Integer, Level>> LEVELS =
      new MapMaker().weakKeys().makeMap();

  private ViewScope() {}

  /**
   * Returns the enclosing views, from the innermost one. A rule must call this for each plan that
   * it gets.
   */
  public static List<Level> around(LogicalPlan plan) {
    if (AnalysisContext.get().nestedViewDepth() == 0) {
      return List.of();
    }
    // The first plan in a new context is the parsed text. Its leaves know where they come from.
    Origin origin = plan.collectLeaves().last().origin();
    enter(
        origin.objectType().contains("VIEW") ? origin.objectName().getOrElse(() -> "") : "", null);
    return current();
  }

  /** Returns the views that this thread is resolving, from the innermost one. */
  public static List<Level> current() {
    List<Level> views = new ArrayList<>();
    int depth = AnalysisContext.get().nestedViewDepth();
    for (; depth > 0 && levels().containsKey(depth); depth--) {
      views.add(levels().get(depth));
    }
    return views;
  }

  /** Names the view of the current context. Call it before the view's text is resolved. */
  public static void enter(CatalogTable view) {
    enter(view.qualifiedName(), view);
  }

  private static void enter(String name, CatalogTable description) {
    Object context = AnalysisContext.get().referredTempFunctionNames();
    levels()
        .merge(
            AnalysisContext.get().nestedViewDepth(),
            new Level(context, name, description),
            (known, next) -> known.context() == context ? known : next);
  }

  private static Map<Integer, Level> levels() {
    return LEVELS.computeIfAbsent(AnalysisContext.get().relationCache(), key -> new HashMap<>());
  }
}
