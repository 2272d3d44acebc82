package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;
import org.libra.spark.write.WriteAttempts;

/** Runs writes that fail, and asks the plug-in about them as a coordinator does. */
final class FailedWrites {
  /** A value of the column {@code id} that fails in the last stage. */
  static final String FAILING = "IF(id >= 0, raise_error('bad row'), id)";

  /** A failing query with two stages and a subquery. */
  static final String QUERY =
      "SELECT "
          + FAILING
          + " AS id FROM (SELECT DISTINCT id % 2 AS id FROM range(0, 4, 1, 2))"
          + " WHERE id < (SELECT max(id) FROM range(5))";

  private FailedWrites() {}

  /** Returns what the plug-in reports as changed. The statement must fail with this text. */
  static String changesOf(ServerWithAuthorization.Session session, String sql, String error) {
    String id = UUID.randomUUID().toString();
    WriteAttempts.onRequest(
        ExecutePlanRequest.newBuilder().setSessionId(id).setOperationId(id).build());
    Caller admin = Caller.of("admin", new CallerInfo(List.of(), true, true, false, false));
    Map<String, String> properties =
        Map.of(DriverContext.SESSION_ID_PROPERTY, id, DriverContext.OPERATION_ID_PROPERTY, id);
    StringBuilder errors = new StringBuilder();
    try {
      new RequestContext(admin, "admin", properties).serve(() -> session.spark().sql(sql));
    } catch (Exception failure) {
      for (Throwable it = failure; it != null; it = it.getCause()) {
        errors.append(it);
      }
    } finally {
      properties.keySet().forEach(key -> DriverContext.setLocalProperty(key, null));
    }
    assertTrue(errors.toString().contains(error), sql + ": " + errors);
    return WriteAttempts.of(id + "/" + id).cancelAndGetStatus().changes();
  }
}
