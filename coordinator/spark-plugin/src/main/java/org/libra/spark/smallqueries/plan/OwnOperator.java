package org.libra.spark.smallqueries.plan;

import java.util.List;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.SparkPlan;
import scala.Option;
import scala.collection.immutable.Seq;

/** What Scala generates for the case class of an operator that returns the rows of its child. */
public abstract class OwnOperator extends SparkPlan {
  private static final long serialVersionUID = 1;

  private final Seq<Attribute> output;

  OwnOperator(SparkPlan child) {
    output = child.output();
  }

  /** Returns whether a plan is for the task of a small query, or for that of a subquery. */
  public static boolean isInSmallPlan(SparkPlan plan) {
    return plan.exists(OwnOperator.class::isInstance);
  }

  /** Returns the arguments of the public constructor, which Spark calls to copy an operator. */
  abstract List<Object> fields();

  @Override
  public final Seq<Attribute> output() {
    return output;
  }

  /**
   * Returns no link to a logical plan, so that Spark does not apply adaptive execution to the plan.
   * Nor does it shuffle the inputs of a join because of their estimated size.
   */
  @Override
  public final Option<LogicalPlan> logicalLink() {
    return Option.empty();
  }

  @Override
  public final String argString(int maxFields) {
    return "";
  }

  @Override
  public final int productArity() {
    return fields().size();
  }

  @Override
  public final Object productElement(int index) {
    return fields().get(index);
  }

  @Override
  public final boolean canEqual(Object other) {
    return getClass().isInstance(other);
  }

  @Override
  public final boolean equals(Object other) {
    return canEqual(other) && fields().equals(((OwnOperator) other).fields());
  }

  @Override
  public final int hashCode() {
    return fields().hashCode();
  }
}
