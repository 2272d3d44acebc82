package org.libra.spark.metadata;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.spark.sql.catalyst.analysis.RelationTimeTravel;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.analysis.UnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.UnresolvedNamespace;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableOrView;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation$;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ParsedStatement;
import org.apache.spark.sql.catalyst.plans.logical.ShowViews;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.system.Definition;
import org.libra.spark.catalog.system.SystemCatalog;
import org.libra.spark.catalog.system.SystemTable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import scala.Option;
import scala.collection.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Resolves the qualified names of {@code information_schema} and {@code libra.system}, before Spark
 * would look them up in a catalog. Refuses the commands that would change them.
 */
public record ResolveSystemTables(SparkSession session) implements PlanRule {
  private static final Set<String> TABLE_DESCRIPTIONS =
      Set.of(
          "DescribeColumn",
          "DescribeRelation",
          "ShowColumns",
          "ShowCreateTable",
          "ShowTableProperties");

  private static final Set<String> SCHEMA_DESCRIPTIONS =
      Set.of("DescribeNamespace", "ShowNamespacesCommand", "ShowTables", "ShowTablesExtended");

  /** A system schema. */
  private record Place(String catalog, String schema) {
    SystemTable table(Definition definition) {
      return new SystemTable(
          catalog,
          definition,
          definition.schema().equals(Definition.SYSTEM)
              ? new CoordinatorTable(definition)
              : new InformationSchema(catalog, definition.name()));
    }

    SystemCatalog asCatalog() {
      return new SystemCatalog(this::table);
    }
  }

  private record Found(Place place, Definition definition) {
    SystemTable table() {
      return place.table(definition);
    }
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    return plan.resolveOperatorsDown(new PlanRewrite<>(this::resolve));
  }

  private LogicalPlan resolve(LogicalPlan node) {
    if (node instanceof UnresolvedRelation relation) {
      return findTable(node).map(found -> read(relation, found)).orElse(node);
    } else if (node instanceof UnresolvedTableOrView) {
      return findTable(node).map(ResolveSystemTables::describe).orElse(node);
    } else if (SCHEMA_DESCRIPTIONS.contains(node.nodeName())) {
      return node.mapChildren(child -> resolveSchema(child, node));
    } else if (node instanceof ShowViews views
        && findSchema(nameIn(views.namespace())).isPresent()) {
      // A system schema has no views, and Spark would refuse the command for its catalog.
      return LocalRelation$.MODULE$.apply(views.schema());
    } else if (node instanceof Command
        || node instanceof ParsedStatement
        || node instanceof RelationTimeTravel) {
      refuseAsTarget(node);
    }
    return node;
  }

  /** The relation names no catalog, so Spark does not try to load it again. */
  private static LogicalPlan read(UnresolvedRelation relation, Found found) {
    if (relation.isStreaming() || isWritten(relation)) {
      throw SystemCatalog.refuse(found.table().name());
    }
    Definition table = found.definition();
    return SubqueryAlias$.MODULE$.apply(
        Plans.seq(List.of(found.place().catalog(), table.schema(), table.name())),
        DataSourceV2Relation.create(found.table(), Option.empty(), Option.empty()));
  }

  private static boolean isWritten(UnresolvedRelation relation) {
    return relation.options().containsKey(UnresolvedRelation.REQUIRED_WRITE_PRIVILEGES());
  }

  private static LogicalPlan describe(Found found) {
    Definition table = found.definition();
    Identifier name = Identifier.of(new String[] {table.schema()}, table.name());
    return ResolvedTable.create(found.place().asCatalog(), name, found.table());
  }

  /** A command can have its target in a field that is no child. */
  private void refuseAsTarget(LogicalPlan command) {
    if (TABLE_DESCRIPTIONS.contains(command.nodeName())) {
      return;
    }
    for (int i = 0; i < command.productArity(); i++) {
      Object field = command.productElement(i);
      if (field instanceof UnresolvedNamespace schema) {
        // CREATE SCHEMA must pass, because a real information_schema wins.
        if (command.nodeName().equals("SetCatalogAndNamespace")
            && findSchema(nameIn(schema)).isPresent()) {
          throw SystemCatalog.refuse(String.join(".", nameIn(schema)));
        }
      } else if (field instanceof LogicalPlan target
          && target instanceof LeafNode
          && RequiredPrivileges.isTarget(NodeField.at(command, i))
          && !(target instanceof UnresolvedRelation && command.children().contains(target))) {
        findTable(target)
            .ifPresent(
                found -> {
                  throw SystemCatalog.refuse(found.table().name());
                });
      }
    }
  }

