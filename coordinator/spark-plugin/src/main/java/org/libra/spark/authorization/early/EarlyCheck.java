package org.libra.spark.authorization.early;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.spark.JobArtifactSet;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.execution.command.ResetCommand;
import org.apache.spark.sql.execution.command.SetCommand;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.authorization.owners.CatalogEntry;
import org.libra.spark.authorization.owners.IcebergViews;
import org.libra.spark.authorization.owners.PresentOwners;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.ViewScope;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;
import org.libra.spark.session.settings.Environment;

/**
 * Checks the sources, paths and tables of a plan before Spark resolves them. The analysis lists
 * directories, reads files and connects to databases, and its errors quote what it has found.
 * {@link PrivilegeCheck} still checks the whole plan afterwards.
 *
 * <p>Spark runs this rule again for each subquery, view, SQL function and {@code IDENTIFIER}
 * clause. It also runs after each round of the analysis, for the nodes that other rules have added.
 */
public record EarlyCheck(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    PrivilegeCheck.advanceGrantsBeforeAnalysis();
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    List<ViewScope.Level> views = ViewScope.around(plan);
    if (grants.protectsCatalogTokens()) {
      ClassFunctionGuard.install(session.sessionState().catalog(), this::checkClassFunction);
    }
    if (!grants.requiresPrivilegeCheck(caller)) {
      return plan;
    }
    if (!views.isEmpty() && grants.hidesDataFrom(caller)) {
      RequestContext.disclosureOfThread().enterView(views.get(0).name());
    }
    boolean mayRunCode = grants.allows(RequiredPrivilege.toRunCode(caller));
    if (mayRunCode && !views.isEmpty() && grants.protectsCatalogTokens()) {
      // Code in a view needs its author's CODE, not the reader's. This throws if it finds code.
      new UnresolvedPlan(plan, userOf(views, grants), session);
    }
    if (caller.isAdmin() && !caller.hasReadOnlyToken()) {
      return plan;
    }
    if (!mayRunCode) {
      checkSettings(plan, grants, caller);
      if (grants.isEnforcedFor(caller)) {
        keepUploadsFromPython();
      }
    }
    UnresolvedPlan needs = new UnresolvedPlan(plan, caller, session);
    if (!views.isEmpty() && !needs.missing().isEmpty()) {
      needs = new UnresolvedPlan(plan, userOf(views, grants), session);
    }
    List<RequiredPrivilege> missing = needs.missing();
    if (missing.isEmpty()) {
      return plan;
    }
    // The check of a command such as REFRESH TABLE does not cover the text of its view.
    boolean isInView = !views.isEmpty() || plan.exists(it -> it instanceof View && !it.resolved());
    if (isInView || needs.lacksFileOfFunction() || !PrivilegeCheck.isInternalPlan()) {
      PrivilegeCheck.refuse(missing, grants, caller);
    }
    return plan;
  }

  /**
   * Requires CODE for a function that is implemented by a class. Its creator may have stored it
   * from a server of their own, where their grant of CODE is in effect.
   */
  private void checkClassFunction() {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    if (grants.protectsCatalogTokens() && grants.requiresPrivilegeCheck(caller)) {
      RequiredPrivileges needs = new RequiredPrivileges(session, grants);
      needs.needCode(userOf(ViewScope.current(), grants));
      List<RequiredPrivilege> missing = needs.missingPrivileges();
      if (!missing.isEmpty()) {
        PrivilegeCheck.refuse(missing, grants, caller);
      }
    }
  }

  /** Returns the owner of the innermost view that has one; otherwise the caller. */
  private Caller userOf(List<ViewScope.Level> views, Grants grants) {
    for (ViewScope.Level view : views) {
      CatalogTable description = view.description();
      if (description != null && IcebergViews.isInUserCatalog(description)) {
        break;
      }
      if (description == null && UnresolvedNames.isFullName(view.name(), session)) {
        Securable name = new ObjectNames(session).table(List.of(view.name().split("\\.")));
        CatalogPlugin catalog = Catalogs.get(name.name().get(0), session);
        Identifier identifier = Catalogs.identifier(name.name());
        description =
            PresentOwners.isInMetastore(catalog, identifier, session)
                ? StatementLookups.record(Catalogs.inMetastore(identifier), session)
                : CatalogEntry.load(name, session).inMetastore();
      }
      String owner = description == null ? null : PresentOwners.userOfView(description, session);
      if (owner != null && !owner.isEmpty()) {
        return grants.lookUpUser(owner);
      }
    }
    return Caller.current();
  }

  /** A session can have a setting from its creation, or from before authorization was turned on. */
  private void checkSettings(LogicalPlan plan, Grants grants, Caller caller) {
    if (plan instanceof ResetCommand) {
      return;
    }
    List<RequiredPrivilege> missing = new ArrayList<>();
    Map<String, String> settings = SQLConf.get().settings();
    synchronized (settings) {
      settings.forEach(
          (key, value) -> {
            if (Environment.isReadBySetting(key, value, session)) {
              missing.addAll(
                  Environment.missingToRead("the setting " + key + " (RESET removes it)", caller));
            }
          });
    }
    if (plan instanceof SetCommand set
        && set.kv().exists(it -> it._2().isEmpty() && Environment.isShownBy(it._1(), session))) {
      missing.addAll(Environment.missingToRead("the setting " + set.kv().get()._1(), caller));
    }
    if (!missing.isEmpty()) {
      PrivilegeCheck.refuse(missing, grants, caller);
    }
  }

  /**
   * Makes Spark look for Python data sources without the session's uploads, which may be older than
   * a REVOKE. Any unknown source name starts that search, which imports modules. Spark searches
   * only once.
   */
  private void keepUploadsFromPython() {
    SparkContext context = session.sparkContext();
    String id = session.sessionUUID();
    if (context.addedFiles().contains(id) || context.addedArchives().contains(id)) {
      findDataSourcesWithoutUploads(session);
    }
  }

  /**
   * Makes Spark search for Python data sources now. All users share the result, so call this before
   * an upload too.
   */
  static void findDataSourcesWithoutUploads(SparkSession session) {
    JobArtifactSet.withActiveJobArtifactState(
        null, () -> session.sessionState().dataSourceManager().dataSourceExists(""));
  }
}
