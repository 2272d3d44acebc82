package org.libra.spark.compat.connect;

import java.time.Duration;
import java.util.concurrent.locks.LockSupport;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.spark.sql.connect.service.ExecuteHolder;
import org.apache.spark.sql.connect.service.ExecuteKey;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SparkConnectExecutionManager;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.libra.spark.compat.Reflection;
import org.sparkproject.guava.cache.Cache;

/** Removes the traces of a request from Spark Connect, so that the request can run again. */
public final class ConnectOperations {
  private static final Duration THREAD_ENDS_WITHIN = Duration.ofSeconds(10);

  private ConnectOperations() {}

  /** Makes Spark accept the id of an operation again. Call this after its last response. */
  public static void forget(SessionHolder session, String operation) {
    SparkConnectExecutionManager executions = SparkConnectService$.MODULE$.executionManager();
    ExecuteKey key = new ExecuteKey(session.userId(), session.sessionId(), operation);
    ExecuteHolder execution = executions.getExecuteHolder(key).getOrElse(() -> null);
    // A thread that Spark has to interrupt would record the id again when it ends.
    long end = System.nanoTime() + THREAD_ENDS_WITHIN.toNanos();
    while (execution != null
        && execution.isExecuteThreadRunnerAlive()
        && System.nanoTime() - end < 0) {
      LockSupport.parkNanos(Duration.ofMillis(1).toNanos());
    }
    executions.removeExecuteHolder(key, false);
    endedOperations(session).invalidate(operation);
  }

  /** Spark has created this lazy value when it checked the operation's id. */
  private static Cache<String, ?> endedOperations(SessionHolder session) {
    boolean isBefore42 =
        FieldUtils.getDeclaredField(SessionHolder.class, "inactiveOperationIds", true) != null;
    return Reflection.read(session, isBefore42 ? "inactiveOperationIds" : "inactiveOperations");
  }

  /** Removes the analyzed plans that a session keeps for its DataFrames. */
  public static void clearPlanCache(SessionHolder session) {
    if (session.getPlanCache().isDefined()) {
      session.getPlanCache().get().invalidateAll();
    }
  }
}
