package org.libra.spark.grants.policies;

import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.protocol.Json;
import org.libra.spark.request.Caller;

/**
 * What the names in a policy refer to. The registry stores this as JSON, so keep it compatible.
 *
 * <p>Tables and columns are known by name, so a table may be dropped and created again.
 *
 * @param columns the columns that the expression uses, in the order of their first use
 * @param tables the tables of the subqueries
 * @param columnIds the names of the used, masked and hidden columns of the protected table, by the
 *     id that Delta Lake or Iceberg gives them. They reveal a rename by another program
 */
public record Bindings(List<Column> columns, List<Table> tables, Map<String, String> columnIds) {
  /**
   * A column, or a field of a struct.
   *
   * @param table the full name, in lower case like the path
   * @param type a family of types whose values compare alike, such as {@code number}
   */
  public record Column(String table, List<String> path, String type) {
    @Override
    public String toString() {
      return table + "." + String.join(".", path) + " (" + type + ")";
    }
  }

  /**
   * A table of a subquery.
   *
   * @param id changes when the table is created again; empty if the catalog does not tell
   */
  public record Table(String name, String owner, String id) {
    /** Returns whether its catalog has the user's identity, and so names no owner. */
    public boolean isInUserCatalog() {
      return UserCatalogs.names().stream()
          .anyMatch(it -> name.startsWith(Securable.quoted(it.toLowerCase(Locale.ROOT)) + "."));
    }
  }

  /**
   * Returns the stored bindings. Ranger's policies and those of earlier versions have none.
   *
   * @throws IllegalArgumentException if they are not valid
   */
  public static Optional<Bindings> of(Policy policy) {
    try {
      return policy.bindings().isEmpty()
          ? Optional.empty()
          : Optional.of(Json.read(policy.bindings(), Bindings.class));
    } catch (IOException error) {
      throw new IllegalArgumentException("this version cannot read its stored bindings", error);
    }
  }

  /** Returns whether a policy has the coordinators' placeholder, because it preceded its tables. */
  public static boolean areUnresolved(Policy policy) {
    return of(policy)
        .filter(it -> it.columns.contains(new Column("", List.of(), "unresolved")))
        .isPresent();
  }

  /** Returns the name under which bindings know a table. */
  public static String nameOf(Securable table) {
    return table.name().stream()
        .map(it -> Securable.quoted(it.toLowerCase(Locale.ROOT)))
        .collect(Collectors.joining("."));
  }

  /**
   * Returns whether a policy uses, masks or hides a column. Without bindings, its text decides.
   *
   * @param path the column and its nested fields, in lower case; empty for any column
   */
  public static boolean dependsOn(Policy policy, Securable table, List<String> path) {
    boolean isOwnTable = nameOf(policy.table()).equals(nameOf(table));
    if (isOwnTable
        && policy.columns().stream().anyMatch(it -> path.isEmpty() || path.equals(List.of(it)))) {
      return true;
    }
    if (policy.bindings().isEmpty()) {
      return (isOwnTable || mayName(policy, table))
          && path.stream().allMatch(it -> mentions(policy, it));
    }
    return of(policy).orElseThrow().columns.stream()
        .anyMatch(it -> it.table.equals(nameOf(table)) && overlap(it.path, path));
  }

  private static boolean mayName(Policy policy, Securable table) {
    List<String> name = table.name();
    boolean isBeside =
        name.size() > 2 && nameOf(table.parent()).equals(nameOf(policy.table().parent()));
    return name.stream().skip(isBeside ? name.size() - 1 : 1).allMatch(it -> mentions(policy, it));
  }

  private static boolean overlap(List<String> one, List<String> other) {
    int common = Math.min(one.size(), other.size());
    return one.subList(0, common).equals(other.subList(0, common));
  }

  private static boolean mentions(Policy policy, String name) {
    String word = Pattern.quote(name.replace("`", "``"));
    return Pattern.compile("(?iU)(?<!\\w)" + word + "(?!\\w)").matcher(policy.expression()).find();
  }

  /** Returns whether a policy reads a table of this name that was not this user's. */
  public static boolean readsTableOfOthers(Policy policy, Securable table, Caller user) {
    if (areUnresolved(policy)) {
      return mayName(policy, table);
    }
    return of(policy).stream()
        .flatMap(it -> it.tables.stream())
        .anyMatch(it -> it.name.equals(nameOf(table)) && !it.owner.equals(user.name()));
  }
}
