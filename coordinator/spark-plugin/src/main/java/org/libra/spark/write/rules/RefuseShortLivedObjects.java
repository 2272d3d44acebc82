package org.libra.spark.write.rules;

import java.util.function.BiPredicate;
import org.apache.spark.sql.catalyst.CatalystIdentifier;
import org.apache.spark.sql.catalyst.analysis.PersistedView$;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.CreateNamespace;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.execution.command.CreateDatabaseCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Refuses a permanent table, view, function or schema in a catalog that ends with its server, if
 * Libra has launched that server. Libra stops such a server when it is idle.
 *
 * @param endsWithServer tells that for the name of a catalog
 */
public record RefuseShortLivedObjects(
    SparkSession session, BiPredicate<String, SparkSession> endsWithServer) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    for (LogicalPlan command : Plans.commands(plan)) {
      if (isLaunched() && createsPermanentObject(command) && !DriverContext.isInExplain()) {
        refuseNewObjectIn(catalogOf(command));
      }
    }
    return plan;
  }

  /** Throws if a new object in this catalog would be lost. Null means no catalog. */
  public void refuseNewObjectIn(String catalog) {
    if (catalog != null && isLaunched() && endsWithServer.test(catalog, session)) {
      throw Errors.raise(
          "UNSUPPORTED_FEATURE",
          "0A000",
          "The catalog "
              + catalog
              + " ends with this Spark server, which Libra stops when it is idle. The new object"
              + " would be lost. Use a temporary view, write to a path, or ask the operator to set"
              + " spark.catalog.metastore.");
    }
  }

  private boolean isLaunched() {
    return session.sparkContext().conf().contains("spark.libra.sharedServer");
  }

  private boolean createsPermanentObject(LogicalPlan command) {
    if (command instanceof CreateViewCommand view) {
      return view.viewType() == PersistedView$.MODULE$;
    }
    // Tools make sure that their schema exists, even if it is the default one.
    if (command instanceof CreateNamespace create
        && create.name() instanceof ResolvedNamespace name
        && name.catalog() instanceof SupportsNamespaces catalog) {
      return !catalog.namespaceExists(
          CollectionConverters.asJava(name.namespace()).toArray(String[]::new));
    }
    if (command instanceof CreateDatabaseCommand schema) {
      return !session.sessionState().catalog().databaseExists(schema.databaseName());
    }
    return CommandTable.of(command).privilege() == Privilege.CREATE
        && !NodeField.IS_TEMP.isSetIn(command);
  }

  /** Returns the catalog that stores the new object; null if it is stored elsewhere. */
  private static String catalogOf(LogicalPlan command) {
    CatalogPlugin catalog = Catalogs.ofTarget(command);
    if (catalog != null) {
      // In the place of Spark's own catalog, Iceberg keeps its tables in a catalog of its own.
      boolean isOfIceberg =
          CatalogAdapter.extendsMetastore(catalog) && CatalogAdapter.of(catalog).isIceberg();
      boolean isPath =
          NodeField.NAME.of(command) instanceof ResolvedIdentifier it
              && it.identifier().name().contains("/");
      return isOfIceberg || isPath ? null : catalog.name();
    }
    Option<CatalystIdentifier> name =
        command
            .productIterator()
            .map(it -> it instanceof CatalogTable table ? table.identifier() : it)
            .find(CatalystIdentifier.class::isInstance)
            .map(CatalystIdentifier.class::cast);
    return name.exists(it -> it.identifier().contains("/"))
        ? null
        : name.flatMap(CatalystIdentifier::catalog).getOrElse(() -> Catalogs.SESSION_CATALOG);
  }
}
