package org.libra.spark.reuse;

/** Says why a result must not be reused. Users see the message, so it never contains data. */
final class NotReusable extends RuntimeException {
  private static final long serialVersionUID = 1;

  NotReusable(String reason) {
    super(reason, null, false, false);
  }

  static NotReusable unknown(Class<?> type) {
    return new NotReusable("Libra cannot tell when " + type.getSimpleName() + " changes");
  }
}
