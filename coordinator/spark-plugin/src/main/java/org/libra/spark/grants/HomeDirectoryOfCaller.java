package org.libra.spark.grants;

import java.io.Serializable;
import java.util.List;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.codegen.CodegenContext;
import org.apache.spark.sql.catalyst.expressions.codegen.ExprCode;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.libra.spark.common.BuiltInFunctions;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.policies.OwnExpression;
import org.libra.spark.request.Caller;
import scala.Enumeration;
import scala.collection.immutable.Seq;

/**
 * The function {@code home_directory()}. Like {@code current_user()}, it is replaced before each
 * execution, because one user can resolve a plan that another user runs.
 */
@SuppressWarnings("serial")
public final class HomeDirectoryOfCaller extends OwnExpression implements Serializable {
  private static final String NAME = "home_directory";
  private static final Seq<Enumeration.Value> PATTERNS =
      Plans.seq(List.of(TreePattern$.MODULE$.CURRENT_LIKE()));

  /** Whether the analysis may evaluate the function, as for {@code IDENTIFIER}. */
  private final boolean isConstant;

  /**
   * The caller at resolution. Spark serializes tasks on its scheduler's thread, which has no
   * caller.
   */
  private final Caller resolvedBy = Caller.current();

  public HomeDirectoryOfCaller(boolean isConstant) {
    this.isConstant = isConstant;
  }

  /** Adds the function to Spark's built-in ones. */
  public static void install() {
    BuiltInFunctions.add(NAME, HomeDirectoryOfCaller.class, arguments -> of(arguments, true));
  }

  /** Keeps the analysis in a session from evaluating the function, which would use its user. */
  public static void deferIn(SparkSession session) {
    BuiltInFunctions.addTo(
        session.sessionState().functionRegistry(),
        NAME,
        HomeDirectoryOfCaller.class,
        arguments -> of(arguments, false));
  }

  private static Expression of(Seq<Expression> arguments, boolean isConstant) {
    if (arguments.nonEmpty()) {
      throw Errors.raise(
          "WRONG_NUM_ARGS.WITHOUT_SUGGESTION",
          "42605",
          NAME + " takes no arguments, but got " + arguments.size());
    }
    HomeDirectories homes = HomeDirectories.current();
    if (homes.root().isEmpty()) {
      throw Errors.raise(
          "UNSUPPORTED_FEATURE",
          "0A000",
          "This Spark server has no home directories, because "
              + (homes.problem().isEmpty()
                  ? HomeDirectories.KEY + " is not set"
                  : homes.problem()));
    }
    return new HomeDirectoryOfCaller(isConstant);
  }

  /** Returns the function's value for a user. It is NULL for a user without a name. */
  public static Literal valueFor(Caller user) {
    return Literal.create(
        HomeDirectories.current().homeOf(user.name()).orElse(null), DataTypes.StringType);
  }

  @Override
  protected List<Object> fields() {
    return List.of(isConstant);
  }

  @Override
  protected Expression withChild(Expression child) {
    return this;
  }

  @Override
  public boolean foldable() {
    return isConstant;
  }

  @Override
  public Seq<Enumeration.Value> nodePatterns() {
    return PATTERNS;
  }

  @Override
  public DataType dataType() {
    return DataTypes.StringType;
  }

  @Override
  public String prettyName() {
    return NAME;
  }

  @Override
  public Object eval(InternalRow row) {
    return constantFor(Caller.current()).value();
  }

  @Override
  public ExprCode doGenCode(CodegenContext context, ExprCode result) {
    return constantFor(Caller.current()).doGenCode(context, result);
  }

  /**
   * Gives a task the function's value. Delta Lake resolves a CHECK constraint for each write, and
   * sends it to the tasks without the rule that replaces this function.
   */
  private Object writeReplace() {
    return constantFor(resolvedBy);
  }

  private Literal constantFor(Caller user) {
    if (!isConstant) {
      throw Errors.raise(
          "UNSUPPORTED_FEATURE", "0A000", "In a policy, " + NAME + "() is not a constant");
    }
    return valueFor(user);
  }
}
