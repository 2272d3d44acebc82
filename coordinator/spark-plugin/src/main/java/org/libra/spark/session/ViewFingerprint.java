package org.libra.spark.session;

import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import java.nio.charset.StandardCharsets;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.function.LongUnaryOperator;
import org.apache.spark.api.python.PythonFunction;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.analysis.NamedRelation;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.ExprId;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.ExpressionWithRandomSeed;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.TimeZoneAwareExpression;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.ObjectType;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.protocol.SessionObjectFormats.Fingerprint;
import scala.Product;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks that a view restored after a failover computes the same rows as the original.
 *
 * <p>Spark resolves a DataFrame when its view is created. Replaying the request gives a different
 * plan if a table, a file or a stored function has changed since. So the fingerprint is a hash of
 * the resolved plan. Spark's own {@code semanticHash} will not do: it depends on ids and objects
 * that differ between JVMs.
 *
 * <p>Plans differ between Spark releases. So across releases, only these parts are compared: the
 * view's columns, the names and columns of its source tables, and the names of the temporary views
 * that it reads.
 */
final class ViewFingerprint {

  /** The names of plan fields that hold auto-incremented ids. These ids differ between JVMs. */
  private static final Set<String> COUNTERS = Set.of("id", "cteId", "loopId");

  /**
   * The names of plan fields that the fingerprint ignores. Their values depend on the server or the
   * time, and do not affect the view's rows.
   */
  private static final Set<String> IGNORED =
      Set.of(
          "numSlices",
          "statsOpt",
          "originStats",
          "createTimeMs",
          "owner",
          "properties",
          "dataframeId");

  private final Hasher hash = Hashing.sha256().newHasher();

  /** Maps expression ids, which differ between JVMs, to stable labels for the hash. */
  private final Map<Object, String> labels = new HashMap<>();

  private final SortedSet<String> tables = new TreeSet<>();
  private final SortedSet<String> views = new TreeSet<>();
  private int leaves;
  private int numbered;

  private ViewFingerprint() {}

  /** Returns the fingerprint of a view's plan. */
  static Fingerprint of(LogicalPlan plan) {
    ViewFingerprint found = new ViewFingerprint();
    String columns = columns(plan);
    found.add(columns);
    found.addPlan(plan, true);
    String outline =
        Hashing.sha256()
            .hashString(columns + found.tables + found.views, StandardCharsets.UTF_8)
            .toString();
    List<Long> seeds = new ArrayList<>();
    mapSeeds(
        plan,
        seed -> {
          seeds.add(seed);
          return seed;
        });
    return new Fingerprint(
        SparkVersion.runtimeVersion(),
        found.hash.hash().toString(),
        outline,
        List.copyOf(found.views),
        seeds,
        null);
  }

  /** Returns whether the plan has this fingerprint. */
  static boolean matches(LogicalPlan plan, Fingerprint other) {
    Fingerprint own = of(plan);
    return own.sparkVersion().equals(other.sparkVersion())
        ? own.planHash().equals(other.planHash())
        : own.columnsAndSourcesHash().equals(other.columnsAndSourcesHash());
  }

  /**
   * Returns the plan with the random seeds of the original view, so that {@code rand()} and {@code
   * uuid()} give the same values after a failover.
   */
  static LogicalPlan withSeeds(LogicalPlan plan, Fingerprint fingerprint) {
    Iterator<Long> seeds = fingerprint.randomSeeds().iterator();
    return mapSeeds(plan, seed -> seeds.hasNext() ? seeds.next() : seed);
  }

  private static LogicalPlan mapSeeds(LogicalPlan plan, LongUnaryOperator next) {
    return plan.transformAllExpressionsWithSubqueries(
        new PlanRewrite<Expression>(
            it -> {
              if (it instanceof ExpressionWithRandomSeed random
                  && random.seedExpression() instanceof Literal literal
                  && literal.value() instanceof Number seed) {
                long wanted = next.applyAsLong(seed.longValue());
                if (wanted == seed.longValue()) {
                  return it;
                }
                Expression seeded = random.withNewSeed(wanted);
                // Spark's function uniform() loses its time zone when it gets a new seed, so the
                // zone is set again.
                return it instanceof TimeZoneAwareExpression zoned && zoned.timeZoneId().isDefined()
                    ? (Expression)
                        ((TimeZoneAwareExpression) seeded).withTimeZone(zoned.timeZoneId().get())
                    : seeded;
              }
              return it;
            }));
  }

  private static String columns(LogicalPlan plan) {
    return plan.schema().sql();
  }

  /**
   * Adds a node and its children to the hash.
   *
   * @param usesAllColumns whether the parent node depends on all columns of this node, as {@code
   *     EXCEPT} does
   */
  private void addPlan(LogicalPlan plan, boolean usesAllColumns) {
    add(plan.nodeName());
    for (LogicalPlan child : CollectionConverters.asJava(plan.children())) {
      addPlan(child, !SparkClasses.NODES_WITH_EXPLICIT_INPUT_COLUMNS.contains(plan.nodeName()));
    }
    String table = tableName(plan);
    if (table != null) {
      addTable(plan, table);
    } else if (plan instanceof View view) {
      if (view.isTempView()) {
        views.add(view.desc().identifier().table().toLowerCase(Locale.ROOT));
      }
    } else if (plan instanceof LocalRelation local) {
      addRows(local);
    } else if (!(plan instanceof SubqueryAlias)) {
      addFields(plan);
    }
    if (usesAllColumns) {
      addValue(plan.output());
    }
  }

