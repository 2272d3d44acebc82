package org.libra.spark.scheduling;

import java.time.Duration;
import java.util.Objects;
import java.util.function.UnaryOperator;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;

/**
 * The statement for which a stage wants cores. A session cannot set any of these values: Spark
 * copies only settings that begin with {@code spark} to a job, and the key of the pool is static.
 *
 * @param user the empty string if no coordinator has named a user
 * @param session unique among the sessions of all users
 * @param startNanos when the statement began, as a value of {@link System#nanoTime}; null if that
 *     is not known
 */
record Requester(String operationId, String pool, String user, String session, Long startNanos) {
  /**
   * How long a new statement counts as "young", and so may use its pool's reserved cores. The
   * coordinator uses the same duration.
   */
  static final Duration YOUNG_FOR = Duration.ofSeconds(10);

  /** Reads the local properties of a job or of a request. */
  static Requester of(UnaryOperator<String> properties) {
    Operation.Key key = Operation.Key.of(properties);
    String user = Objects.toString(Operations.userOf(key.id()), "");
    return new Requester(
        DriverContext.operationId(properties),
        Objects.toString(properties.apply(DriverContext.POOL_PROPERTY), "default"),
        user,
        String.join("\n", user, key.sessionUser(), key.session()),
        parseOrNull(properties.apply(DriverContext.OPERATION_START_PROPERTY)));
  }

  private static Long parseOrNull(String number) {
    try {
      return number == null ? null : Long.valueOf(number);
    } catch (NumberFormatException setByUser) {
      return null;
    }
  }

  boolean isYoung(long nowNanos) {
    return startNanos != null && nowNanos - startNanos < YOUNG_FOR.toNanos();
  }
}
