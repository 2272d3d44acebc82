package org.libra.spark.metadata;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.analysis.UnresolvedAttribute;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.ExpressionInfo;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.types.DataTypeUtils;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.catalyst.util.SQLKeywordUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.NumericType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.common.OwnStatements;
import org.libra.spark.common.Plans;
import org.libra.spark.metadata.CatalogSearch.Relation;
import org.libra.spark.metadata.CatalogSearch.Schema;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Listing;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Answers the metadata calls of all ports. Each is one statement, so every coordinator can serve
 * its rows. For Thrift and MCP, the columns are those of {@code java.sql.DatabaseMetaData}, in
 * Hive's spelling.
 */
public final class JdbcMetadata {
  private static final String[] START = {"SHOW", "JDBC", "METADATA"};

  /** A column without a type is a string. */
  private static final Map<String, String> COLUMNS =
      Map.of(
          "catalogs", "TABLE_CAT",
          "schemas", "TABLE_SCHEM TABLE_CATALOG",
          "table-types", "TABLE_TYPE",
          "tables",
              "TABLE_CAT TABLE_SCHEM TABLE_NAME TABLE_TYPE REMARKS TYPE_CAT TYPE_SCHEM TYPE_NAME"
                  + " SELF_REFERENCING_COL_NAME REF_GENERATION",
          "columns",
              "TABLE_CAT TABLE_SCHEM TABLE_NAME COLUMN_NAME DATA_TYPE:int TYPE_NAME COLUMN_SIZE:int"
                  + " BUFFER_LENGTH:tinyint DECIMAL_DIGITS:int NUM_PREC_RADIX:int NULLABLE:int"
                  + " REMARKS COLUMN_DEF SQL_DATA_TYPE:int SQL_DATETIME_SUB:int"
                  + " CHAR_OCTET_LENGTH:int ORDINAL_POSITION:int IS_NULLABLE SCOPE_CATALOG"
                  + " SCOPE_SCHEMA SCOPE_TABLE SOURCE_DATA_TYPE:smallint IS_AUTO_INCREMENT",
          "functions",
              "FUNCTION_CAT FUNCTION_SCHEM FUNCTION_NAME REMARKS FUNCTION_TYPE:int SPECIFIC_NAME",
          "types",
              "TYPE_NAME DATA_TYPE:int PRECISION:int LITERAL_PREFIX LITERAL_SUFFIX CREATE_PARAMS"
                  + " NULLABLE:smallint CASE_SENSITIVE:boolean SEARCHABLE:smallint"
                  + " UNSIGNED_ATTRIBUTE:boolean FIXED_PREC_SCALE:boolean AUTO_INCREMENT:boolean"
                  + " LOCAL_TYPE_NAME MINIMUM_SCALE:smallint MAXIMUM_SCALE:smallint"
                  + " SQL_DATA_TYPE:int SQL_DATETIME_SUB:int NUM_PREC_RADIX:int",
          "primary-keys", "TABLE_CAT TABLE_SCHEM TABLE_NAME COLUMN_NAME KEQ_SEQ:int PK_NAME",
          "foreign-keys",
              "PKTABLE_CAT PKTABLE_SCHEM PKTABLE_NAME PKCOLUMN_NAME FKTABLE_CAT FKTABLE_SCHEM"
                  + " FKTABLE_NAME FKCOLUMN_NAME KEQ_SEQ:int UPDATE_RULE:int DELETE_RULE:int"
                  + " FK_NAME PK_NAME DEFERRABILITY:int");

  /** The lists of Flight SQL, which has no temporary views, and of the console. */
  private static final Map<String, String> OWN_COLUMNS =
      Map.of(
          "stored-schemas", "CATALOG SCHEMA",
          "stored-tables", "CATALOG SCHEMA NAME TYPE",
          "stored-columns", "CATALOG SCHEMA NAME TYPE COLUMNS",
          "built-in", "NAME GROUP",
          "names", "NAME TYPE",
          "current-names", "NAME TYPE");

  private final SparkSession session;
  private final Listing listing;
  private final CatalogSearch search;
  private final List<Row> rows = new ArrayList<>();
  private StructType columns = new StructType();

  private JdbcMetadata(SparkSession session, Listing listing) {
    this.session = session;
    this.listing = listing;
    search = new CatalogSearch(session, listing);
  }

  /** Returns a parser that also knows {@code SHOW JDBC METADATA}, followed by a {@link Listing}. */
  public static ParserInterface wrapParser(ParserInterface parser, SparkSession session) {
    return OwnStatements.addTo(
        parser,
        sql -> sql.hasWords(0, START),
        sql ->
            new JdbcMetadata(session, Json.read(sql.after(START.length - 1), Listing.class))
                .plan());
  }

  private LogicalPlan plan() throws AnalysisException {
    Map<String, String> known = new TreeMap<>(COLUMNS);
    known.putAll(OWN_COLUMNS);
    if (!known.containsKey(listing.what())) {
      throw new IllegalArgumentException(
          "what is " + listing.what() + "; allowed: " + known.keySet());
    }
    for (String column : known.get(listing.what()).split(" ")) {
      String[] parts = (column + ":string").split(":");
      columns = columns.add(parts[0], parts[1]);
    }
    switch (listing.what()) {
      case "catalogs" -> search.catalogs().forEach(this::add);
      case "schemas" -> search.schemas().forEach(it -> add(it.name(), it.catalog()));
      case "table-types" -> List.of("TABLE", "VIEW").forEach(this::add);
      case "types" -> JdbcTypes.all().forEach(this::add);
      case "tables" -> addTables();
      case "columns" -> addColumns();
      case "functions" -> addFunctions();
      case "stored-schemas" -> search.storedSchemas().forEach(it -> add(it.catalog(), it.name()));
      case "stored-tables" -> addStoredRelations(false);
      case "stored-columns" -> addStoredRelations(true);
      case "built-in" -> addBuiltInNames();
      case "names" -> addNames();
      case "current-names" ->
          addNamesIn(
              new Schema(
                  session.catalog().currentCatalog(),
                  List.of(session.sessionState().catalogManager().currentNamespace())));
      default -> {} // Spark enforces no keys.
    }
    List<Attribute> output =
        List.copyOf(CollectionConverters.asJava(DataTypeUtils.toAttributes(columns)));
    return LocalRelation.fromExternalRows(Plans.seq(output), Plans.seq(rows));
  }

