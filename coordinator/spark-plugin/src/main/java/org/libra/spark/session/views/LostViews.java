package org.libra.spark.session.views;

import java.util.Map;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.LocalTempView$;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.protocol.SessionObjectFormats;

/**
 * Keeps the name of a lost temporary view from meaning a table. A placeholder has the name until
 * the user creates the view again, or drops it. Each query that reads it fails.
 */
public record LostViews(SparkSession session) implements PlanRule {
  /** The kind of a placeholder in a session's log. */
  public static final String KIND = "lost view";

  private static final String PROPERTY = "libra.isLostView";

  /** Returns the definition of a placeholder. It has no rows even without this rule. */
  public static SessionObjectFormats.View placeholder() {
    return new SessionObjectFormats.View(
        "SELECT CAST(raise_error('this temporary view was lost') AS STRING) AS lost",
        new StructType().add("lost", DataTypes.StringType).json(),
        "",
        null,
        "This temporary view was lost. Create it again, or drop it.",
        Map.of(PROPERTY, "true"));
  }

  public static boolean isPlaceholder(CatalogTable view) {
    return view.properties().contains(PROPERTY);
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (node instanceof View view && view.isTempView() && isPlaceholder(view.desc())) {
        throw Errors.raise(
            "TABLE_OR_VIEW_NOT_FOUND",
            "42P01",
            ("The temporary view %s was lost with an earlier Spark session. Create it again. To use"
                    + " a table of this name, run DROP VIEW %<s first.")
                .formatted(view.desc().identifier().quotedString()));
      }
    }
    // For its user the view does not exist, so it can be created without OR REPLACE.
    if (plan instanceof CreateViewCommand view
        && view.viewType() == LocalTempView$.MODULE$
        && !view.replace()
        && isLost(view.name())) {
      return CaseClass.copy(view, "replace", true);
    }
    if (plan instanceof CreateTempViewUsing view
        && !view.global()
        && !view.replace()
        && isLost(view.tableIdent())) {
      return CaseClass.copy(view, "replace", true);
    }
    return plan;
  }

  private boolean isLost(TableIdentifier name) {
    var view = session.sessionState().catalog().getRawTempView(name.table());
    return view.isDefined() && isPlaceholder(view.get().tableMeta());
  }
}
