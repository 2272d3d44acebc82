package org.libra.spark.cache.listings;

import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.CallStack;

/**
 * Tells whether Spark prepares a plan without reading its rows. Such a plan neither waits for a
 * commit nor is refused. For example, a write rebuilds the cache entries that join its table with
 * others, and must not fail after its commit. The first use of such an entry plans it again.
 */
public final class Inspection {
  private static final ThreadLocal<Boolean> IS_FOR_QUERY = ThreadLocal.withInitial(() -> false);

  private Inspection() {}

  public static boolean isUnderWay() {
    return DriverContext.isInExplain() || CallStack.isInRefreshTable() || isOfCacheEntry();
  }

  /** Adds an entry to Spark's cache. Its listings wait for commits if a query will read it. */
  public static void addCacheEntry(Runnable add) {
    IS_FOR_QUERY.set(!isUnderWay());
    try {
      add.run();
    } finally {
      IS_FOR_QUERY.remove();
    }
  }

  static boolean keepsListingsFromWaiting() {
    return !IS_FOR_QUERY.get() && isUnderWay();
  }

  /** Returns whether Spark adds, finds, rebuilds or removes an entry of its cache. */
  public static boolean isOfCacheEntry() {
    return CallStack.isInCacheManager();
  }

  /**
   * Returns whether Spark would hide an error behind its own, because it resolves a path in SQL.
   * The query must be refused after its analysis.
   */
  public static boolean hidesErrors() {
    return CallStack.isResolvingQueryOnFiles();
  }
}
