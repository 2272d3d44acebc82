package org.libra.spark.resultcache;

/** Says why a result is not cacheable. Users see the message, so it never contains data. */
final class NotCacheable extends RuntimeException {
  private static final long serialVersionUID = 1;

  NotCacheable(String reason) {
    super(reason, null, false, false);
  }

  static NotCacheable unknown(Class<?> type) {
    return new NotCacheable("Libra cannot tell when " + type.getSimpleName() + " changes");
  }
}
