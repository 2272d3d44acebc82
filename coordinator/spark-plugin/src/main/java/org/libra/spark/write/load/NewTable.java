package org.libra.spark.write.load;

import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.TableAlreadyExistsException;
import org.apache.spark.sql.catalyst.analysis.UnresolvedIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.CreateTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedTableSpec;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTableAsSelectPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.errors.QueryCompilationErrors;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import scala.jdk.javaapi.CollectionConverters;

/** Prepares a statement that creates a table from a file. */
final class NewTable {
  private static final String COLUMN_MAPPING = "delta.columnMapping.mode";

  /** Delta Lake allows these characters in a column's name only with column mapping. */
  private static final String MAPPED_CHARACTERS = " ,;{}()\n\t=";

  private NewTable() {}

  /**
   * Throws the error that Spark has for the table's name only when the statement runs. So the file
   * is not read in vain, and EXPLAIN, which is the dry run of a load, finds the error too.
   */
  static void requireFreeName(LogicalPlan plan, SparkSession session) {
    if (!(plan instanceof CreateTableAsSelect create
        && create.name() instanceof UnresolvedIdentifier written)) {
      return;
    }
    List<String> name =
        new ObjectNames(session).fullName(CollectionConverters.asJava(written.nameParts()));
    if (name.size() < 3 || !(Catalogs.get(name.get(0), session) instanceof TableCatalog catalog)) {
      return;
    }
    var table = Catalogs.identifier(name);
    // Other catalogs have other rules, and some create a schema with its first table.
    if (name.get(0).equals(Catalogs.SESSION_CATALOG) && !table.name().contains("/")) {
      if (!table.name().matches("\\w+")) {
        throw Errors.throwUnchecked(
            QueryCompilationErrors.invalidNameForTableOrDatabaseError(table.name()));
      } else if (catalog instanceof SupportsNamespaces schemas
          && !schemas.namespaceExists(table.namespace())) {
        throw Errors.throwUnchecked(new NoSuchNamespaceException(table.namespace()));
      }
    }
    if (!create.ignoreIfExists() && catalog.tableExists(table)) {
      throw Errors.throwUnchecked(new TableAlreadyExistsException(table));
    }
  }

  /** Turns on Delta Lake's column mapping, if the names of a file need it. */
  static LogicalPlan allowingNames(LogicalPlan plan, List<StructType> files) {
    if (!(plan instanceof V2CreateTableAsSelectPlan
        && NodeField.TABLE_SPEC.of(plan) instanceof UnresolvedTableSpec spec
        && spec.serde().isEmpty()
        && spec.provider()
            .<String>getOrElse(SQLConf.get()::defaultDataSourceName)
            .equalsIgnoreCase("delta")
        && files.stream().anyMatch(file -> file.existsRecursively(NewTable::needsMapping)))) {
      return plan;
    }
    Map<String, String> properties = new HashMap<>(CollectionConverters.asJava(spec.properties()));
    if (properties.keySet().stream().anyMatch(COLUMN_MAPPING::equalsIgnoreCase)) {
      return plan;
    }
    properties.put(COLUMN_MAPPING, "name");
    Load.addNote(
        "the table gets Delta Lake's column mapping, because the names of its columns need it");
    return CaseClass.copy(
        plan, "tableSpec", CaseClass.copy(spec, "properties", Plans.map(properties)));
  }

  private static boolean needsMapping(DataType type) {
    return type instanceof StructType struct
        && Arrays.stream(struct.fieldNames())
            .anyMatch(it -> StringUtils.containsAny(it, MAPPED_CHARACTERS));
  }
}
