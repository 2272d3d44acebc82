package org.libra.spark.authorization.owners;

import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.plans.logical.CreateNamespace;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.execution.command.CreateDatabaseCommand;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Records the creator of a schema in a property of the schema.
 *
 * <p>Spark's own owner field is of no use for this: a Hive metastore always sets it to the user
 * that runs Spark.
 */
public final class RecordSchemaOwner implements PlanRule {
  static final String OWNER = "libra.owner";

  /** Runs after the analysis, so that it sees each way to write a name in the same form. */
  @Override
  @SuppressWarnings("unchecked")
  public LogicalPlan apply(LogicalPlan plan) {
    String user = Caller.current().name();
    if (user.isEmpty()) {
      return plan;
    }
    if (plan instanceof CreateNamespace create
        && create.name() instanceof ResolvedNamespace schema
        && storeOf(schema.catalog()) == CatalogAdapter.Owners.CATALOG) {
      return create.copy(
          create.name(), create.ifNotExists(), create.properties().updated(OWNER, user));
    }
    if (plan instanceof CreateDatabaseCommand create) {
      return CaseClass.copy(create, "props", create.props().updated(OWNER, user));
    }
    return plan;
  }

  /** Returns the owner of a schema; null if that is not known. */
  public static String ownerOf(Securable schema, SparkSession session) {
    try {
      return PresentOwners.ask(schema.name(), () -> storedOwner(schema, session));
    } catch (Exception notThere) {
      return null;
    }
  }

  /** Returns who stores the owners of a catalog's schemas. */
  static CatalogAdapter.Owners storeOf(CatalogPlugin catalog) {
    CatalogAdapter adapter = CatalogAdapter.of(catalog);
    return adapter.isIceberg() && CatalogAdapter.extendsMetastore(catalog)
        ? CatalogAdapter.Owners.CATALOG
        : adapter.schemaOwners;
  }

  private static String storedOwner(Securable schema, SparkSession session) throws Exception {
    if (!(Catalogs.get(schema.name().get(0), session) instanceof SupportsNamespaces catalog)) {
      return null;
    }
    return switch (storeOf(catalog)) {
      case CATALOG -> {
        Map<String, String> properties =
            StatementLookups.once(
                List.of("schema", schema.name()),
                session,
                () -> propertiesOf(Catalogs.namespace(schema.name()), catalog, session));
        yield properties.getOrDefault(OWNER, properties.get(SupportsNamespaces.PROP_OWNER));
      }
      case LIBRA -> Grants.current().recordedOwner(schema, "");
      case NOBODY -> null;
    };
  }

  private static Map<String, String> propertiesOf(
      String[] namespace, SupportsNamespaces catalog, SparkSession session)
      throws NoSuchNamespaceException {
    // Spark would ask first whether the schema exists.
    return CatalogAdapter.isOnlyMetastore(catalog) && namespace.length == 1
        ? CollectionConverters.asJava(
            session.sharedState().externalCatalog().getDatabase(namespace[0]).properties())
        : catalog.loadNamespaceMetadata(namespace);
  }

  /**
   * Returns whether the user owns the schema that contains the object. A schema's owner owns
   * everything in it.
   */
  public static boolean isOwnerOfSchema(RequiredPrivilege need, SparkSession session) {
    Securable object = need.object();
    boolean isInSchema =
        (object.kind() == Securable.Kind.TABLE && object.name().size() > 2)
            || (object.kind() == Securable.Kind.SCHEMA && object.name().size() > 1);
    if (!isInSchema || (need.caller().hasReadOnlyToken() && need.privilege() != Privilege.SELECT)) {
      return false;
    }
    Securable schema = object.kind() == Securable.Kind.TABLE ? object.parent() : object;
    return !need.caller().name().isEmpty() && need.caller().name().equals(ownerOf(schema, session));
  }
}
