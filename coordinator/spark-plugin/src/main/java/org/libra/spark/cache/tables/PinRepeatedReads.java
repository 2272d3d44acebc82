package org.libra.spark.cache.tables;

import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.command.DDLUtils;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;

/**
 * Gives a statement that reads one file list several times a copy of that list. All statements of a
 * session share the original, and one of them can refresh it between two scans of another.
 */
public final class PinRepeatedReads implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Spark's lists are equal if they have the same roots, even with other options.
    Map<InMemoryFileIndex, List<LogicalRelation>> reads =
        Plans.allNodes(plan).stream()
            .filter(it -> it instanceof LogicalRelation && !it.isStreaming())
            .filter(it -> RefreshFileLists.listOf(it) instanceof InMemoryFileIndex)
            .map(LogicalRelation.class::cast)
            .collect(
                Collectors.groupingBy(
                    it -> (InMemoryFileIndex) RefreshFileLists.listOf(it),
                    IdentityHashMap::new,
                    Collectors.toList()));
    Map<LogicalPlan, LogicalPlan> replacements = new IdentityHashMap<>();
    reads.forEach(
        (shared, references) -> {
          // The partitions of a Hive table come from the catalog, and its list is never refreshed.
          HadoopFsRelation files = (HadoopFsRelation) references.get(0).relation();
          boolean isOfCatalog =
              references.get(0).catalogTable().exists(DDLUtils::isHiveTable)
                  && files.partitionSchema().nonEmpty();
          if (references.size() > 1 && !isOfCatalog) {
            var copy = ListingHook.copyOf(shared, files);
            references.forEach(it -> replacements.put(it, RefreshFileLists.withList(it, copy)));
          }
        });
    return Plans.replaceLeaves(plan, replacements);
  }
}