  /** Adds a row. Its remaining columns are null. */
  private void add(Object... values) {
    rows.add(RowFactory.create(Arrays.copyOf(values, columns.size())));
  }

  /**
   * The columns have the form of SHOW TABLE EXTENDED, which coordinators read without a plug-in.
   */
  private void addStoredRelations(boolean withColumns) {
    for (Relation it :
        withColumns ? search.storedRelationsWithComments() : search.storedRelations()) {
      String tree =
          withColumns
              ? "Schema: " + CharVarcharUtils.getRawSchema(search.columnsOf(it)).treeString()
              : null;
      add(it.schema().catalog(), it.schema().name(), it.name(), it.type(), tree);
    }
  }

  /** Adds keywords and functions, but no operators. Nothing here depends on the session. */
  private void addBuiltInNames() {
    CollectionConverters.asJava(SQLKeywordUtils.keywords()).forEach(it -> add(it, "keywords"));
    FunctionRegistry functions = FunctionRegistry$.MODULE$.builtin();
    for (FunctionIdentifier function : CollectionConverters.asJava(functions.listFunction())) {
      if (function.funcName().matches("\\w+")) {
        add(function.funcName(), functions.lookupFunction(function).get().getGroup());
      }
    }
  }

  /** Adds one level of the console's tree. Catalog and schema are names here, and no patterns. */
  private void addNames() throws AnalysisException {
    if (listing.catalog() == null) {
      search.catalogs().forEach(it -> add(it, search.isLibra(it) ? "system" : ""));
    } else if (listing.schema() == null) {
      search.schemasOf(listing.catalog()).forEach(it -> add(it.dotted(), ""));
    } else {
      addNamesIn(
          search.schemaNamed(
              listing.catalog(),
              CollectionConverters.asJava(
                  UnresolvedAttribute.parseAttributeName(listing.schema()))));
    }
  }

  private void addNamesIn(Schema schema) throws AnalysisException {
    // A default catalog need not have a default schema.
    if (!schema.parts().isEmpty()) {
      search.namesIn(schema).forEach(it -> add(it.name(), it.isView() ? "view" : "table"));
    }
    search.temporaryViews().forEach(it -> add(it, "temporary view"));
  }

  /** JDBC orders these rows by their type first. */
  private void addTables() {
    for (Relation it :
        search.relations().stream().sorted(Comparator.comparing(Relation::type)).toList()) {
      add(it.schema().catalog(), it.schema().name(), it.name(), it.type(), it.comment());
    }
  }

  private void addColumns() {
    for (Relation table : search.relations()) {
      int position = 0;
      for (StructField column : CharVarcharUtils.getRawSchema(search.columnsOf(table)).fields()) {
        position++;
        DataType type = column.dataType();
        if (CatalogSearch.matches(listing.column(), column.name())) {
          add(
              table.schema().catalog(),
              table.schema().name(),
              table.name(),
              column.name(),
              JdbcTypes.code(type),
              type.sql(),
              JdbcTypes.size(type),
              null,
              JdbcTypes.digits(type),
              type instanceof NumericType ? 10 : null,
              column.nullable() ? 1 : 0,
              column.getComment().getOrElse(() -> ""),
              null,
              null,
              null,
              null,
              position,
              column.nullable() ? "YES" : "NO",
              null,
              null,
              null,
              null,
              "NO");
        }
      }
    }
  }

  /** Built-in functions are listed once, in the first schema. */
  private void addFunctions() throws AnalysisException {
    boolean isFirst = true;
    boolean hasAllSchemas =
        CatalogAdapter.extendsMetastore(Catalogs.get(Catalogs.SESSION_CATALOG, session));
    for (Schema schema : search.storedSchemas()) {
      if (schema.isSystem()
          || !schema.catalog().equals(Catalogs.SESSION_CATALOG)
          || !(hasAllSchemas || session.sessionState().catalog().databaseExists(schema.name()))) {
        continue;
      }
      for (Tuple2<FunctionIdentifier, String> function :
          CollectionConverters.asJava(
              session.sessionState().catalog().listFunctions(schema.name()))) {
        String name = function._1().funcName();
        if (!CatalogSearch.matches(listing.name(), name)) {
          continue;
        }
        if (!function._2().equals("SYSTEM")) {
          // Its definition would need a privilege.
          add(schema.catalog(), schema.name(), name, "", 0, name);
        } else if (isFirst) {
          ExpressionInfo info =
              session.sessionState().catalog().lookupFunctionInfo(new FunctionIdentifier(name));
          String remarks = "Usage: " + info.getUsage() + "\nExtended Usage:" + info.getExtended();
          add(schema.catalog(), schema.name(), name, remarks, 0, info.getClassName());
        }
      }
      isFirst = false;
    }
  }
}
