package org.libra.spark.authorization.privileges;

import java.util.List;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.analysis.NamespaceAlreadyExistsException;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.plans.logical.CreateNamespace;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.NoopCommand;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.execution.command.CreateDatabaseCommand;
import org.libra.spark.authorization.owners.RecordSchemaOwner;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Answers a CREATE SCHEMA as Spark would if the schema exists, although the user may not create
 * schemas. A grant would not change that answer. Only a user with a privilege on the schema gets
 * it, so that the refusal of others does not depend on the schema's existence.
 *
 * <p>The command is replaced, not just allowed: it would create a schema that is dropped meanwhile.
 */
public record AnswerForExistingSchema(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (plan instanceof CreateDatabaseCommand create) {
      CatalogPlugin catalog = Catalogs.get(Catalogs.SESSION_CATALOG, session);
      return answer(plan, catalog, List.of(create.databaseName()), create.ifNotExists());
    }
    if (plan instanceof CreateNamespace create && create.name() instanceof ResolvedNamespace it) {
      List<String> name = CollectionConverters.asJava(it.namespace());
      return answer(plan, it.catalog(), name, create.ifNotExists());
    }
    return plan;
  }

  private LogicalPlan answer(
      LogicalPlan plan, CatalogPlugin catalog, List<String> name, boolean ifNotExists) {
    String[] namespace = name.toArray(String[]::new);
    if (name.isEmpty()
        || !(catalog instanceof SupportsNamespaces schemas)
        || !mayOnlyUse(Securable.schema(catalog, name))
        || !schemas.namespaceExists(namespace)) {
      return plan;
    }
    if (!ifNotExists) {
      throw Errors.throwUnchecked(new NamespaceAlreadyExistsException(namespace));
    }
    return new NoopCommand("CREATE SCHEMA", Plans.seq(name));
  }

  /** Returns whether the caller has a privilege on the schema, but may not create it. */
  private boolean mayOnlyUse(Securable schema) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    // Ranger and a catalog with the user's identity decide by rules of their own.
    if (!grants.restricts(caller)
        || caller.hasReadOnlyToken()
        || grants.ranger != null
        || schema.isInUserCatalog()) {
      return false;
    }
    return !has(new RequiredPrivilege(caller, Privilege.CREATE, schema.parent()), grants)
        && Stream.of(Privilege.CREATE, Privilege.SELECT, Privilege.MODIFY)
            .anyMatch(it -> has(new RequiredPrivilege(caller, it, schema), grants));
  }

  private boolean has(RequiredPrivilege need, Grants grants) {
    return grants.allows(need) || RecordSchemaOwner.isOwnerOfSchema(need, session);
  }
}
