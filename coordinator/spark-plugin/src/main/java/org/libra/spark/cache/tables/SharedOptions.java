package org.libra.spark.cache.tables;

import java.util.List;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.UnresolvedCatalogRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.PartitioningAwareFileIndex;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.compat.PrivateMembers;

/**
 * Keeps the options of one read of a table out of views and policies that read the same table.
 * Spark caches a resolved table by its name, both for the statement and for the session.
 */
public final class SharedOptions {
  private static final List<String> OF_LISTING =
      List.of(
          "basePath", "modifiedAfter", "modifiedBefore", "pathGlobFilter", "recursiveFileLookup");

  private SharedOptions() {}

  /** Call this before each analysis. In a view, it evicts the statement's reads with options. */
  public static void forgetInView() {
    AnalysisContext context = AnalysisContext.get();
    if (context.nestedViewDepth() > 0) {
      context.relationCache().filterInPlace((key, plan) -> !plan.exists(SharedOptions::hasOptions));
    }
  }

  private static boolean hasOptions(LogicalPlan node) {
    CaseInsensitiveStringMap options =
        node instanceof UnresolvedCatalogRelation it
            ? it.options()
            : node instanceof DataSourceV2Relation it
                ? it.options()
                : CaseInsensitiveStringMap.empty();
    return !options.keySet().stream()
        .allMatch(UnresolvedRelation.REQUIRED_WRITE_PRIVILEGES()::equals);
  }

  /** Returns whether a table's files were selected with an option that the table does not have. */
  public static boolean differsFromTable(LogicalRelation relation) {
    return relation
        .catalogTable()
        .exists(it -> listsWithOtherOptions(relation, it.storage().properties()));
  }

  /** Returns whether a read has got the list of files of a read with other options. */
  public static boolean hasFilesOfAnotherRead(LogicalPlan node) {
    return node instanceof LogicalRelation it
        && !it.isStreaming()
        && it.relation() instanceof HadoopFsRelation files
        && differsFromTable(it)
        && listsWithOtherOptions(it, files.options());
  }

  private static boolean listsWithOtherOptions(
      LogicalRelation relation, scala.collection.Map<String, String> expected) {
    if (!(relation.relation() instanceof HadoopFsRelation files
        && files.location() instanceof PartitioningAwareFileIndex index)) {
      return false;
    }
    var actual = PrivateMembers.optionsOf(index);
    return OF_LISTING.stream()
        .anyMatch(
            key ->
                actual
                    .get(key)
                    .exists(
                        value ->
                            !expected.exists(
                                it -> it._1().equalsIgnoreCase(key) && it._2().equals(value))));
  }
}