  /**
   * Returns the name of the table that a node reads; empty for plain files, and null for all other
   * nodes.
   */
  private static String tableName(LogicalPlan plan) {
    if (plan instanceof LogicalRelation table) {
      return table.catalogTable().isDefined() ? table.catalogTable().get().qualifiedName() : "";
    }
    if (plan instanceof HiveTableRelation table) {
      return table.tableMeta().qualifiedName();
    }
    return plan instanceof NamedRelation table ? table.name() : null;
  }

  private void addTable(LogicalPlan plan, String name) {
    add(name);
    tables.add(name.toLowerCase(Locale.ROOT) + " " + columns(plan));
    leaves++;
    for (Attribute column : CollectionConverters.asJava(plan.output())) {
      labels.put(column.exprId(), leaves + "." + column.name());
    }
    if (plan instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files) {
      add(files.fileFormat().getClass().getName());
      addSorted(files.location().rootPaths());
      addSorted(files.options());
    } else if (plan instanceof HiveTableRelation table) {
      add(table.tableMeta().storage().locationUri().toString());
    }
  }

  /**
   * Adds the rows of a LocalRelation to the hash. The rows may differ after a restore, because they
   * can be the result of a query, as with {@code tail}.
   */
  private void addRows(LocalRelation local) {
    UnsafeProjection toBytes = null;
    for (InternalRow row : CollectionConverters.asJava(local.data())) {
      if (toBytes == null && !(row instanceof UnsafeRow)) {
        toBytes = UnsafeProjection.create(local.schema());
      }
      hash.putInt((row instanceof UnsafeRow ? row : toBytes.apply(row)).hashCode());
    }
    addValue(local.output());
  }

  private void addFields(Product node) {
    for (int i = 0; i < node.productArity(); i++) {
      Object value = node.productElement(i);
      String field = node.productElementName(i);
      if (value instanceof Long && COUNTERS.contains(field)) {
        addLabel(value);
      } else if (!IGNORED.contains(field)
          && !(node instanceof LogicalPlan plan && isChild(value, plan))) {
        addValue(value);
      }
    }
  }

  /** Returns whether the value is a child of the node, or a list of its children. */
  private static boolean isChild(Object value, LogicalPlan node) {
    Object first =
        value instanceof scala.collection.Seq<?> list && list.nonEmpty() ? list.head() : value;
    return CollectionConverters.asJava(node.children()).stream().anyMatch(child -> child == first);
  }

  /**
   * Adds a value to the hash. Objects of unknown classes are left out, because their {@code
   * toString()} output may contain memory addresses.
   */
  private void addValue(Object value) {
    if (value instanceof LogicalPlan plan) {
      addPlan(plan, true);
    } else if (value instanceof Attribute column) {
      // The column's name is left out, because names that Spark generates can contain ids.
      addLabel(column.exprId());
      addValue(column.dataType());
    } else if (value instanceof Alias alias) {
      addValue(alias.child());
      addLabel(alias.exprId());
    } else if (value instanceof ExprId) {
      addLabel(value);
    } else if (value instanceof Literal literal) {
      add(literal.dataType() instanceof ObjectType ? "object" : literal.sql());
    } else if (value instanceof DataType type) {
      add(type.catalogString());
    } else if (value instanceof CatalogTable table) {
      add(table.qualifiedName());
    } else if (value instanceof PythonFunction function) {
      hash.putInt(function.command().hashCode());
    } else if (value instanceof scala.Option<?> option) {
      addValue(option.isDefined() ? option.get() : "none");
    } else if (value instanceof scala.collection.Seq<?> list) {
      hash.putInt(list.size());
      CollectionConverters.asJava(list).forEach(this::addValue);
    } else if (value instanceof Product node && isPartOfPlans(node)) {
      add(node.productPrefix());
      addFields(node);
    } else if (value instanceof String
        || value instanceof Number
        || value instanceof Boolean
        || value instanceof Enum
        || value instanceof scala.Enumeration.Value
        || value instanceof ZoneId) {
      add(value.toString());
    }
  }

  private static boolean isPartOfPlans(Product node) {
    return node instanceof Expression || SparkClasses.isHashablePlanClass(node.getClass());
  }

  private void addSorted(scala.collection.Iterable<?> values) {
    List<String> texts = new ArrayList<>();
    CollectionConverters.asJava(values).forEach(it -> texts.add(it.toString()));
    texts.stream().sorted().forEach(this::add);
  }

  private void addLabel(Object id) {
    add(labels.computeIfAbsent(id, unknown -> "#" + numbered++));
  }

  private void add(String text) {
    hash.putInt(text.length()).putUnencodedChars(text);
  }
}
