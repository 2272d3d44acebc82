package org.libra.spark.catalog.commands;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.lang.reflect.Modifier;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.function.Predicate;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import org.apache.spark.sql.catalyst.analysis.UnresolvedNode;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.OneRowRelation;
import org.apache.spark.sql.execution.command.ClearCacheCommand$;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.libra.spark.authorization.Privilege;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.compat.SparkClasses;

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
  void everySparkCommandIsClassified() throws IOException {
    assertEquals(
        List.of(),
        unknown(
            System.getProperty("java.class.path"), "spark-.*", getClass().getClassLoader(), 150));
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

  /** The variable comes from {@code tests/lake.sh}. Its jars are for Spark 4.1. */
  @Test
  @EnabledIfEnvironmentVariable(named = "LIBRA_TEST_LAKE", matches = ".+")
  void everyDeltaAndIcebergCommandIsClassified() throws IOException {
    String classPath = System.getenv("LIBRA_TEST_LAKE");
    List<URL> jars = new ArrayList<>();
    for (String path : classPath.split(File.pathSeparator)) {
      jars.add(new File(path).toURI().toURL());
    }
    try (URLClassLoader loader = new URLClassLoader(jars.toArray(URL[]::new))) {
      List<String> unknown = unknown(classPath, "(delta|iceberg)-spark.*", loader, 35);
      // Delta runs these inside of other commands. They are never the plan of a statement.
      unknown.removeIf(
          name ->
              name.matches("AlterTable.*DeltaCommand|RowTracking.*BackfillCommand|WriteIntoDelta"));
      assertEquals(List.of(), unknown);
    }
  }

  /** Returns the commands of some jars that have no row. */
  private static List<String> unknown(
      String classPath, String jars, ClassLoader loader, int moreKnownThan) throws IOException {
    List<String> commands = names(classPath, jars, loader, Command.class::isAssignableFrom);
    assertTrue(commands.size() > moreKnownThan, commands.size() + " commands");
    commands.removeIf(CommandTable.ROWS::containsKey);
    return commands;
  }

  /** A leaf that is in no list may read data that Libra cannot see, so users cannot query it. */
  @Test
  void everySparkLeafNodeIsClassified() throws IOException {
    List<String> leaves =
        names(
            System.getProperty("java.class.path"),
            "spark-.*",
            getClass().getClassLoader(),
            type ->
                LeafNode.class.isAssignableFrom(type)
                    && !Command.class.isAssignableFrom(type)
                    && !UnresolvedNode.class.isAssignableFrom(type));
    assertTrue(leaves.size() > 30, leaves.size() + " leaves");
    leaves.removeAll(SparkClasses.LEAVES_WITHOUT_STORED_DATA);
    leaves.removeAll(LEAVES_WITH_PRIVILEGES);
    leaves.removeAll(LEAVES_OF_OTHER_PHASES);
    assertEquals(List.of(), leaves);
  }

  /** Returns the simple names of the concrete classes in some jars that pass a test. */
  private static List<String> names(
      String classPath, String jars, ClassLoader loader, Predicate<Class<?>> isWanted)
      throws IOException {
    List<String> names = new ArrayList<>();
    for (String path : classPath.split(File.pathSeparator)) {
      if (!new File(path).getName().matches(jars + "\\.jar")) {
        continue;
      }
      try (JarFile jar = new JarFile(path)) {
        for (JarEntry entry : jar.stream().toList()) {
          Class<?> type = classIn(entry.getName(), loader);
          if (type != null && !Modifier.isAbstract(type.getModifiers()) && isWanted.test(type)) {
            names.add(type.getSimpleName().replace("$", ""));
          }
        }
      }
    }
    return names;
  }

  /** The class in this file of a jar; null if it has none that a plan could use. */
  private static Class<?> classIn(String file, ClassLoader loader) {
    if (!file.matches("(org/apache/spark/sql|org/apache/iceberg/spark|io/delta)/.*\\.class")) {
      return null;
    }
    try {
      String name = file.substring(0, file.length() - ".class".length()).replace('/', '.');
      return Class.forName(name, false, loader);
    } catch (ClassNotFoundException | LinkageError notForUse) {
      return null;
    }
  }
}
