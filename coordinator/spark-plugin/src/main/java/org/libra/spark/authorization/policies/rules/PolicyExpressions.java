package org.libra.spark.authorization.policies.rules;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext$;
import org.apache.spark.sql.catalyst.analysis.RelationTimeTravel;
import org.apache.spark.sql.catalyst.analysis.SQLScalarFunction;
import org.apache.spark.sql.catalyst.analysis.SQLTableFunction;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.CurrentCatalog;
import org.apache.spark.sql.catalyst.expressions.CurrentDatabase;
import org.apache.spark.sql.catalyst.expressions.CurrentTimeZone;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.expressions.UserDefinedExpression;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias$;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedWith;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.authorization.privileges.TableUses;
import org.libra.spark.cache.tables.SharedOptions;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.HomeDirectoryOfCaller;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.request.Caller;
import org.libra.spark.session.settings.OperatorSession;
import org.libra.spark.write.load.UploadedFiles;
import scala.Option;
import scala.collection.immutable.Seq;

/**
 * Resolves the text of a filter or mask.
 *
 * <p>This happens in a session that no user can reach. So the reader's temporary views, functions,
 * variables and settings cannot change what the text means.
 */
final class PolicyExpressions {
  /** Ranger's policies have no author. Its administrators may read all tables. */
  static final Caller ADMINISTRATOR = new Caller("", List.of(""), true, true, false, false);

  private static SparkSession cleanSession;

  /** The {@link OperatorSession} at the time when the clean session was created. */
  private static SparkSession ofOperator;

  private PolicyExpressions() {}

  static synchronized SparkSession cleanSession() {
    SparkSession present = OperatorSession.get();
    if (ofOperator != present) {
      cleanSession = OperatorSession.create();
      // Only the server's own default catalog completes the names in a policy.
      String key = SQLConf.DEFAULT_CATALOG().key();
      cleanSession
          .conf()
          .set(key, present.sparkContext().conf().get(key, Catalogs.SESSION_CATALOG));
      // A policy is resolved for its author, but must have the home directory of its reader.
      HomeDirectoryOfCaller.deferIn(cleanSession);
      ofOperator = present;
    }
    return cleanSession;
  }

  /**
   * Returns the expression of a policy over these columns. It never fails on a row.
   *
   * @param type the type of the masked column; null for a filter
   * @param names gets the names that the expression uses
   * @throws IllegalArgumentException if a policy may not do what the text does. Spark's errors and
   *     those of the author's privileges pass unchanged
   */
  static Expression resolve(
      Policy policy, Seq<Attribute> columns, DataType type, PolicyNames names) {
    Caller author =
        policy.author().isEmpty() ? ADMINISTRATOR : Grants.current().lookUpUser(policy.author());
    return inCleanSession(author, () -> resolve(policy, columns, type, names, cleanSession()));
  }

  /** Does some work for a user, with the server's settings. */
  static <T> T inCleanSession(Caller user, Callable<T> work) {
    SparkSession session = cleanSession();
    // A new context keeps the names of an enclosing view and the variables of a script out.
    return user.call(
        () ->
            session.withActive(
                () ->
                    SQLConf.withExistingConf(
                        session.sessionState().conf(),
                        () ->
                            AnalysisContext$.MODULE$.withNewAnalysisContext(
                                () -> CallStack.asUsersText(() -> Errors.orThrow(work))))));
  }

  private static Expression resolve(
      Policy policy, Seq<Attribute> columns, DataType type, PolicyNames names, SparkSession session)
      throws Exception {
    List<String> table = policy.table().name();
    LogicalPlan rows =
        SubqueryAlias$.MODULE$.apply(
            Plans.seq(table), LocalRelation.fromExternalRows(columns, Plans.seq(List.of())));
    Expression parsed = session.sessionState().sqlParser().parseExpression(policy.expression());
    LogicalPlan query =
        type == null
            ? new Filter(parsed, rows)
            : new Project(
                Plans.seq(
                    List.of(
                        Plans.alias(
                            new Cast(parsed, type, Option.empty()),
                            "mask",
                            NamedExpression.newExprId()))),
                rows);
    LogicalPlan analyzed =
        session
            .sessionState()
            .executePlan(qualified(query, table), CommandExecutionMode.SKIP())
            .analyzed();
    names.add(parsed, analyzed, check(analyzed, table, session));
    Expression expression =
        analyzed
            .transformUpWithSubqueries(
                new PlanRewrite<LogicalPlan>(it -> TextInSpark.of(ReaderSettings.withoutCache(it))))
            .expressions()
            .head();
    return SafeExpressions.withoutErrors(
        Plans.rewriteParts(
            expression instanceof Alias it ? it.child() : expression,
            part -> withValueOfServer(part, session)));
  }

