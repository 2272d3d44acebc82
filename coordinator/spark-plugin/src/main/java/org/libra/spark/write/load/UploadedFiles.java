package org.libra.spark.write.load;

import java.util.List;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.PlanWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.SQLFunctionContext;
import org.apache.spark.sql.catalyst.analysis.UnresolvedStar;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableValuedFunction;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.plans.logical.AlterViewAs;
import org.apache.spark.sql.catalyst.plans.logical.CacheTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.CreateView;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.command.CreateSQLFunctionCommand;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.owners.ObjectNames;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.Reflection;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Replaces each call of {@code uploaded_file('NAME')} with the rows of that file. */
public record UploadedFiles(SparkSession session) implements PlanRule {
  /** Finds a call in the text of a definition. A call that it misses is refused at each use. */
  private static final Pattern CALL_IN_TEXT = Pattern.compile("(?i)\\buploaded_file`?\\s*\\(");

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Spark runs this rule again for each subquery, but does not say which statement has it.
    if (!plan.containsPattern(TreePattern$.MODULE$.UNRESOLVED_TABLE_VALUED_FUNCTION())
        || Plans.allNodes(plan).stream().noneMatch(UploadedFiles::isCall)) {
      return plan;
    }
    if (definesView(plan) || AnalysisContext.get().nestedViewDepth() > 0) {
      throw refuse("a view");
    }
    if (SQLFunctionContext.get().nestedSQLFunctionDepth() > 0) {
      throw refuse("a function");
    }
    TargetColumns target = new TargetColumns(Errors.orThrow(() -> columnsOfTarget(plan)));
    return plan.resolveOperatorsUp(
        new PlanRewrite<>(
            it -> isCall(it) ? Load.ofThread(session).relation(nameIn(it), target) : it));
  }

  private static boolean definesView(LogicalPlan plan) {
    // With a computed name, Spark builds the command only after it has analyzed the query.
    LogicalPlan command =
        plan instanceof PlanWithUnresolvedIdentifier later
            ? later.planBuilder().apply(Plans.seq(List.of("name")), later.children())
            : plan;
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

  /** Returns whether a node of a parsed plan is a call of the function. */
  public static boolean isCall(LogicalPlan node) {
    return node instanceof UnresolvedTableValuedFunction call
        && call.name().mkString(".").equalsIgnoreCase("uploaded_file");
  }

  private static String nameIn(LogicalPlan call) {
    var arguments = ((UnresolvedTableValuedFunction) call).functionArgs();
    if (arguments.size() == 1
        && arguments.head() instanceof Literal name
        && name.toString().startsWith("staged~")) {
      return name.toString();
    }
    throw FileRows.invalid("uploaded_file() takes one string literal that begins with staged~");
  }

  /** Returns the table's columns for {@code INSERT … BY NAME SELECT * FROM uploaded_file()}. */
  private StructType columnsOfTarget(LogicalPlan plan) throws NoSuchTableException {
    if (NodeField.BY_NAME.isSetIn(plan)
        && NodeField.QUERY.of(plan) instanceof Project query
        && query.projectList().forall(it -> it instanceof UnresolvedStar)
        && isCall(query.child())
        && NodeField.TABLE.of(plan) instanceof LogicalPlan target) {
      return columnsOf(target);
    }
    return new StructType();
  }

  private StructType columnsOf(LogicalPlan target) throws NoSuchTableException {
    if (NodeField.MULTIPART_IDENTIFIER.of(target) instanceof Seq<?> parts) {
      List<String> written =
          CollectionConverters.asJava(parts).stream().map(Object::toString).toList();
      List<String> name = new ObjectNames(session).fullName(written);
      if (!session.sessionState().catalog().isTempView(Plans.seq(written))
          && Catalogs.get(name.get(0), session) instanceof TableCatalog catalog) {
        return CatalogV2Util.v2ColumnsToStructType(
            catalog.loadTable(Catalogs.identifier(name)).columns());
      }
    }
    return target.resolved() ? target.schema() : new StructType();
  }
}
