package org.libra.spark.authorization.statements;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.owners.CatalogLookupResult;
import org.libra.spark.authorization.owners.OwnedObjects;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;

/**
 * Answers {@code SHOW GRANTS}. The coordinator's {@code privileges/reasons.rs} gives the same
 * reasons in the same words.
 */
public final class ShowGrants {
  /** The columns that dbt expects. */
  private static final StructType COLUMNS =
      new StructType()
          .add("Principal", DataTypes.StringType)
          .add("ActionType", DataTypes.StringType)
          .add("ObjectType", DataTypes.StringType)
          .add("ObjectKey", DataTypes.StringType);

  private final SparkSession session;
  private final Grants grants = Grants.current();
  private final Caller caller = Caller.current();

  /** The object after {@code ON}; null for all objects. */
  private final Securable object;

  ShowGrants(SparkSession session, Securable object) {
    this.session = session;
    this.object = object;
  }

  /** Returns what {@code SHOW GRANTS ON} an object shows the caller. */
  public static Set<Grants.Grant> visibleOn(Securable object, SparkSession session) {
    return new ShowGrants(session, object).visibleGrants();
  }

  LogicalPlan ofAllUsers() {
    return result(visibleGrants().stream().map(ShowGrants::row).toList(), COLUMNS);
  }

  /** Returns the owners, and the grants that the caller may see. */
  private Set<Grants.Grant> visibleGrants() {
    boolean seesAll = seesAll();
    // The owner is no secret, because permission errors name that user too.
    Set<Grants.Grant> shown = new LinkedHashSet<>(object == null ? List.of() : owners());
    grantsOnObject()
        .filter(it -> seesAll || caller.principals().contains(it.principal()))
        .forEach(shown::add);
    return shown;
  }

  /** Lists all that a user may do, and why. */
  LogicalPlan ofUser(String name) {
    boolean isCaller = name.equals(caller.name());
    if (!isCaller && !seesAll()) {
      throw Errors.permissionDenied(
          caller.name()
              + " may not see the privileges of "
              + name
              + ". Ask an administrator. For an object that you own, use"
              + " SHOW GRANTS FOR USER … ON object.");
    }
    if (object != null && object.isInUserCatalog()) {
      return result(
          List.of(decidedBy(object.name().get(0), name)),
          COLUMNS.add("Reason", DataTypes.StringType));
    }
    if (grants.ranger != null) {
      String text =
          "Ranger controls access to tables and schemas; SHOW GRANTS lists only the"
              + " privileges PATH, PYTHON and CODE";
      return result(List.of(warning(name, text)), COLUMNS.add("Reason", DataTypes.StringType));
    }
    Caller user = isCaller ? caller : grants.lookUpUser(name);
    List<Row> rows = generalRows(user);
    List<Grants.Grant> owned;
    if (object == null) {
      UserCatalogs.names().stream().sorted().forEach(it -> rows.add(decidedBy(it, name)));
      OwnedObjects search = new OwnedObjects(name, session);
      owned = search.asGrants();
      // The errors of a catalog can name tables that a user may not see.
      search.problems.stream()
          .map(it -> caller.isAdmin() ? it : "Spark cannot read the owners of some objects")
          .distinct()
          .forEach(it -> rows.add(warning(name, it)));
    } else {
      owned = owners().stream().filter(it -> it.principal().equals(name)).toList();
    }
    owned.forEach(it -> rows.add(row(it, name + " owns " + it.object())));
    grantsOnObject()
        .filter(it -> user.principals().contains(it.principal()))
        .filter(it -> !it.object().isInUserCatalog())
        .forEach(it -> rows.add(row(it, reason(it, name))));
    return result(rows, COLUMNS.add("Reason", DataTypes.StringType));
  }

  /** Returns the rows about a user that apply to all objects, such as being an administrator. */
  private List<Row> generalRows(Caller user) {
    String name = user.name();
    List<Row> rows = new ArrayList<>();
    if (grants.isDisabled(name)) {
      rows.add(warning(name, name + " is disabled, and can use no privilege"));
    } else if (user != caller && grants.isUnknownUser(name)) {
      rows.add(warning(name, "Libra knows no user `" + name + "`"));
    }
    if (grants.mode != Grants.Mode.ON) {
      rows.add(
          RowFactory.create(
              "everyone",
              "ALL",
              "",
              "",
              "the setting `authorization` is not `on`, so everybody may use all tables"));
    }
    if (user.isAdmin()) {
      rows.add(RowFactory.create(name, "ALL", "", "", name + " is an administrator"));
    }
    return rows;
  }

  private static String reason(Grants.Grant grant, String user) {
    Securable on = grant.object();
    String what =
        switch (on.kind()) {
          case CODE -> grant.privilege().name();
          case PATH -> "PATH ON PATH " + on;
          default -> grant.privilege() + " ON " + on;
        };
    return grant.principal().startsWith("group ")
        ? user + " is in the " + grant.principal() + ", which was granted " + what
        : grant.principal() + " was granted " + what;
  }

  private boolean seesAll() {
    return caller.isAdmin()
        || (object != null && RequiredPrivileges.missingToManage(object, session).isEmpty());
  }

  private List<Grants.Grant> owners() {
    return CatalogLookupResult.lookUp(object, session).owners();
  }

  private Stream<Grants.Grant> grantsOnObject() {
    if (object == null) {
      return grants.allGrants.stream();
    }
    boolean isUnknown =
        object.isInCatalog()
            && CatalogAdapter.of(object.name().get(0), session) == CatalogAdapter.NONE;
    List<Securable> keys = (isUnknown ? object.catalog() : object).grantKeysOfSelfAndParents();
    return grants.allGrants.stream().filter(it -> keys.contains(it.object().grantKey()));
  }

  private static Row row(Grants.Grant grant, String... more) {
    Securable on = grant.object();
    Stream<String> values =
        Stream.of(grant.principal(), grant.privilege().name(), on.kind().name(), on.fullName());
    return RowFactory.create(Stream.concat(values, Stream.of(more)).toArray());
  }

  private static Row decidedBy(String catalog, String user) {
    return warning(
        user, "the catalog " + catalog + " has identity: user, and keeps its own permissions");
  }

  private static Row warning(String user, String text) {
    return RowFactory.create(user, "", "", "", "Warning: " + text);
  }

  private LogicalPlan result(List<Row> rows, StructType columns) {
    return session.createDataFrame(rows, columns).queryExecution().analyzed();
  }
}
