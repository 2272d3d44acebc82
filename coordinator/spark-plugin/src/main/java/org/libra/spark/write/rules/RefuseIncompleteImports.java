package org.libra.spark.write.rules;

import java.util.List;
import java.util.Locale;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.UnresolvedProcedure;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedArgumentExpression;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.Reflection;
import org.libra.spark.protocol.LockMessages.AbandonedCommit;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Keeps the files of an incomplete table from becoming a table of Delta Lake or Iceberg, which
 * would look complete. These commands list the files themselves, so no query sees the mark.
 */
public final class RefuseIncompleteImports {
  private record Argument(int position, String name) {}

  private RefuseIncompleteImports() {}

  /** Spark runs a procedure during the analysis. */
  public static void beforeAnalysis(LogicalPlan plan, SparkSession session) {
    if (!(plan instanceof Call call && call.procedure() instanceof UnresolvedProcedure procedure)) {
      return;
    }
    Argument source =
        switch (procedure.nameParts().last().toLowerCase(Locale.ROOT)) {
          case "migrate" -> new Argument(0, "table");
          case "snapshot" -> new Argument(0, "source_table");
          case "add_files" -> new Argument(1, "source_table");
          default -> null;
        };
    if (source == null || abandonedCommits().isEmpty()) {
      return;
    }
    if (!(valueOf(source, call) instanceof Literal text)) {
      throw Errors.raise(
          "LIBRA_TABLE_INCOMPLETE_COMMIT",
          "55000",
          "While some table is incomplete, the argument %s must be a literal."
              .formatted(source.name()));
    }
    var parser = session.sessionState().sqlParser();
    List<String> name =
        CollectionConverters.asJava(
            Errors.orThrow(() -> parser.parseMultipartIdentifier(String.valueOf(text.value()))));
    int last = name.size() - 1;
    Option<String> schema = Option.apply(last == 0 ? null : name.get(last - 1));
    refuseIfIncomplete(new TableIdentifier(name.get(last), schema), session);
  }

  public static void beforeExecution(LogicalPlan plan, SparkSession session) {
    if (plan.nodeName().equals("ConvertToDeltaCommand") && !abandonedCommits().isEmpty()) {
      refuseIfIncomplete(Reflection.callGetterChain(plan, "tableIdentifier"), session);
    }
  }

  /** Returns null if the call lacks the argument. */
  private static Expression valueOf(Argument wanted, Call call) {
    List<Expression> arguments = CollectionConverters.asJava(call.args());
    for (int i = 0; i < arguments.size(); i++) {
      if (arguments.get(i) instanceof NamedArgumentExpression named) {
        if (named.key().equalsIgnoreCase(wanted.name())) {
          return named.value();
        }
      } else if (i == wanted.position()) {
        return arguments.get(i);
      }
    }
    return null;
  }

  /** The name is that of a table, or a format and a path. */
  private static void refuseIfIncomplete(TableIdentifier name, SparkSession session) {
    CatalogTable table = name.table().contains("/") ? null : TableEntries.load(name, session);
    Path given =
        table == null || table.storage().locationUri().isEmpty()
            ? new Path(name.table())
            : new Path(table.location());
    var conf = session.sessionState().newHadoopConf();
    List<Path> paths =
        List.of(Errors.orThrow(() -> given.getFileSystem(conf).makeQualified(given)));
    for (AbandonedCommit commit : abandonedCommits()) {
      if (Errors.orThrow(() -> RefuseIncompleteCommits.isAffected(table, paths, commit))) {
        throw RefuseIncompleteCommits.refusal(table, paths, commit);
      }
    }
  }

  private static List<AbandonedCommit> abandonedCommits() {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    return registry == null
        ? List.of()
        : Errors.orThrow(() -> registry.abandonedCommits(DriverContext.operationStartNanos()));
  }
}
