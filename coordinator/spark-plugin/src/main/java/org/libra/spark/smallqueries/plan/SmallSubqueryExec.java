package org.libra.spark.smallqueries.plan;

import java.util.List;
import java.util.Objects;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.execution.BaseSubqueryExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.libra.spark.common.Plans;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;

/**
 * Runs a scalar subquery as a small job, from the statement's own thread. Spark's threads for
 * subqueries can all be waiting for the long statements of others.
 */
public final class SmallSubqueryExec extends BaseSubqueryExec {
  private static final long serialVersionUID = 1;

  private final String name;
  private final transient SparkPlan child;
  private final Seq<Attribute> output;
  private transient InternalRow[] rows;

  public SmallSubqueryExec(String name, SparkPlan child) {
    this.name = name;
    this.child = child;
    output = child.output();
  }

  @Override
  public InternalRow[] executeCollect() {
    if (rows == null) {
      rows = SmallQueryExec.collect(child).toArray(InternalRow[]::new);
    }
    return rows;
  }

  @Override
  public RDD<InternalRow> doExecute() {
    throw new IllegalStateException("a subquery can only be collected");
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public String nodeName() {
    return "Subquery";
  }

  @Override
  public SparkPlan child() {
    return child;
  }

  @Override
  public Seq<Attribute> output() {
    return output;
  }

  @Override
  public Seq<SparkPlan> children() {
    return Plans.seq(child == null ? List.of() : List.of(child));
  }

  @Override
  public SparkPlan withNewChildrenInternal(IndexedSeq<SparkPlan> children) {
    return new SmallSubqueryExec(name, children.head());
  }

  @Override
  public SparkPlan doCanonicalize() {
    return new SmallSubqueryExec(nodeName(), child.canonicalized());
  }

  @Override
  public int productArity() {
    return 2;
  }

  @Override
  public Object productElement(int index) {
    return index == 0 ? name : child;
  }

  @Override
  public boolean canEqual(Object other) {
    return other instanceof SmallSubqueryExec;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof SmallSubqueryExec it
        && name.equals(it.name)
        && Objects.equals(child, it.child);
  }

  @Override
  public int hashCode() {
    return Objects.hash(name, child);
  }
}
