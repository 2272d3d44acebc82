package org.libra.spark.metadata;

import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.types.CharType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DateType;
import org.apache.spark.sql.types.DecimalType;
import org.apache.spark.sql.types.IntegralType;
import org.apache.spark.sql.types.NumericType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.TimestampNTZType;
import org.apache.spark.sql.types.TimestampType;
import org.apache.spark.sql.types.VarcharType;
import org.libra.spark.authorization.owners.RecordSchemaOwner;
import org.libra.spark.authorization.privileges.FilterTableLists;
import org.libra.spark.authorization.statements.ShowGrants;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.system.RowSource;
import org.libra.spark.grants.Grants;
import org.libra.spark.metadata.CatalogSearch.Relation;
import org.libra.spark.metadata.CatalogSearch.Schema;

/**
 * A table of {@code information_schema} in one catalog (ISO/IEC 9075-11). It has what SHOW and
 * DESCRIBE would show the statement's user, and loads only what the query's columns need.
 */
record InformationSchema(String catalog, String table) implements RowSource {
  /** Returns the value of a column; null for a column that is always NULL. */
  private interface Row extends Function<String, Object> {}

  @Override
  public Iterator<List<Object>> rows(Selection selection) {
    List<String> columns = selection.columns();
    String schemaColumn = table.equals("schemata") ? "schema_name" : "table_schema";
    CatalogSearch search =
        CatalogSearch.inCatalog(
            session(),
            catalog,
            new NamePatterns(schemaColumn).of(selection.conditions()),
            new NamePatterns("table_name").of(selection.conditions()),
            table.equals("views") ? List.of("VIEW") : List.of());
    Stream<Row> rows =
        switch (table) {
          case "schemata" -> search.storedSchemas().stream().map(this::rowOfSchema);
          case "tables", "views" -> relations(search, columns).map(it -> rowOfTable(it, search));
          case "columns" ->
              search.storedRelationsWithComments().stream().flatMap(it -> columnsOf(it, search));
          case "table_privileges" -> search.storedNames().stream().flatMap(this::privilegesOn);
          default -> throw new IllegalArgumentException("no such table: " + table);
        };
    return rows.map(row -> Arrays.asList(columns.stream().map(row).toArray())).iterator();
  }

  /** The session of the statement that fetches the rows. A global view can come from another. */
  private static SparkSession session() {
    return SparkSession.active();
  }

  private static Stream<Relation> relations(CatalogSearch search, List<String> columns) {
    if (columns.contains("comment")) {
      return search.storedRelationsWithComments().stream();
    }
    return (columns.contains("view_definition") ? search.storedRelations() : search.storedNames())
        .stream();
  }

  private Row rowOfSchema(Schema schema) {
    return column ->
        switch (column) {
          case "catalog_name" -> catalog;
          case "schema_name" -> schema.name();
          case "schema_owner" ->
              schema.isSystem()
                  ? null
                  : nullIfEmpty(
                      RecordSchemaOwner.ownerOf(
                          Securable.schema(plugin(), schema.parts()), session()));
          default -> null;
        };
  }

  private Row rowOfTable(Relation relation, CatalogSearch search) {
    return column ->
        switch (column) {
          case "table_type" -> relation.isView() ? "VIEW" : "BASE TABLE";
          case "comment" -> nullIfEmpty(relation.comment());
          case "view_definition" ->
              areDetailsVisible(relation) ? search.definitionOf(relation) : null;
          default -> partOfName(column, relation);
        };
  }

  private Object partOfName(String column, Relation relation) {
    return switch (column) {
      case "table_catalog" -> catalog;
      case "table_schema" -> relation.schema().name();
      case "table_name" -> relation.name();
      default -> null;
    };
  }

  private Stream<Row> columnsOf(Relation relation, CatalogSearch search) {
    StructField[] fields = CharVarcharUtils.getRawSchema(search.columnsOf(relation)).fields();
    return IntStream.range(0, fields.length).mapToObj(i -> rowOfColumn(relation, fields[i], i + 1));
  }

  private Row rowOfColumn(Relation relation, StructField field, int position) {
    DataType type = field.dataType();
    return column ->
        switch (column) {
          case "column_name" -> field.name();
          case "ordinal_position" -> position;
          case "column_default" ->
              field.getCurrentDefaultValue().isDefined() && areDetailsVisible(relation)
                  ? field.getCurrentDefaultValue().get()
                  : null;
          case "is_nullable" -> field.nullable() ? "YES" : "NO";
          case "data_type" -> type.catalogString();
          case "character_maximum_length" -> lengthOf(type);
          case "numeric_precision" -> JdbcTypes.precision(type);
          case "numeric_precision_radix" -> type instanceof NumericType ? 10 : null;
          case "numeric_scale" -> scaleOf(type);
          case "datetime_precision" -> fractionDigitsOf(type);
          case "comment" -> field.getComment().getOrElse(() -> null);
          default -> partOfName(column, relation);
        };
  }

  private static Integer lengthOf(DataType type) {
    if (type instanceof CharType text) {
      return text.length();
    }
    return type instanceof VarcharType text ? Integer.valueOf(text.length()) : null;
  }

  private static Integer scaleOf(DataType type) {
    if (type instanceof DecimalType decimal) {
      return decimal.scale();
    }
    return type instanceof IntegralType ? Integer.valueOf(0) : null;
  }

  private static Integer fractionDigitsOf(DataType type) {
    if (type instanceof TimestampType || type instanceof TimestampNTZType) {
      return 6;
    }
    return type instanceof DateType ? Integer.valueOf(0) : null;
  }

  private Stream<Row> privilegesOn(Relation relation) {
    if (relation.schema().isSystem()) {
      return Stream.empty();
    }
    Securable object = Securable.table(plugin(), relation.identifier(), null);
    return ShowGrants.visibleOn(object, session()).stream().map(it -> rowOfGrant(relation, it));
  }

  private Row rowOfGrant(Relation relation, Grants.Grant grant) {
    return column ->
        switch (column) {
          case "grantee" -> grant.principal();
          case "privilege_type" -> grant.privilege().name();
          case "is_grantable" -> grant.privilege() == Privilege.OWN ? "YES" : "NO";
          case "inherited_from" ->
              grant.object().kind() == Securable.Kind.TABLE ? null : grant.object().fullName();
          default -> partOfName(column, relation);
        };
  }

  /** Returns whether DESCRIBE EXTENDED would show the user more than names and types. */
  private boolean areDetailsVisible(Relation relation) {
    return new FilterTableLists(session()).showsDetails(plugin(), relation.identifier());
  }

  private CatalogPlugin plugin() {
    return Catalogs.get(catalog, session());
  }

  private static String nullIfEmpty(String text) {
    return text == null || text.isEmpty() ? null : text;
  }
}
