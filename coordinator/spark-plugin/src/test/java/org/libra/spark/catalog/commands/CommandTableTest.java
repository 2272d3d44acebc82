package org.libra.spark.catalog.commands;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import org.apache.spark.sql.catalyst.analysis.UnresolvedNode;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.OneRowRelation;
import org.apache.spark.sql.execution.command.ClearCacheCommand$;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.SparkJars;

class CommandTableTest {
  /** The leaves for which {@code RequiredPrivileges} finds a table, a path or a data source. */
  private static final Set<String> LEAVES_WITH_PRIVILEGES =
      Set.of(
          "DataSourceV2Relation",
          "DataSourceV2ScanRelation",
          "HiveTableRelation",
          "LogicalRelation",
          "ResolvedPersistentView",
          "ResolvedTable",
          "StreamingDataSourceV2Relation",
          "StreamingDataSourceV2ScanRelation",
          "StreamingExecutionRelation",
          "StreamingRelation",
          "StreamingRelationV2");

  /** The leaves that Spark replaces before the checks, or adds after them. They stay refused. */
  private static final Set<String> LEAVES_OF_OTHER_PHASES =
      Set.of(
          "InMemoryRelation",
          "LogicalQueryStage",
          "NonGroupingAggregateReference",
          "SQLTableFunction",
          "ScanBuilderHolder",
          "V2ChangelogReference",
          "V2TableReference");

  /**
   * A release of Spark with a new command must not pass unseen. Until it is in the table, only
   * administrators run it.
   */
  @Test
  void everySparkCommandIsClassified() {
    assertEquals(List.of(), unknown(SparkJars.SPARK, 150));
  }

  @Test
  void anUnlistedCommandIsAssumedToMakeArbitraryChanges() {
    CommandEffects effects = CommandTable.of(new OneRowRelation());
    assertFalse(effects.isListed());
    assertEquals(Changes.ANY, effects.changes());
  }

  @Test
  void aCommandIsFoundByNameEvenIfItIsAScalaObject() {
    assertEquals(
        CommandTable.ROWS.get("ClearCacheCommand"), CommandTable.of(ClearCacheCommand$.MODULE$));
  }

  @Test
  void aCommandIsNotClassifiedAsReadOnlyIfItNeedsAWritePrivilege() {
    Set<Privilege> writing = EnumSet.complementOf(EnumSet.of(Privilege.SELECT, Privilege.CODE));
    CommandTable.ROWS.forEach(
        (name, row) ->
            assertFalse(writing.contains(row.privilege()) && row.changes() == Changes.NONE, name));
  }

  @Test
  @EnabledIfEnvironmentVariable(named = SparkJars.LAKE_VARIABLE, matches = ".+")
  void everyDeltaAndIcebergCommandIsClassified() {
    List<String> unknown = unknown(SparkJars.lake(), 35);
    // Delta runs these inside of other commands. They are never the plan of a statement.
    unknown.removeIf(
        name ->
            name.matches("AlterTable.*DeltaCommand|RowTracking.*BackfillCommand|WriteIntoDelta"));
    assertEquals(List.of(), unknown);
  }

  /** Returns the commands of some jars that have no row. */
  private static List<String> unknown(SparkJars jars, int moreKnownThan) {
    List<String> commands = new ArrayList<>();
    jars.subclassesOf(Command.class).forEach(command -> commands.add(command.name()));
    assertTrue(commands.size() > moreKnownThan, commands.size() + " commands");
    commands.removeIf(CommandTable.ROWS::containsKey);
    return commands;
  }

  /** A leaf that is in no list may read data that Libra cannot see, so users cannot query it. */
  @Test
  void everySparkLeafNodeIsClassified() {
    SparkJars jars = SparkJars.SPARK;
    List<String> leaves = new ArrayList<>();
    jars.subclassesOf(LeafNode.class).stream()
        .filter(leaf -> !jars.isA(leaf, Command.class) && !jars.isA(leaf, UnresolvedNode.class))
        .forEach(leaf -> leaves.add(leaf.name()));
    assertTrue(leaves.size() > 30, leaves.size() + " leaves");
    leaves.removeAll(SparkClasses.LEAVES_WITHOUT_STORED_DATA);
    leaves.removeAll(LEAVES_WITH_PRIVILEGES);
    leaves.removeAll(LEAVES_OF_OTHER_PHASES);
    assertEquals(List.of(), leaves);
  }
}