  /**
   * Replaces the current time zone, schema or catalog with the server's value. Spark's optimizer
   * would take it from the reader's session.
   */
  private static Expression withValueOfServer(Expression part, SparkSession session) {
    String value = null;
    if (part instanceof CurrentTimeZone) {
      value = session.sessionState().conf().sessionLocalTimeZone();
    } else if (part instanceof CurrentDatabase) {
      value = session.catalog().currentDatabase();
    } else if (part instanceof CurrentCatalog) {
      value = session.catalog().currentCatalog();
    }
    return value == null ? part : Literal.create(value, part.dataType());
  }

  /** Looks for a table without a schema in the schema of the policy's table. */
  private static LogicalPlan qualified(LogicalPlan query, List<String> table) {
    return query.transformUpWithSubqueries(
        new PlanRewrite<LogicalPlan>(node -> qualifiedNode(node, table)));
  }

  /** Also refuses the nodes that the analysis would remove or act on. */
  private static LogicalPlan qualifiedNode(LogicalPlan node, List<String> table) {
    require(!(node instanceof UnresolvedWith), "WITH");
    require(!UploadedFiles.isCall(node), "an uploaded file");
    if (node instanceof RelationTimeTravel version) {
      // Refuse a subquery here, because the analysis would run it with the author as
      // current_user().
      require(
          !Plans.hasExpression(node, SubqueryExpression.class::isInstance),
          "a subquery in TIMESTAMP AS OF");
      // The table is not a child of this node.
      return CaseClass.copy(version, "relation", qualifiedNode(version.relation(), table));
    }
    if (!(node instanceof UnresolvedRelation it && it.multipartIdentifier().size() == 1)) {
      return node;
    }
    List<String> name = new ArrayList<>(table.subList(0, table.size() - 1));
    name.add(it.multipartIdentifier().head());
    return CaseClass.copy(it, "multipartIdentifier", Plans.seq(name));
  }

  private static TableUses check(LogicalPlan query, List<String> ownTable, SparkSession session) {
    Grants grants = Grants.current();
    RequiredPrivileges needs = new RequiredPrivileges(session, grants);
    needs.uses().recordAlways();
    needs.add(query, Caller.current());
    require(!needs.runsCode(), "code");
    for (LogicalPlan node : Plans.allNodes(query)) {
      require(!(node instanceof View), "a view");
      require(!SharedOptions.hasFilesOfAnotherRead(node), "the files of a read with other options");
      require(
          !(node instanceof SQLTableFunction)
              && !Plans.hasExpression(node, PolicyExpressions::isUserFunction),
          "a function that is not built in");
      require(!Plans.hasExpression(node, it -> !it.deterministic()), "a random value");
      Optional<Securable> table = needs.uses().tableOf(node);
      require(
          table
              .filter(it -> it.name().equals(ownTable) || !grants.policiesOn(it).isEmpty())
              .isEmpty(),
          "a table with policies");
    }
    require(
        (query instanceof Filter || query instanceof Project)
            && query.expressions().size() == 1
            && query.children().head() instanceof SubqueryAlias,
        "an aggregate, a window or a generator outside of a subquery");
    // The analysis does not check the privileges inside a command or a view of the reader.
    List<RequiredPrivilege> missing = needs.missing();
    if (!missing.isEmpty()) {
      throw Errors.permissionDenied(PrivilegeCheck.message(missing, Caller.current()));
    }
    return needs.uses();
  }

  private static boolean isUserFunction(Expression expression) {
    return expression instanceof SQLScalarFunction || expression instanceof UserDefinedExpression;
  }

  private static void require(boolean isAbsent, String what) {
    if (!isAbsent) {
      throw new IllegalArgumentException(
          "it uses " + what + "; only built-in functions and tables without policies are allowed");
    }
  }
}
