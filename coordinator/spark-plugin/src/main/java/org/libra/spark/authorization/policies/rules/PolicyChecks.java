package org.libra.spark.authorization.policies.rules;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.spark.SparkThrowable;
import org.apache.spark.sql.catalyst.expressions.CurrentUser;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.owners.CatalogLookupResult;
import org.libra.spark.authorization.policies.Restriction;
import org.libra.spark.cache.tables.InlineCurrentUser;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.system.SystemTable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.HomeDirectoryOfCaller;
import org.libra.spark.grants.policies.Bindings;
import org.libra.spark.grants.policies.NullOnError;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.request.Caller;

/**
 * Tries policies on their tables. Owners are exempt, so their own queries would show no problem.
 */
public final class PolicyChecks {
  private PolicyChecks() {}

  /**
   * Returns a new policy with its bindings. Throws {@code LIBRA_INVALID_POLICY} unless it works,
   * and Spark's error if there is no such table.
   */
  public static Policy bind(Policy policy) {
    LogicalPlan table = planOf(policy.table());
    try {
      return policy.withBindings(tryOut(policy, table).bindings());
    } catch (Exception error) {
      throw Errors.raise(
          "LIBRA_INVALID_POLICY",
          "42000",
          "The policy " + policy.name() + " is not valid: " + Errors.firstLine(error));
    }
  }

  /**
   * Tries a policy of {@code libra admin apply}, whose tables may be missing. The same file may
   * give the author privileges, so these are checked only when the policy is used.
   */
  public static GrantMessages.PolicyBinding bindFromFile(GrantMessages.Policy message) {
    SparkSession session = PolicyExpressions.cleanSession();
    try {
      return new GrantMessages.PolicyBinding(
          PolicyExpressions.inCleanSession(
              PolicyExpressions.ADMINISTRATOR, () -> bindingsOf(Policy.of(message), session)),
          "");
    } catch (Exception error) {
      boolean isMissing =
          error instanceof SparkThrowable it && "TABLE_OR_VIEW_NOT_FOUND".equals(it.getCondition());
      return new GrantMessages.PolicyBinding("", isMissing ? "" : Errors.firstLine(error));
    }
  }

  private static String bindingsOf(Policy policy, SparkSession session) throws Exception {
    if (!policy.expression().isEmpty()) {
      session.sessionState().sqlParser().parseExpression(policy.expression());
    }
    if (Catalogs.names(session).stream()
        .noneMatch(policy.table().name().get(0)::equalsIgnoreCase)) {
      return "";
    }
    for (Securable table : new ObjectNames(session).spellings(policy.table())) {
      Optional<String> refusal = whyUnfit(table, CatalogAdapter.of(table.name().get(0), session));
      if (refusal.isPresent()) {
        throw new IllegalArgumentException(refusal.get());
      }
      if (CatalogLookupResult.lookUp(table, session).exists()) {
        boolean isStored = Bindings.areUnresolved(policy);
        PolicyNames names =
            tryOut((isStored ? policy : policy.withoutAuthor()).on(table), planOf(table));
        if (isStored) {
          names.requireResolvable();
        }
        return policy.withBindings(names.bindings()).bindings();
      }
    }
    return "";
  }

  /** Says why a table of this name cannot have a policy. */
  public static Optional<String> whyUnfit(Securable table, CatalogAdapter adapter) {
    if (adapter == CatalogAdapter.NONE) {
      return Optional.of(
          "Libra has no adapter for the catalog %s, so it cannot enforce a policy there."
              .formatted(table.name().get(0)));
    }
    if (!table.policyKey().equals(table.lowerCaseName())) {
      return Optional.of("The table of a policy must be named without '@' or '#'.");
    }
    return adapter.names.ambiguity(table.name(), true);
  }

  /**
   * Says why a policy refuses the users whom it restricts. Empty if it works, or waits for its
   * table.
   *
   * @param withDetails whether the text may describe the tables of the policy's subqueries
   */
  public static Optional<String> problemOf(Policy policy, boolean withDetails) {
    try {
      SparkSession session = PolicyExpressions.cleanSession();
      for (Securable table : new ObjectNames(session).spellings(policy.table())) {
        if (CatalogLookupResult.lookUp(table, session).exists()) {
          tryOut(policy.on(table), planOf(table)).requireSameMeaning();
        }
      }
      return Optional.empty();
    } catch (Exception error) {
      return Optional.of(withDetails ? Errors.firstLine(error) : summaryOf(error));
    }
  }

