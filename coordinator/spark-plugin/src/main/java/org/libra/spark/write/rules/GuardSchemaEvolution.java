package org.libra.spark.write.rules;

import java.util.ArrayList;
import java.util.List;
import java.util.function.BiConsumer;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.MergeIntoTable;
import org.apache.spark.sql.catalyst.plans.logical.ParsedStatement;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.commands.SchemaChanges;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.write.WriteAttempts;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks and records a write WITH SCHEMA EVOLUTION before Spark's analyzer alters its table.
 *
 * <p>Spark alters the table as soon as the target and the source are resolved, which can be in the
 * first round of the analysis. The rules of extensions run only at the end of a round. So {@link
 * #holdSources} keeps the source unresolved, and this rule releases it. From then on, this rule
 * sees each state of the write before Spark acts on it.
 *
 * @param check gets the whole plan, and throws if its user may not run it
 */
public record GuardSchemaEvolution(
    SparkSession session, BiConsumer<LogicalPlan, SparkSession> check) implements PlanRule {

  /** Holds back the source of each write that has the clause. Call this before the analysis. */
  public static LogicalPlan holdSources(LogicalPlan plan) {
    return withSources(plan, true);
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    List<LogicalPlan> writes = writesIn(plan);
    if (writes.stream().noneMatch(SchemaChanges::hasClause)) {
      return plan;
    }
    // A statement can have several INSERT clauses, and the check needs all of them.
    LogicalPlan released =
        writes.stream().allMatch(GuardSchemaEvolution::hasResolvedInputs)
            ? withSources(plan, false)
            : plan;
    List<LogicalPlan> evolving =
        writesIn(released).stream()
            .filter(write -> SchemaChanges.isPendingInAnalyzer(write, session))
            .toList();
    if (!evolving.isEmpty()) {
      check.accept(released, session);
      refuseIfOnlyInspected();
      evolving.forEach(write -> WriteAttempts.current().recordCommand(isInUserCatalog(write)));
      WriteAttempts.beginChangeBeforeCommit();
    }
    return released;
  }

  /** Refuses to explain a write for which Iceberg would commit a schema in the optimizer. */
  public static void beforeExecution(LogicalPlan plan, SparkSession session) {
    if (Plans.commands(plan).stream()
        .anyMatch(command -> SchemaChanges.isPendingInOptimizer(command, session))) {
      refuseIfOnlyInspected();
    }
  }

  private static void refuseIfOnlyInspected() {
    // EXPLAIN plans its statement while it runs itself.
    String id = DriverContext.localProperty(SQLExecution.EXECUTION_ID_KEY());
    QueryExecution running = id == null ? null : SQLExecution.getQueryExecution(Long.parseLong(id));
    if ((running != null && running.logical() instanceof ExplainCommand)
        || DriverContext.localProperty(DriverContext.ANALYSIS_PROPERTY) != null) {
      throw Errors.raise(
          "UNSUPPORTED_FEATURE",
          "0A000",
          "This write cannot be explained or analyzed without running it, because Spark would"
              + " change the schema of its table. Change the schema with ALTER TABLE first, or run"
              + " the statement.");
    }
  }

  private static boolean isInUserCatalog(LogicalPlan write) {
    return targetOf(write).collectLeaves().head() instanceof DataSourceV2Relation relation
        && relation.catalog().exists(catalog -> UserCatalogs.isUserCatalog(catalog.name()));
  }

  private static boolean isWrite(LogicalPlan node) {
    return node instanceof MergeIntoTable
        || node instanceof V2WriteCommand
        || (node instanceof ParsedStatement && sourceOf(node) != null && targetOf(node) != null);
  }

  /** Each round of each analysis looks for writes, and a query can have thousands of nodes. */
  private static boolean mayContainWrite(LogicalPlan node) {
    return !node.analyzed() && !(node instanceof Project);
  }

  private static List<LogicalPlan> writesIn(LogicalPlan node) {
    List<LogicalPlan> writes = new ArrayList<>();
    if (mayContainWrite(node) && isWrite(node)) {
      writes.add(node);
    } else if (mayContainWrite(node)) {
      node.children().foreach(child -> writes.addAll(writesIn(child)));
    }
    return writes;
  }

  private static LogicalPlan targetOf(LogicalPlan write) {
    return write instanceof MergeIntoTable merge
        ? merge.targetTable()
        : NodeField.TABLE.of(write) instanceof LogicalPlan table ? table : null;
  }

  private static LogicalPlan sourceOf(LogicalPlan write) {
    return write instanceof MergeIntoTable merge
        ? merge.sourceTable()
        : NodeField.QUERY.of(write) instanceof LogicalPlan query ? query : null;
  }

  private static boolean hasResolvedInputs(LogicalPlan write) {
    LogicalPlan source = sourceOf(write);
    // Spark 4.3 parses an INSERT into such a node, and replaces the node in its first round.
    return !write.nodeName().startsWith("Unresolved")
        && targetOf(write).resolved()
        && (source instanceof HeldSource held ? held.child : source).resolved();
  }

  private static LogicalPlan withSources(LogicalPlan node, boolean areHeld) {
    if (writesIn(node).stream().noneMatch(SchemaChanges::hasClause)) {
      return node;
    }
    if (!isWrite(node)) {
      return node.mapChildren(child -> withSources(child, areHeld));
    }
    LogicalPlan source = sourceOf(node);
    if (areHeld == source instanceof HeldSource) {
      return node;
    }
    LogicalPlan replacement =
        source instanceof HeldSource held ? held.child : new HeldSource(source);
    NodeField field = node instanceof MergeIntoTable ? NodeField.SOURCE_TABLE : NodeField.QUERY;
    Object[] fields = CollectionConverters.asJava(node.productIterator().toList()).toArray();
    fields[node.productElementNames().indexOf(field.nameInSpark)] = replacement;
    return node.makeCopy(fields);
  }

  /**
   * A node that is never resolved. Spark resolves the plan below it, but not the write above it.
   */
  public static final class HeldSource extends LogicalPlan {
    private final LogicalPlan child;

    /** Spark calls this constructor by reflection, to copy the node. */
    public HeldSource(LogicalPlan child) {
      this.child = child;
    }

    @Override
    public boolean resolved() {
      return false;
    }

    @Override
    public Seq<LogicalPlan> children() {
      return Plans.seq(List.of(child));
    }

    @Override
    public Seq<Attribute> output() {
      return child.output();
    }

    @Override
    public LogicalPlan withNewChildrenInternal(IndexedSeq<LogicalPlan> children) {
      return new HeldSource(children.head());
    }

    @Override
    public int productArity() {
      return 1;
    }

    @Override
    public Object productElement(int index) {
      return List.of(child).get(index);
    }

    @Override
    public boolean canEqual(Object other) {
      return other instanceof HeldSource;
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof HeldSource held && child.equals(held.child);
    }

    @Override
    public int hashCode() {
      return child.hashCode();
    }
  }
}
