package org.libra.spark.write.load;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.PlanWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.SQLFunctionContext;
import org.apache.spark.sql.catalyst.analysis.UnresolvedStar;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableValuedFunction;
import org.apache.spark.sql.catalyst.plans.logical.AlterViewAs;
import org.apache.spark.sql.catalyst.plans.logical.CacheTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.CreateView;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedTableSpec;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.execution.command.CreateSQLFunctionCommand;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.Reflection;
import org.libra.spark.write.conflicts.WriteConflict;
import org.libra.spark.write.load.TargetColumns.Origin;
import org.libra.spark.write.load.formats.FileRows;
import scala.collection.Iterable;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Replaces each call of {@code uploaded_file('NAME', …)} with the rows of that file. */
public record UploadedFiles(SparkSession session) implements PlanRule {
  /** Finds a call in the text of a definition. A call that it misses is refused at each use. */
  private static final Pattern CALL_IN_TEXT = Pattern.compile("(?i)\\buploaded_file`?\\s*\\(");

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Spark runs this rule again for each subquery, but does not say which statement has it.
    if (!isCalledIn(plan)) {
      return plan;
    }
    if (definesView(plan) || AnalysisContext.get().nestedViewDepth() > 0) {
      throw refuse("a view");
    }
    if (SQLFunctionContext.get().nestedSQLFunctionDepth() > 0) {
      throw refuse("a function");
    }
    Table table = tableOfLoad(plan);
    boolean isOverwrite =
        table != null
            && NodeField.OVERWRITE.isSetIn(plan)
            && !NodeField.WITH_SCHEMA_EVOLUTION.isSetIn(plan)
            && NodeField.PARTITION_SPEC.of(plan) instanceof Iterable<?> partitions
            && partitions.isEmpty();
    NewTable.requireFreeName(plan, session);
    List<FileCall> calls = new ArrayList<>();
    List<StructType> schemas = new ArrayList<>();
    LogicalPlan withRows =
        plan.resolveOperatorsUp(
            new PlanRewrite<>(
                node -> {
                  if (!isCall(node)) {
                    return node;
                  }
                  FileCall call = FileCall.parse((UnresolvedTableValuedFunction) node, isOverwrite);
                  calls.add(call);
                  LogicalPlan rows =
                      Load.ofThread(session).relation(call, targetOf(call, plan, table));
                  schemas.add(rows.schema());
                  return rows;
                }));
    // Reading a file can take minutes, and Spark resolves the table only afterwards. It would cast
    // the values to the types of a changed table by its own rules.
    if (table != null
        && !columnsOf(table, plan).holdSameValuesAs(columnsOf(tableOfLoad(plan), plan))) {
      throw WriteConflict.of("the definition of " + table.name(), null);
    }
    return calls.stream().anyMatch(FileCall::replacesAllRows)
        ? FullOverwrite.beforeAnalysis(withRows, table)
        : NewTable.allowingNames(withRows, schemas);
  }

  private static TargetColumns targetOf(FileCall call, LogicalPlan plan, Table table) {
    if (table != null) {
      TargetColumns target = columnsOf(table, plan).declaring(call.columns());
      Set<String> unrounded = target.unrounded();
      Set<String> present = target.types().keySet();
      for (String column : call.columns().fieldNames()) {
        if (unrounded.contains(column) || !present.contains(column)) {
          Load.addNote(
              "the table keeps its own types, so --column had no effect on `" + column + "`");
        }
      }
      return target;
    }
    // The statement of `libra load` names no format.
    boolean createsDefaultTable =
        NodeField.TABLE_SPEC.of(plan) instanceof UnresolvedTableSpec spec
            && spec.provider().isEmpty()
            && spec.serde().isEmpty();
    SQLConf settings = SQLConf.get();
    String format =
        (Boolean) settings.getConf(SQLConf.LEGACY_CREATE_HIVE_TABLE_BY_DEFAULT())
            ? StorageLimits.HIVE_TEXT
            : settings.defaultDataSourceName();
    return new TargetColumns(
        call.columns(),
        Origin.DECLARATION,
        StorageLimits.of(createsDefaultTable ? format : "", Map.of(), List.of()),
        call.columns());
  }

  private static TargetColumns columnsOf(Table table, LogicalPlan insert) {
    boolean evolves = NodeField.WITH_SCHEMA_EVOLUTION.isSetIn(insert);
    return TargetColumns.of(table, evolves ? Origin.EVOLVING_TABLE : Origin.TABLE);
  }

  /** With a computed name, Spark builds the command only after it has analyzed the query. */
  private static LogicalPlan commandOf(LogicalPlan plan) {
    return plan instanceof PlanWithUnresolvedIdentifier later
        ? later.planBuilder().apply(Plans.seq(List.of("name")), later.children())
        : plan;
  }

  private static boolean definesView(LogicalPlan plan) {
    LogicalPlan command = commandOf(plan);
    return Plans.definesView(command)
        || command instanceof CreateView
        || command instanceof AlterViewAs
        || command instanceof CacheTableAsSelect
        || command.nodeName().equals("CreateIcebergView");
  }

  /**
   * Refuses a call in the definition of a SQL function or metric view. Their plans have only text.
   */
  public static void refuseInStoredText(LogicalPlan command) {
    if (command instanceof CreateSQLFunctionCommand function
        && CALL_IN_TEXT.matcher(function.exprText() + " " + function.queryText()).find()) {
      throw refuse("a function");
    }
    if (command.nodeName().equals("CreateMetricViewCommand")
        && CALL_IN_TEXT
            .matcher(Reflection.<String>callGetterChain(command, "originalText"))
            .find()) {
      throw refuse("a view");
    }
  }

  /** A definition outlasts the statement that gets the file. */
  private static RuntimeException refuse(String definition) {
    return FileRows.invalid(
        definition + " cannot read an uploaded file. Load the file into a table");
  }

  /** Returns whether a parsed plan or one of its subqueries calls the function. */
  public static boolean isCalledIn(LogicalPlan plan) {
    return plan.containsPattern(TreePattern$.MODULE$.UNRESOLVED_TABLE_VALUED_FUNCTION())
        && Plans.allNodes(plan).stream().anyMatch(UploadedFiles::isCall);
  }

  /** Returns whether a node of a parsed plan is a call of the function. */
  public static boolean isCall(LogicalPlan node) {
    return node instanceof UnresolvedTableValuedFunction call
        && call.name().mkString(".").equalsIgnoreCase("uploaded_file");
  }

  /**
   * Returns the table of {@code INSERT … BY NAME SELECT * FROM uploaded_file()}; null for any other
   * statement.
   */
  private Table tableOfLoad(LogicalPlan plan) {
    LogicalPlan command = commandOf(plan);
    if (!(NodeField.BY_NAME.isSetIn(command)
        && NodeField.QUERY.of(command) instanceof Project query
        && query.projectList().forall(it -> it instanceof UnresolvedStar)
        && isCall(query.child())
        && NodeField.TABLE.of(command) instanceof LogicalPlan target)) {
      return null;
    }
    Table table = command == plan ? Errors.orThrow(() -> tableOf(target)) : null;
    if (table == null) {
      throw FileRows.invalid(
          "an INSERT BY NAME of uploaded_file() needs the name of a table, not a computed name or"
              + " a view, because the file is read with the table's types");
    }
    return table;
  }

  /** Returns null for a temporary view, and for a name that Spark has yet to compute. */
  private Table tableOf(LogicalPlan target) throws NoSuchTableException {
    if (NodeField.MULTIPART_IDENTIFIER.of(target) instanceof Seq<?> parts) {
      List<String> written =
          CollectionConverters.asJava(parts).stream().map(Object::toString).toList();
      List<String> name = new ObjectNames(session).fullName(written);
      if (!session.sessionState().catalog().isTempView(Plans.seq(written))
          && Catalogs.get(name.get(0), session) instanceof TableCatalog catalog) {
        return catalog.loadTable(Catalogs.identifier(name));
      }
    } else if (target instanceof DataSourceV2Relation relation) {
      return relation.table();
    }
    return target instanceof LogicalRelation files && files.catalogTable().isDefined()
        ? new V1Table(files.catalogTable().get())
        : null;
  }
}
