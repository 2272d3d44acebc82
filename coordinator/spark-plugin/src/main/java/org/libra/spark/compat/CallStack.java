package org.libra.spark.compat;

import java.util.Locale;
import java.util.function.BiPredicate;
import java.util.function.Predicate;
import org.apache.spark.sql.classic.Catalog;
import org.apache.spark.sql.execution.CacheManager;
import org.apache.spark.sql.execution.command.ExplainCommand;

/**
 * Reads the stack of this thread to tell what Spark does at the moment. Spark has no hooks for
 * these cases.
 */
public final class CallStack {
  /** A method of Spark. A test finds each constant of this type in Spark. */
  record Frame(Class<?> type, String method) {
    private boolean isOnStack() {
      return has(type.getName()::equals, (name, called) -> called.equals(method));
    }
  }

  static final Frame EXPLAIN = new Frame(ExplainCommand.class, "run");
  static final Frame CACHE_QUERY = new Frame(CacheManager.class, "cacheQueryInternal");
  static final Frame REFRESH_TABLE = new Frame(Catalog.class, "refreshTable");
  static final String VIEW_RESOLUTION = "ViewResolution";
  private static final String SPARK_SQL = "org.apache.spark.sql.";

  private CallStack() {}

  /** Returns whether Spark plans a statement for EXPLAIN. */
  public static boolean isInExplain() {
    return EXPLAIN.isOnStack();
  }

  /** Returns whether Spark adds a query to its cache. */
  public static boolean isInCacheQuery() {
    return CACHE_QUERY.isOnStack();
  }

  /** Returns whether Spark runs {@code catalog.refreshTable}. */
  public static boolean isInRefreshTable() {
    return REFRESH_TABLE.isOnStack();
  }

  /** Returns whether Spark analyses the query of a view. */
  public static boolean isInViewResolution() {
    return has(
        type -> type.startsWith(SPARK_SQL),
        (type, method) ->
            type.contains(VIEW_RESOLUTION)
                || method.toLowerCase(Locale.ROOT).contains("resolveview"));
  }

  /**
   * Returns whether Spark runs a command or a procedure, or a catalog refreshes a table.
   *
   * @param commands accepts the names of the commands that count, without their packages
   */
  public static boolean isInCommand(Predicate<String> commands) {
    Predicate<String> isCommand =
        type ->
            type.startsWith(SPARK_SQL) && commands.test(type.substring(type.lastIndexOf('.') + 1));
    return has(
        type -> type.endsWith("Procedure") || type.endsWith("Catalog") || isCommand.test(type),
        (type, method) ->
            switch (method) {
              case "refreshTable" -> type.endsWith("Catalog");
              case "call" -> type.endsWith("Procedure");
              case "run" -> isCommand.test(type);
              default -> false;
            });
  }

  /**
   * Returns whether a matching method is on the stack. {@code types} first selects the frames by
   * class, because reading the name of a method is slow.
   */
  private static boolean has(Predicate<String> types, BiPredicate<String, String> method) {
    return StackWalker.getInstance()
        .walk(
            frames ->
                frames
                    .filter(frame -> types.test(frame.getClassName()))
                    .anyMatch(frame -> method.test(frame.getClassName(), frame.getMethodName())));
  }
}
