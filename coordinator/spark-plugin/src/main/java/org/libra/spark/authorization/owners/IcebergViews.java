package org.libra.spark.authorization.owners;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.commons.codec.digest.DigestUtils;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.GetColumnByOrdinal;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.UpCast;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias$;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructField;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.ViewScope;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.MetricViewNodes;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.compat.TableFormats.IcebergView;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Resolves a view of Iceberg as Spark resolves its own views, while privileges are checked.
 *
 * <p>Iceberg pastes the query into the reader's plan, where it gets the reader's settings,
 * variables and functions. Such a text cannot have its owner's privileges. So this rule runs before
 * Iceberg's, and makes a {@link View} node.
 *
 * <p>A view keeps its property {@code owner} when another engine replaces its query. So the query
 * has a user's privileges only if Libra has recorded that user for exactly this query.
 */
public record IcebergViews(SparkSession session) implements PlanRule {
  /**
   * Marks each CatalogTable that this rule creates. The mark is in {@code unsupportedFeatures},
   * which no catalog stores.
   */
  private static final String MARK = "libra.icebergView";

  private static final String ID = "libra.id";
  private static final String USER = "libra.user";

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (plan.resolved() || !Grants.current().requiresPrivilegeCheck(Caller.current())) {
      return plan;
    }
    return plan.resolveOperatorsUp(
        new PlanRewrite<LogicalPlan>(
            node -> node instanceof UnresolvedRelation relation ? resolve(relation) : node));
  }

  private LogicalPlan resolve(UnresolvedRelation relation) {
    List<String> written = CollectionConverters.asJava(relation.multipartIdentifier());
    if (AnalysisContext.get().catalogAndNamespace().isEmpty()
        && session.sessionState().catalog().isTempView(relation.multipartIdentifier())) {
      return relation;
    }
    List<String> name = new ObjectNames(session).fullNameInAnalysis(written);
    Optional<LogicalPlan> view = load(name);
    List<String> nameOfReader = new ObjectNames(session).fullName(written);
    if (view.isEmpty() && !nameOfReader.equals(name) && load(nameOfReader).isPresent()) {
      // Iceberg's rule would put a view of the reader's choice into another user's view.
      throw Errors.throwUnchecked(new NoSuchTableException(Plans.seq(name)));
    }
    return view.orElse(relation);
  }

  private Optional<LogicalPlan> load(List<String> name) {
    Identifier identifier = Catalogs.identifier(name);
    return Catalogs.find(name.get(0), session)
        .filter(catalog -> CatalogAdapter.of(catalog).isIceberg())
        .flatMap(
            catalog ->
                TableFormats.icebergView(catalog, identifier)
                    .map(view -> resolve(Securable.table(catalog, identifier, null), view)));
  }

  private LogicalPlan resolve(Securable object, IcebergView view) {
    String id = idOf(view.query(), view.context());
    String user = Grants.current().recordedOwner(object, id);
    // Iceberg stores no settings with a view.
    boolean isOfOthers = !user.isEmpty() && !user.equals(Caller.current().name());
    SQLConf settings =
        (isOfOthers ? SparkSession.getDefaultSession().get() : session).sessionState().conf();
    LogicalPlan query =
        SQLConf.withExistingConf(
            settings,
            () ->
                Errors.orThrow(() -> session.sessionState().sqlParser().parseQuery(view.query())));
    List<NamedExpression> columns = new ArrayList<>();
    for (StructField column : view.columns().fields()) {
      Expression value =
          new UpCast(
              new GetColumnByOrdinal(columns.size(), column.dataType()),
              column.dataType(),
              Plans.seq(List.of()));
      columns.add(
          new Alias(
              value,
              column.name(),
              NamedExpression.newExprId(),
              Plans.seq(List.of()),
              Option.apply(column.metadata()),
              Plans.seq(List.of())));
    }
    View unresolved =
        CaseClass.create(
            View.class,
            Map.of(
                "desc",
                describe(object, view, user, settings),
                "isTempView",
                false,
                "child",
                new Project(Plans.seq(columns), query)));
    return SubqueryAlias$.MODULE$.apply(
        Plans.seq(object.name()),
        MetricViewNodes.resolve(
            unresolved,
            session.sessionState().analyzer(),
            (child, resolver) -> {
              ViewScope.enter(unresolved.desc());
              return resolver.apply(child);
            }));
  }

  private static CatalogTable describe(
      Securable object, IcebergView view, String user, SQLConf settings) {
    List<String> context = view.context();
    Map<String, String> properties =
        new HashMap<>(
            CollectionConverters.asJava(
                CatalogTable.catalogAndNamespaceToProps(
                    context.get(0), Plans.seq(context.subList(1, context.size())))));
    properties.put(ID, idOf(view.query(), context));
    properties.put(USER, user);
    String prefix = CatalogTable.VIEW_SQL_CONFIG_PREFIX();
    CollectionConverters.asJava(settings.getAllConfs())
        .forEach(
            (key, value) -> {
              if (settings.isModifiable(key)) {
                properties.put(prefix + key, value);
              }
            });
    properties.put(prefix + SQLConf.ANSI_ENABLED().key(), String.valueOf(settings.ansiEnabled()));
    properties.put(
        prefix + SQLConf.SESSION_LOCAL_TIMEZONE().key(), settings.sessionLocalTimeZone());
    Identifier name = Catalogs.identifier(object.name());
    // A TableIdentifier cannot hold a nested schema, so store the name's parts after the mark.
    List<String> markAndName = Stream.concat(Stream.of(MARK), object.name().stream()).toList();
    return CaseClass.create(
        CatalogTable.class,
        Map.of(
            "identifier",
                new TableIdentifier(
                    name.name(),
                    Option.apply(String.join(".", name.namespace())),
                    Option.apply(object.name().get(0))),
            "tableType", CatalogTableType.VIEW(),
            "storage", CatalogStorageFormat.empty(),
            "schema", view.columns(),
            "owner", ownerOf(object, view),
            "createTime", 0L,
            "viewText", Option.apply(view.query()),
            "properties",
                scala.collection.immutable.Map.from(CollectionConverters.asScala(properties)),
            "unsupportedFeatures", Plans.seq(markAndName)));
  }

  /** Returns a digest of all that decides what a view reads. */
  static String idOf(String query, List<String> context) {
    return DigestUtils.sha256Hex(context.stream().map(Securable::quoted).toList() + query);
  }

  /** Returns who may manage a view; empty if nobody is known. */
  static String ownerOf(Securable object, IcebergView view) {
    String recorded = Grants.current().recordedOwner(object, idOf(view.query(), view.context()));
    return recorded.isEmpty() && !object.isInUserCatalog()
        ? view.properties().getOrDefault(TableCatalog.PROP_OWNER, "")
        : recorded;
  }

  /** Returns whether a view is in a catalog with the user's identity. */
  public static boolean isInUserCatalog(CatalogTable view) {
    return view.identifier().catalog().exists(UserCatalogs::isUserCatalog);
  }

  static boolean isDescription(CatalogTable entry) {
    return entry.unsupportedFeatures().headOption().contains(MARK);
  }

  static Securable objectOf(CatalogTable description) {
    List<String> markAndName = CollectionConverters.asJava(description.unsupportedFeatures());
    return Securable.catalogObject(
        Securable.Kind.TABLE, markAndName.subList(1, markAndName.size()), description.owner());
  }

  /** Returns the user whose privileges apply to the planned query; empty for the reader. */
  static String userOf(CatalogTable description) {
    String user =
        Grants.current().recordedOwner(objectOf(description), description.properties().apply(ID));
    // If the owner has changed since planning, the plan may have the reader's settings. Then use
    // the reader's privileges.
    return user.equals(description.properties().apply(USER)) ? user : "";
  }
}
