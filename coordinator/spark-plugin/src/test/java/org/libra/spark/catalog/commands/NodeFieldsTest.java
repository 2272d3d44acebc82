package org.libra.spark.catalog.commands;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.libra.spark.common.NodeField;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.SparkJars;
import org.libra.spark.compat.SparkVersion;

/**
 * Compares the fields of plan nodes with a record. The checks find a command's tables and paths by
 * the names and types of its fields, so they would overlook a new or renamed field.
 */
class NodeFieldsTest {
  private static final Path RECORDS =
      Path.of(System.getProperty("libra.examples", "../../proto/plugin"))
          .resolve("../../coordinator/spark-plugin/src/test/resources/fields");
  private static final Path OF_SPARK = RECORDS.resolve("spark.txt");
  private static final Path OF_LAKE = RECORDS.resolve("lake.txt");

  @Test
  void sparksNodesHaveTheRecordedFields() throws IOException {
    // A vendor's release has a suffix, as in 4.1.0-amzn-0.
    String release = SparkVersion.runtimeVersion().replaceFirst("^(\\d+\\.\\d+\\.\\d+).*", "$1");
    compare(OF_SPARK, release, SparkJars.SPARK);
  }

  @Test
  @EnabledIfEnvironmentVariable(named = SparkJars.LAKE_VARIABLE, matches = ".+")
  void theNodesOfDeltaAndIcebergHaveTheRecordedFields() throws IOException {
    compare(OF_LAKE, "4.1", SparkJars.lake());
  }

  /** After a renewal, this finds the names that the plug-in still has from earlier releases. */
  @Test
  void eachFieldAndCommandThatThePlugInNamesIsInTheRecords() throws IOException {
    Set<String> names = new TreeSet<>(CommandTable.ROWS.keySet());
    Stream.of(NodeField.values())
        .filter(field -> field != NodeField.OTHER)
        .forEach(field -> names.add(field.nameInSpark));
    for (Path file : List.of(OF_SPARK, OF_LAKE)) {
      FieldRecord record = new FieldRecord(Files.readString(file));
      record.fieldNames().forEach(names::remove);
      record.classNames().forEach(name -> names.remove(name.replaceFirst("/.*", "")));
    }
    assertEquals(Set.of(), names);
  }

  @Test
  void aNewRemovedRenamedOrRetypedFieldDiffersFromTheRecordOfItsRelease() {
    String text =
        """
        releases 4.1.0 4.1.4 4.2.0
        Drop@4.1.4+ name:String
        Insert table:Plan spec:Map@4.1.0,4.1.4 evolves:boolean@4.2.0+
        """;
    FieldRecord record = new FieldRecord(text);
    assertEquals(text, record.toString());
    var first = Map.of("Insert", List.of("table:Plan", "spec:Map"));
    assertEquals(List.of(), record.differences("4.1.0", first));
    assertEquals(List.of(), record.differences("4.1.2", first));
    assertEquals(
        List.of(
            "Drop is gone",
            "Insert has the new field spec:Map",
            "Insert has lost the field evolves:boolean"),
        record.differences("4.2.0", first));
    assertEquals(
        List.of(
            "Drop is new, with []",
            "Insert has the new field target:Plan",
            "Insert has the new field spec:Seq",
            "Insert has lost the field table:Plan",
            "Insert has lost the field spec:Map"),
        record.differences(
            "4.1.0", Map.of("Drop", List.of(), "Insert", List.of("target:Plan", "spec:Seq"))));
  }

  @Test
  void aCopyWithAnUnknownFieldFails() {
    TableIdentifier name = new TableIdentifier("a");
    assertEquals("b", CaseClass.copy(name, "table", "b").table());
    assertThrows(IllegalStateException.class, () -> CaseClass.copy(name, "renamed", "b"));
  }

  private static void compare(Path file, String release, SparkJars jars) throws IOException {
    FieldRecord record = new FieldRecord(Files.readString(file));
    Map<String, List<String>> actual = fieldsIn(jars);
    assertTrue(actual.size() > 35, actual.size() + " classes");
    if (System.getenv("LIBRA_TEST_RENEW") != null) {
      record.put(release, actual);
      Files.writeString(file, record.toString());
    }
    assertEquals(
        "",
        String.join("\n", record.differences(release, actual)),
        "Check whether these changes affect what a node reads or writes, and whether NodeField"
            + " names a lost field. Then renew "
            + file.getFileName()
            + " with LIBRA_TEST_RENEW=1");
  }

  private static Map<String, List<String>> fieldsIn(SparkJars jars) {
    Map<String, List<String>> classes = new TreeMap<>();
    List<SparkJars.Node> nodes = jars.subclassesOf(LogicalPlan.class);
    List<String> names = nodes.stream().map(SparkJars.Node::name).toList();
    for (SparkJars.Node node : nodes) {
      boolean isAmbiguous = Collections.frequency(names, node.name()) > 1;
      String lastPackage = Path.of(node.className()).getParent().getFileName().toString();
      classes.put(
          isAmbiguous ? node.name() + "/" + lastPackage : node.name(),
          node.fields().stream().map(SparkJars.Field::toString).toList());
    }
    return classes;
  }
}
