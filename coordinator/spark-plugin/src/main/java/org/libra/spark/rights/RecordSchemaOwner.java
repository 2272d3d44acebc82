package org.libra.spark.rights;

import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.analysis.UnresolvedNamespace;
import org.apache.spark.sql.catalyst.plans.logical.CreateNamespace;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Securable;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Records the creator of a schema in a property of the schema.
 *
 * <p>Spark's own owner field is of no use for this: a Hive metastore always sets it to the user
 * that runs Spark.
 */
public final class RecordSchemaOwner extends Rule<LogicalPlan> {
  static final String OWNER = "libra.owner";

  private final SparkSession session;

  public RecordSchemaOwner(SparkSession session) {
    this.session = session;
  }

  @Override
  @SuppressWarnings("unchecked")
  public LogicalPlan apply(LogicalPlan plan) {
    String user = Caller.current().name();
    if (plan instanceof CreateNamespace create
        && !user.isEmpty()
        && isInSparksCatalog(create.name())) {
      return create.copy(
          create.name(), create.ifNotExists(), create.properties().updated(OWNER, user));
    }
    return plan;
  }

  private boolean isInSparksCatalog(LogicalPlan name) {
    if (!(name instanceof UnresolvedNamespace)) {
      return false;
    }
    List<String> parts =
        CollectionConverters.asJava(((UnresolvedNamespace) name).multipartIdentifier());
    return new ObjectNames(session).schema(parts).name().get(0).equals("spark_catalog");
  }

  /** Returns the owner of a schema; null if that is not known. */
  static String ownerOf(Securable schema, SparkSession session) {
    List<String> name = schema.name();
    try {
      CatalogPlugin catalog = session.sessionState().catalogManager().catalog(name.get(0));
      if (!(catalog instanceof SupportsNamespaces)) {
        return null;
      }
      String[] namespace = name.subList(1, name.size()).toArray(String[]::new);
      Map<String, String> properties =
          ((SupportsNamespaces) catalog).loadNamespaceMetadata(namespace);
      return properties.getOrDefault(OWNER, properties.get(SupportsNamespaces.PROP_OWNER));
    } catch (Exception notThere) {
      return null;
    }
  }
}
