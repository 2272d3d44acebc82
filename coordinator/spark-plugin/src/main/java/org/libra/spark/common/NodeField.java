package org.libra.spark.common;

import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import scala.Product;

/**
 * The fields that the plug-in finds by name, in any plan node that has one. The nodes have no
 * common interface, and some exist only in one version of Spark, or in Delta Lake or Iceberg.
 *
 * <p>A renamed field would look like a missing one. So {@code NodeFieldsTest} records which nodes
 * have each of these fields, and fails if that changes.
 */
public enum NodeField {
  ALLOW_EXISTING("allowExisting"),
  BY_NAME("byName"),
  CATALOG("catalog"),
  CATALOG_AND_IDENT("catalogAndIdent"),
  CATALOG_TABLE("catalogTable"),
  CHILD("child"),
  DATABASE_NAME("databaseName"),
  IDENT("ident"),
  IDENTIFIER("identifier"),
  IF_NOT_EXISTS("ifNotExists"),
  IF_PARTITION_NOT_EXISTS("ifPartitionNotExists"),
  IGNORE_IF_EXISTS("ignoreIfExists"),
  IS_EXTENDED("isExtended"),
  IS_LOCAL("isLocal"),
  IS_TEMP("isTemp"),
  LOCATION("location"),
  LOGICAL_RELATION("logicalRelation"),
  MODE("mode"),
  MULTIPART_IDENTIFIER("multipartIdentifier"),
  NAME("name"),
  NAMESPACE("namespace"),
  NEW_NAME("newName"),
  OR_CREATE("orCreate"),
  ORIGINAL_TABLE("originalTable"),
  OVERWRITE("overwrite"),
  PARTITION_SPEC("partitionSpec"),
  PARTITION_SPECS_AND_LOCS("partitionSpecsAndLocs"),
  PATH("path"),
  PROPERTIES("properties"),
  PROPS("props"),
  PROVIDER("provider"),
  QUERY("query"),
  QUERY_TEXT("queryText"),
  RELATION("relation"),
  REPLACE("replace"),
  SERDE_PROPERTIES("serdeProperties"),
  SOURCE("source"),
  SOURCE_TABLE("sourceTable"),
  TABLE("table"),
  TABLE_DESC("tableDesc"),
  TABLE_SPEC("tableSpec"),
  TARGET("target"),
  TARGET_LOCATION("targetLocation"),
  TARGET_TABLE("targetTable"),
  VIEW_TYPE("viewType"),
  WITH_SCHEMA_EVOLUTION("withSchemaEvolution"),
  WRITE("write"),
  WRITE_OPTIONS("writeOptions"),

  /** Stands for each field that is not listed here. */
  OTHER("");

  private static final Map<String, NodeField> ALL =
      Arrays.stream(values()).collect(Collectors.toUnmodifiableMap(it -> it.nameInSpark, it -> it));

  public final String nameInSpark;

  NodeField(String nameInSpark) {
    this.nameInSpark = nameInSpark;
  }

  /** Returns the field of this name, or {@link #OTHER}. */
  public static NodeField named(String name) {
    return ALL.getOrDefault(name, OTHER);
  }

  /** Returns the field that a node has at this position, or {@link #OTHER}. */
  public static NodeField at(Product node, int position) {
    return named(node.productElementName(position));
  }

  /** Returns the value of this field, or null if the node has no such field. */
  public Object of(Product node) {
    for (int i = 0; i < node.productArity(); i++) {
      if (node.productElementName(i).equals(nameInSpark)) {
        return node.productElement(i);
      }
    }
    return null;
  }

  /** Returns whether the node has this field, with the value true. */
  public boolean isSetIn(Product node) {
    return Boolean.TRUE.equals(of(node));
  }
}