  private LogicalPlan resolveSchema(LogicalPlan node, LogicalPlan command) {
    if (!(node instanceof UnresolvedNamespace)) {
      return node;
    }
    List<String> name = nameIn(node);
    if (command.nodeName().equals("ShowNamespacesCommand")
        && name.size() == 1
        && isOnlyCatalogOfLibra(name.get(0))) {
      return resolved(new Place(SystemCatalog.NAME, Definition.SYSTEM), List.of());
    }
    return findSchema(name).map(place -> resolved(place, List.of(place.schema()))).orElse(node);
  }

  private static LogicalPlan resolved(Place place, List<String> namespace) {
    return new ResolvedNamespace(place.asCatalog(), Plans.seq(namespace), Plans.map(Map.of()));
  }

  private Optional<Found> findTable(LogicalPlan leaf) {
    List<String> name = nameIn(leaf);
    if (name.size() < 2) {
      return Optional.empty();
    }
    List<String> schema = name.subList(0, name.size() - 1);
    String table = name.get(name.size() - 1);
    Optional<Definition> definition = Definition.named(schema.get(schema.size() - 1), table);
    if (definition.isEmpty()) {
      refuseUnknownTable(schema, table);
    }
    return definition.flatMap(it -> findSchema(schema).map(place -> new Found(place, it)));
  }

  /** Spark's own error would be about a schema {@code libra.system} in the current catalog. */
  private void refuseUnknownTable(List<String> schema, String table) {
    if (schema.size() == 2
        && isOnlyCatalogOfLibra(schema.get(0))
        && findSchema(schema).isPresent()) {
      List<String> known = Definition.in(schema.get(1)).stream().map(Definition::name).toList();
      throw Errors.raise(
          "TABLE_OR_VIEW_NOT_FOUND",
          "42P01",
          "%s has no table `%s`. Its tables are: %s."
              .formatted(String.join(".", schema), table, String.join(", ", known)));
    }
  }

  /** Returns whether a name means Libra's catalog, and no schema of the current catalog. */
  private boolean isOnlyCatalogOfLibra(String name) {
    return SystemCatalog.isNamed(name, session)
        && !SystemCatalog.hasSchema(currentCatalog(), name, session);
  }

  private Optional<Place> findSchema(List<String> name) {
    String schema = name.isEmpty() ? "" : name.get(name.size() - 1);
    if (name.size() > 2 || Definition.in(schema).isEmpty()) {
      return Optional.empty();
    }
    boolean isCatalog =
        name.size() == 1 && session.sessionState().catalogManager().isCatalogRegistered(schema);
    String catalog = name.size() == 2 ? name.get(0) : currentCatalog();
    if (isCatalog || !SystemCatalog.isSystemSchema(catalog, List.of(schema), session)) {
      return Optional.empty();
    }
    String spelling =
        SystemCatalog.isNamed(catalog, session)
            ? SystemCatalog.NAME
            : Catalogs.get(catalog, session).name();
    return Optional.of(new Place(spelling, Definition.in(schema).get(0).schema()));
  }

  /** Inside a view, this is the catalog in which the view was created. */
  private String currentCatalog() {
    return new ObjectNames(session).fullNameInAnalysis(List.of("")).get(0);
  }

  /** Returns the name in an unresolved leaf; empty for other nodes. */
  private static List<String> nameIn(LogicalPlan leaf) {
    Object name =
        leaf instanceof UnresolvedIdentifier object
            ? object.nameParts()
            : NodeField.MULTIPART_IDENTIFIER.of(leaf);
    return name instanceof Seq<?> parts
        ? CollectionConverters.asJava(parts).stream().map(Object::toString).toList()
        : List.of();
  }
}
