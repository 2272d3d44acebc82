package org.libra.spark.request;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Whether the causes and log lines of a request could tell what its user may not read. The rules
 * that see policies and views report here.
 */
public final class Disclosure {
  /** For each view, whether its owner has been checked. An analysis can fail before that check. */
  private final Map<String, Boolean> views = new ConcurrentHashMap<>();

  private volatile boolean isRestricted;

  /** Permanently hides the messages of the request's causes and log lines. */
  public void restrict() {
    isRestricted = true;
  }

  /** Records that Spark resolves a view. It counts as another user's until {@link #checkView}. */
  public void enterView(String name) {
    views.putIfAbsent(name, false);
  }

  /** Records with whose privileges a view is read. */
  public void checkView(String name, boolean isOfOtherUser) {
    if (isOfOtherUser) {
      restrict();
    }
    views.put(name, true);
  }

  /** Returns whether only the classes of causes and log lines may be shown. */
  public boolean isRestricted() {
    // Read `views` first, because checkView writes the two fields in the opposite order.
    return views.containsValue(false) || isRestricted;
  }
}
