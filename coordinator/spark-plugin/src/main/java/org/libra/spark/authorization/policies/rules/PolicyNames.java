package org.libra.spark.authorization.policies.rules;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.analysis.UnresolvedAttribute;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.Exists;
import org.apache.spark.sql.catalyst.expressions.ExprId;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.GetStructField;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.OuterReference;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.plans.logical.Distinct;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.SetOperation;
import org.apache.spark.sql.catalyst.plans.logical.Union;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.NumericType;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.authorization.privileges.TableUses;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.policies.Bindings;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds what the names in a policy refer to now, and compares that with its {@link Bindings}.
 *
 * <p>SQL resolves a name in the innermost query that has it. So a new or missing column can move a
 * name to another table without an error.
 */
final class PolicyNames {
  /** The functions that need no parentheses. A column of the same name takes precedence. */
  private static final Pattern BARE_FUNCTIONS =
      Pattern.compile("current_(user|date|time|timestamp)|session_user");

  private final Policy policy;
  private final LogicalPlan relation;
  private final Map<ExprId, Bindings.Column> known = new HashMap<>();
  private final Set<Bindings.Column> used = new LinkedHashSet<>();
  private final Set<Bindings.Table> tables = new LinkedHashSet<>();

  /** The columns of the protected table inside subqueries, once for each occurrence. */
  private final List<String> correlated = new ArrayList<>();

  private Expression parsed = Literal.TrueLiteral();

  PolicyNames(Policy policy, LogicalPlan relation) {
    this.policy = policy;
    this.relation = relation;
  }

  /**
   * Adds the policy's expression. {@code query} has its analyzed form, over the table's columns.
   */
  void add(Expression parsed, LogicalPlan query, TableUses uses) {
    this.parsed = parsed;
    declare(query.children().head(), policy.table());
    for (LogicalPlan node : Plans.allNodes(query)) {
      LogicalPlan scan = padsColumns(node) ? node.children().head() : node;
      uses.tableOf(scan)
          .ifPresent(
              table -> {
                declare(node, table);
                tables.add(new Bindings.Table(Bindings.nameOf(table), table.owner(), idOf(scan)));
              });
    }
    use(query.expressions().head());
  }

  /**
   * Detects the projection with which Spark pads CHAR columns. A policy's own projection has an
   * alias below it.
   */
  private static boolean padsColumns(LogicalPlan node) {
    return node instanceof Project it && VisibleRows.isRelation(it.child());
  }

  private static String idOf(LogicalPlan scan) {
    String id = TableFormats.tableId(scan);
    Option<CatalogTable> entry =
        scan instanceof HiveTableRelation it
            ? Option.apply(it.tableMeta())
            : scan instanceof LogicalRelation it ? it.catalogTable() : Option.empty();
    return id.isEmpty() && entry.isDefined() ? String.valueOf(entry.get().createTime()) : id;
  }

  private void declare(LogicalPlan node, Securable table) {
    String name = Bindings.nameOf(table);
    for (Attribute it : CollectionConverters.asJava(node.output())) {
      known.put(
          it.exprId(),
          new Bindings.Column(name, List.of(lower(it.name())), familyOf(it.dataType())));
    }
  }

  private void use(Expression expression) {
    Bindings.Column column = columnOf(expression);
    if (column != null) {
      used.add(column);
      if (isOwn(column) && expression.exists(OuterReference.class::isInstance)) {
        correlated.add(column.path().get(0));
      }
    } else if (expression instanceof SubqueryExpression subquery) {
      if (!(subquery instanceof Exists)) {
        useAll(subquery.plan().output());
      }
      use(subquery.plan());
    } else {
      useAll(expression.children());
    }
  }

  private void use(LogicalPlan node) {
    if (VisibleRows.isRelation(node) || padsColumns(node)) {
      return;
    }
    for (Expression it : CollectionConverters.asJava(node.expressions())) {
      // Ignore columns that a projection only passes on, as for *, so that their table can get new
      // columns.
      if (!(node instanceof Project && it instanceof Attribute)) {
        use(it);
      }
    }
    for (LogicalPlan child : CollectionConverters.asJava(node.children())) {
      if (node instanceof Union || node instanceof SetOperation || node instanceof Distinct) {
        useAll(child.output());
      }
      use(child);
    }
  }

  private void useAll(Seq<? extends Expression> expressions) {
    CollectionConverters.asJava(expressions).forEach(this::use);
  }

  /** Returns the column or field of a table that an expression is; otherwise null. */
  private Bindings.Column columnOf(Expression expression) {
    if (expression instanceof Attribute || expression instanceof OuterReference) {
      return known.get(((NamedExpression) expression).exprId());
    }
    Bindings.Column struct = expression instanceof GetStructField it ? columnOf(it.child()) : null;
    if (struct == null) {
      return null;
    }
    List<String> path = new ArrayList<>(struct.path());
    path.add(lower(((GetStructField) expression).extractFieldName()));
    return new Bindings.Column(struct.table(), path, familyOf(expression.dataType()));
  }

  /**
   * Returns the family of a type. A change within a family, such as to a wider number, keeps a
   * policy's meaning. A change to a string or to another collation does not.
   */
  private static String familyOf(DataType type) {
    if (type instanceof ArrayType it) {
      return "array<" + familyOf(it.elementType()) + ">";
    }
    if (type instanceof MapType it) {
      return "map<" + familyOf(it.keyType()) + "," + familyOf(it.valueType()) + ">";
    }
    if (type instanceof StructType it) {
      return Stream.of(it.fields())
          .map(field -> lower(field.name()) + ":" + familyOf(field.dataType()))
          .collect(Collectors.joining(",", "struct<", ">"));
    }
    if (type instanceof StringType it && it.isUTF8BinaryCollation()) {
      return "string";
    }
    return type instanceof NumericType ? "number" : type.typeName();
  }

