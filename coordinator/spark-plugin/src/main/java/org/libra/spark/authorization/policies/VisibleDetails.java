package org.libra.spark.authorization.policies;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.protocol.Json;

/**
 * Selects what a restricted user sees in the description of a table. Statistics, locations and
 * properties can tell about hidden rows. They are left out, like each detail that is not known
 * here.
 */
public final class VisibleDetails {
  private static final Set<String> KEYS =
      Set.of(
          "bucket_columns",
          "catalog",
          "catalog_name",
          "clustering_columns",
          "col_name",
          "collation",
          "columns",
          "comment",
          "created_by",
          "created_time",
          "data_type",
          "database",
          "inputformat",
          "last_access",
          "name",
          "namespace",
          "num_buckets",
          "outputformat",
          "owner",
          "partition_columns",
          "partition_provider",
          "provider",
          "schema",
          "schema_name",
          "serde_library",
          "sort_columns",
          "table",
          "table_name",
          "type");

  private static final String HEADING = "# Detailed Table Information";

  private VisibleDetails() {}

  /** Returns whether a plan is a form of DESCRIBE EXTENDED. */
  public static boolean isDescription(LogicalPlan plan) {
    return plan.nodeName().startsWith("Describe") && NodeField.IS_EXTENDED.isSetIn(plan);
  }

  /** Returns the visible part of the result of DESCRIBE EXTENDED, for a table or a column. */
  public static List<Row> ofDescription(List<Row> rows) {
    List<Row> visible = new ArrayList<>();
    boolean isInDetails = false;
    for (Row row : rows) {
      String key = row.getString(0);
      if (row.size() == 1) {
        visible.add(RowFactory.create(ofJson(key)));
      } else if (isVisible(key) || (row.size() == 3 && !isInDetails)) {
        visible.add(row);
      }
      isInDetails |= key.equals(HEADING);
    }
    return visible;
  }

  /** Returns the visible part of a row of SHOW TABLE EXTENDED. */
  public static Row ofListed(Row table) {
    String details =
        table
            .getString(3)
            .lines()
            .filter(it -> it.startsWith(" |") || isVisible(it.split(": ", 2)[0]))
            .collect(Collectors.joining("\n", "", "\n"));
    return RowFactory.create(table.get(0), table.get(1), table.get(2), details);
  }

  private static String ofJson(String description) {
    return Errors.orThrow(() -> Json.read(description, ObjectNode.class)).retain(KEYS).toString();
  }

  private static boolean isVisible(String key) {
    return KEYS.contains(key.toLowerCase(Locale.ROOT).replace(' ', '_'));
  }
}