  /** Returns a warning for each broken policy whose subqueries may read in one of these objects. */
  public static List<String> warningsAbout(List<Securable> changed) {
    Caller caller = Caller.current();
    List<String> warnings = new ArrayList<>();
    for (Policy policy : Grants.current().allPolicies) {
      if (changed.stream().anyMatch(it -> it.isInCatalog() && reads(policy, it))) {
        problemOf(policy, caller.isAdmin() || caller.name().equals(policy.author()))
            .ifPresent(
                it ->
                    warnings.add(
                        "Warning: The policy %s does not work, so the users whom it restricts are refused: %s"
                            .formatted(policy.label(), it)));
      }
    }
    return warnings;
  }

  /** Appends {@link #warningsAbout} to the result of a statement that has changed an object. */
  public static String[] withWarnings(String[] rows, Securable changed) {
    return Stream.concat(Stream.of(rows), warningsAbout(List.of(changed)).stream())
        .toArray(String[]::new);
  }

  private static boolean reads(Policy policy, Securable object) {
    String prefix = Bindings.nameOf(object) + ".";
    return Bindings.of(policy)
        .map(it -> it.tables().stream().anyMatch(table -> (table.name() + ".").startsWith(prefix)))
        .orElseGet(() -> Bindings.dependsOn(policy, object, List.of()));
  }

  /** Leaves out Spark's message, which can name what only the policy's author may see. */
  static String summaryOf(Exception error) {
    if (CatalogRefusal.in(error).isPresent()) {
      return "the catalog does not let this user read a table that it uses";
    }
    if (error instanceof PolicyNames.Changed it) {
      return it.summary;
    }
    if (error instanceof SparkThrowable it && it.getCondition() != null) {
      return it.getCondition().equals(Errors.PERMISSION_DENIED)
          ? "its author may not read a table that it uses"
          : it.getCondition();
    }
    return error.getClass() == IllegalArgumentException.class
        ? error.getMessage()
        : error.getClass().getSimpleName();
  }

  private static LogicalPlan planOf(Securable table) {
    return PolicyExpressions.inCleanSession(
        PolicyExpressions.ADMINISTRATOR,
        () -> PolicyExpressions.cleanSession().table(table.fullName()).queryExecution().analyzed());
  }

  private static PolicyNames tryOut(Policy policy, LogicalPlan table) {
    LogicalPlan relation =
        table.find(it -> it instanceof View || VisibleRows.isRelation(it)).getOrElse(() -> table);
    if (!VisibleRows.isRelation(relation)) {
      throw new IllegalArgumentException(
          policy.table() + " is not a table. For a view, put the policy on its underlying tables");
    }
    if (SystemTable.isIn(relation)) {
      throw new IllegalArgumentException(policy.table() + " is a system table");
    }
    return PolicyExpressions.inCleanSession(
        PolicyExpressions.ADMINISTRATOR,
        () -> {
          VisibleRows rows = new VisibleRows(relation);
          PolicyNames names = rows.add(new Restriction(policy, Caller.current()));
          optimize(rows.plan());
          return names;
        });
  }

  /** Lets Spark compute the constants and rewrite the subqueries, for no user and without files. */
  private static void optimize(LogicalPlan rows) {
    SparkSession session = PolicyExpressions.cleanSession();
    LogicalPlan plan =
        Plans.rewriteParts(
                rows,
                it ->
                    it instanceof CurrentUser || it instanceof HomeDirectoryOfCaller
                        ? new NullOnError(it)
                        : it)
            .transformUpWithSubqueries(
                new PlanRewrite<LogicalPlan>(
                    it ->
                        VisibleRows.isRelation(it)
                            ? OpaqueRelation.replace(it, "table", session)
                            : it));
    session.sessionState().optimizer().execute(new InlineCurrentUser(session).apply(plan));
  }
}
