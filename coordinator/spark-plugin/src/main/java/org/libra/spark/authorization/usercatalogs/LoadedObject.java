package org.libra.spark.authorization.usercatalogs;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.CommandResult;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.catalyst.streaming.StreamingRelationV2;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2ScanRelation;
import org.libra.spark.authorization.owners.IcebergViews;
import org.libra.spark.authorization.owners.TableObjects;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.TableFormats;
import scala.jdk.javaapi.CollectionConverters;

/**
 * A table or view in a plan, as a catalog with the user's identity has once returned it.
 *
 * @param answer the {@code Table}, or the description of the view
 */
record LoadedObject(LogicalPlan node, CatalogPlugin catalog, Identifier name, Object answer) {
  /**
   * Returns all that a plan reads or describes, also in subqueries and in the queries of commands.
   */
  static List<LoadedObject> allIn(LogicalPlan plan, SparkSession session) {
    List<LoadedObject> found = new ArrayList<>();
    nodesOf(plan).forEach(node -> of(node, session).ifPresent(found::add));
    return found;
  }

  /**
   * Returns any catalog with the user's identity that the plan uses. Iceberg's data source also
   * loads tables for which Spark names no catalog, or another one.
   */
  static Optional<String> anyCatalogIn(LogicalPlan plan, SparkSession session) {
    return nodesOf(plan).stream()
        .flatMap(
            node ->
                of(node, session)
                    .map(it -> it.catalog.name())
                    .or(() -> sourceOf(node, session))
                    .stream())
        .findFirst();
  }

  private static Optional<String> sourceOf(LogicalPlan node, SparkSession session) {
    if (node instanceof CreateTempViewUsing view
        && Source.named(view.provider(), session).adapter() == SourceAdapter.ICEBERG) {
      // The command loads its table only when it runs. A path without a slash is a name.
      ParserInterface parser = session.sessionState().sqlParser();
      return CollectionConverters.asJava(view.options()).entrySet().stream()
          .filter(it -> it.getKey().equalsIgnoreCase("path") && !it.getValue().contains("/"))
          .map(it -> Errors.orThrow(() -> parser.parseMultipartIdentifier(it.getValue())))
          .map(it -> new ObjectNames(session).fullName(CollectionConverters.asJava(it)).get(0))
          .filter(UserCatalogs::isUserCatalog)
          .findFirst();
    }
    Table table =
        node instanceof LeafNode && NodeField.TABLE.of(node) instanceof Table it ? it : null;
    return Optional.ofNullable(table)
        .filter(TableFormats::isIcebergObject)
        .map(it -> StringUtils.substringBefore(it.name(), "."))
        .filter(UserCatalogs::isUserCatalog)
        // Iceberg's procedures cache lists of files, which no query of a user can match.
        .filter(it -> !CallStack.isInDeltaOrIceberg());
  }

  private static List<LogicalPlan> nodesOf(LogicalPlan plan) {
    if (UserCatalogs.names().isEmpty()) {
      return List.of();
    }
    List<LogicalPlan> found = new ArrayList<>();
    Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
    Deque<Object> open = new ArrayDeque<>(List.of(plan));
    while (!open.isEmpty()) {
      // Skip a CommandResult, because its command has already run.
      if (open.pop() instanceof LogicalPlan node
          && !(node instanceof CommandResult)
          && seen.add(node)) {
        found.add(node instanceof DataSourceV2ScanRelation scan ? scan.relation() : node);
        open.addAll(CollectionConverters.asJava(node.children()));
        open.addAll(CollectionConverters.asJava(node.innerChildren()));
        open.addAll(CollectionConverters.asJava(node.subqueries()));
      }
    }
    return found;
  }

  static Optional<LoadedObject> of(Object node, SparkSession session) {
    LoadedObject object = null;
    if (node instanceof DataSourceV2Relation it
        && it.catalog().isDefined()
        && it.identifier().isDefined()) {
      object = new LoadedObject(it, it.catalog().get(), it.identifier().get(), it.table());
    } else if (node instanceof StreamingRelationV2 it
        && it.catalog().isDefined()
        && it.identifier().isDefined()) {
      object = new LoadedObject(it, it.catalog().get(), it.identifier().get(), it.table());
    } else if (node instanceof ResolvedTable it) {
      object = new LoadedObject(it, it.catalog(), it.identifier(), it.table());
    } else if (node instanceof View it && IcebergViews.isInUserCatalog(it.desc())) {
      List<String> name = TableObjects.of(it.desc(), session).name();
      object =
          new LoadedObject(
              it, Catalogs.get(name.get(0), session), Catalogs.identifier(name), it.desc());
    }
    return Optional.ofNullable(object).filter(it -> UserCatalogs.isUserCatalog(it.catalog.name()));
  }

  @Override
  public String toString() {
    return Securable.table(catalog, name, null).fullName();
  }
}