  private boolean isOwn(Bindings.Column column) {
    return column.table().equals(Bindings.nameOf(policy.table()));
  }

  Bindings bindings() {
    Set<String> own = new HashSet<>(policy.columns());
    used.stream().filter(this::isOwn).forEach(it -> own.add(it.path().get(0)));
    Map<String, String> ids = TableFormats.columnsById(relation);
    ids.values().removeIf(name -> !own.contains(lower(name)));
    return new Bindings(List.copyOf(used), List.copyOf(tables), ids);
  }

  /** Throws an IllegalArgumentException that says why the policy may have changed its meaning. */
  void requireSameMeaning() {
    if (Bindings.areUnresolved(policy)) {
      requireResolvable();
      throw new IllegalArgumentException("Libra has not resolved it yet, which takes a moment");
    }
    Bindings.of(policy).ifPresentOrElse(this::compare, this::refuseAmbiguousNames);
  }

  /**
   * Checks a policy that was created before its tables. Nobody reviews such a policy again, so the
   * creators of the tables must not be able to decide its meaning.
   */
  void requireResolvable() {
    refuseAmbiguousNames();
    for (Bindings.Table table : tables) {
      if (table.isInUserCatalog()) {
        throw new Changed("a table that it reads was created after it", unknownCreator(table));
      }
      if (isRestricted(table.owner())) {
        throw new Changed(
            "a table that it reads was created after it",
            table.name() + " belongs to " + table.owner() + ", to whom the policy applies");
      }
    }
  }

  private void compare(Bindings stored) {
    if (!stored.columns().equals(List.copyOf(used))) {
      throw new Changed(
          "the columns that it uses have changed",
          "It was created for " + stored.columns() + ", and would now use " + used);
    }
    Map<String, String> present = TableFormats.columnsById(relation);
    stored
        .columnIds()
        .forEach(
            (id, name) -> {
              if (!present.getOrDefault(id, name).equalsIgnoreCase(name)) {
                throw new IllegalArgumentException(
                    "the column " + name + " was renamed to " + present.get(id));
              }
            });
    for (Bindings.Table table : tables) {
      Bindings.Table before =
          stored.tables().stream()
              .filter(it -> it.name().equals(table.name()))
              .findFirst()
              .orElseThrow(
                  () ->
                      new Changed(
                          "the tables that it reads have changed",
                          "It would now read " + table.name()));
      boolean isSameTable = !table.id().isEmpty() && table.id().equals(before.id());
      if (!isSameTable && table.isInUserCatalog()) {
        throw new Changed("a table that it reads was replaced", unknownCreator(table));
      }
      if (!isSameTable && !table.owner().equals(before.owner()) && isRestricted(table.owner())) {
        throw new Changed(
            "a table that it reads was replaced",
            table.name() + " now belongs to " + table.owner() + ", to whom the policy applies");
      }
    }
  }

  private static String unknownCreator(Bindings.Table table) {
    return "Libra does not know who has created " + table.name();
  }

  private boolean isRestricted(String name) {
    Caller user = Grants.current().lookUpUser(name);
    RequiredPrivileges needs =
        new RequiredPrivileges(PolicyExpressions.cleanSession(), Grants.current());
    needs.add(relation, user);
    return policy.names(user)
        && !name.equals(policy.author())
        && !needs.uses().isOwner(user, needs.uses().tableOf(relation).orElseThrow());
  }

  /** Without bindings, refuses each name that may once have meant something else. */
  private void refuseAmbiguousNames() {
    List<String> table = policy.table().name();
    String qualifier = lower(table.get(table.size() - 1));
    List<Expression> inSubqueries = new ArrayList<>();
    for (Expression part : CollectionConverters.asJava(parsed.map(it -> it))) {
      if (part instanceof SubqueryExpression) {
        inSubqueries.addAll(Plans.allParts(part));
      }
    }
    List<List<String>> names = namesIn(inSubqueries);
    for (String column : correlated) {
      long qualified =
          names.stream()
              .filter(it -> Collections.indexOfSubList(it, List.of(qualifier, column)) >= 0)
              .count();
      if (names.stream().anyMatch(it -> it.get(0).equals(column))
          && qualified < Collections.frequency(correlated, column)) {
        throw new IllegalArgumentException(
            "the name %1$s is ambiguous, because no table of its subquery has that column. If it means the protected table's column, write %2$s.%1$s"
                .formatted(column, qualifier));
      }
    }
    for (Bindings.Column column : used) {
      String name = column.path().get(0);
      if (BARE_FUNCTIONS.matcher(name).matches()
          && namesIn(Plans.allParts(parsed)).contains(List.of(name))) {
        throw new IllegalArgumentException(
            "the name %1$s is ambiguous. Write %1$s() for the function, or qualify the column"
                .formatted(name));
      }
    }
  }

  private static List<List<String>> namesIn(List<Expression> parts) {
    List<List<String>> names = new ArrayList<>();
    for (Expression part : parts) {
      if (part instanceof UnresolvedAttribute it) {
        names.add(
            CollectionConverters.asJava(it.nameParts()).stream().map(PolicyNames::lower).toList());
      }
    }
    return names;
  }

  private static String lower(String name) {
    return name.toLowerCase(Locale.ROOT);
  }

  /** A change of meaning. Its details describe tables that the reader may not see. */
  static final class Changed extends IllegalArgumentException {
    private static final long serialVersionUID = 1;
    final String summary;

    Changed(String summary, String details) {
      super(summary + ". " + details + ". Review it, and run CREATE OR REPLACE POLICY");
      this.summary = summary;
    }
  }
}
