package org.libra.spark.calls.probes;

import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.ExpressionWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistryBase;
import org.apache.spark.sql.catalyst.analysis.RelationTimeTravel;
import org.apache.spark.sql.catalyst.analysis.TableFunctionRegistry$;
import org.apache.spark.sql.catalyst.analysis.UnresolvedFunction;
import org.apache.spark.sql.catalyst.analysis.UnresolvedGenerator;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableValuedFunction;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.ExpressionInfo;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.expressions.UserDefinedExpression;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ParsedStatement;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedDataSource;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.system.SystemTable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.smallqueries.DeltaLogs;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Ends a probe before its analysis could run a command or user code, or connect to a database.
 *
 * <p>Spark runs this rule again for each view, SQL function and {@code IDENTIFIER} clause, and
 * after each round of the analysis. Tables and functions of the metastore are checked when their
 * records are loaded, in {@code StatementLookups}.
 */
public record ProbeGuard(SparkSession session) implements PlanRule {
  /** The built-in functions whose analysis initializes any class. */
  private static final Set<String> REFLECTING = Set.of("java_method", "reflect", "try_reflect");

  /** Spark runs a script before any rule sees it. */
  public static ParserInterface wrapParser(ParserInterface parser, SparkSession session) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, original) -> {
          Object parsed = original.run();
          if (parsed instanceof LogicalPlan plan
              && JobGate.isProbe()
              && plan.exists(it -> SparkClasses.isScriptOrExecuteImmediate(it.nodeName()))) {
            JobGate.refuseProbe();
          }
          return parsed;
        });
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Allow Delta Lake's own functions in plans that read its log. No request can build such a
    // plan.
    if (JobGate.isProbe()
        && !plan.collectLeaves().exists(DeltaLogs::readsLog)
        && !isHarmless(plan)) {
      JobGate.refuseProbe();
    }
    return plan;
  }

  /** Ends this thread's probe if a resolved plan has user code. */
  static void refuseUserCode(LogicalPlan plan) {
    if (Plans.allNodes(plan).stream().anyMatch(ProbeGuard::hasUserCode)) {
      JobGate.refuseProbe();
    }
  }

  private static boolean hasUserCode(LogicalPlan node) {
    return SparkClasses.isUserCode(node)
        || Plans.hasExpression(
            node, it -> it instanceof UserDefinedExpression || SparkClasses.isUserCode(it));
  }

  private boolean isHarmless(LogicalPlan plan) {
    Set<String> functions = new HashSet<>();
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (isCommand(node) || hasUserCode(node) || !readsOnlyFiles(node)) {
        return false;
      }
      if (node instanceof UnresolvedTableValuedFunction function) {
        functions.add(lowerCase(function.name().last()));
      }
      if (Plans.hasExpression(node, it -> !addFunctionName(it, functions))) {
        return false;
      }
    }
    return functions.isEmpty()
        || (functions.stream().noneMatch(REFLECTING::contains)
            && areBuiltInOrSql(
                functions,
                session.sessionState().functionRegistry(),
                FunctionRegistry$.MODULE$.builtin())
            && areBuiltInOrSql(
                functions,
                session.sessionState().tableFunctionRegistry(),
                TableFunctionRegistry$.MODULE$.builtin()));
  }

  static boolean isCommand(LogicalPlan node) {
    return node instanceof Command
        || node instanceof ParsedStatement
        || node instanceof Call
        || SparkClasses.isScriptOrExecuteImmediate(node.nodeName());
  }

  /** Returns false if the expression may call a function whose name is not known yet. */
  private static boolean addFunctionName(Expression expression, Set<String> names) {
    if (expression instanceof UnresolvedFunction function) {
      names.add(lowerCase(function.nameParts().last()));
    } else if (expression instanceof UnresolvedGenerator generator) {
      names.add(lowerCase(generator.name().funcName()));
    }
    return !(expression instanceof ExpressionWithUnresolvedIdentifier);
  }

  /** Ignores the schemas of the functions, because a search path could choose any of them. */
  private static boolean areBuiltInOrSql(
      Set<String> names, FunctionRegistryBase<?> ofSession, FunctionRegistryBase<?> builtIn) {
    for (FunctionIdentifier function : CollectionConverters.asJava(ofSession.listFunction())) {
      if (names.contains(lowerCase(function.funcName()))) {
        ExpressionInfo info = ofSession.lookupFunction(function).getOrElse(() -> null);
        // A session's registry shares these objects with the built-in registry.
        if (info != null
            && !"sql_udf".equals(info.getSource())
            && !builtIn.lookupFunction(function).exists(it -> it == info)) {
          return false;
        }
      }
    }
    return true;
  }

  private boolean readsOnlyFiles(LogicalPlan node) {
    if (node instanceof UnresolvedRelation table) {
      CatalogAdapter catalog =
          CatalogAdapter.withoutLoading(catalogOf(table.multipartIdentifier()), session);
      return !table.isStreaming()
          && catalog != CatalogAdapter.NONE
          && catalog != CatalogAdapter.JDBC;
    } else if (node instanceof RelationTimeTravel travel) {
      // The analysis runs a subquery of the timestamp. The relation is not a child.
      return !Plans.hasExpression(travel, SubqueryExpression.class::isInstance)
          && isHarmless(travel.relation());
    } else if (node instanceof UnresolvedDataSource read) {
      return !read.isStreaming() && Source.readsOnlyFiles(read.format(), session);
    } else if (node instanceof LogicalRelation table) {
      return table.relation() instanceof HadoopFsRelation;
    } else if (node instanceof DataSourceV2Relation relation) {
      Table table = relation.table();
      return table instanceof FileTable
          || table instanceof SystemTable
          || TableFormats.isDeltaObject(table)
          || TableFormats.isIcebergObject(table);
    }
    return true;
  }

  private String catalogOf(Seq<String> name) {
    if (name.size() > 1 && session.conf().contains("spark.sql.catalog." + name.head())) {
      return name.head();
    }
    List<String> ofView = CollectionConverters.asJava(AnalysisContext.get().catalogAndNamespace());
    return (ofView.isEmpty() ? Catalogs.currentSchema(session) : ofView).get(0);
  }

  private static String lowerCase(String name) {
    return name.toLowerCase(Locale.ROOT);
  }
}
