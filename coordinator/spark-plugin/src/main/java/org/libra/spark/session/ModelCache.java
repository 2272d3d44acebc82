package org.libra.spark.session;

import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.sql.connect.ml.MLCache;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.Reflection;

/**
 * Keeps the trained models of sessions apart on the driver's disk. Spark names their directory only
 * by the session's id, and two users can choose the same id.
 */
public final class ModelCache {
  private ModelCache() {}

  /** Call this before Spark runs an ML command. */
  public static void makePrivate(ExecutePlanRequest request) {
    SessionHolder holder =
        DriverContext.connectSession(request.getUserContext().getUserId(), request.getSessionId());
    if (holder != null) {
      MLCache cache = holder.mlCache();
      // This is no UUID, so no client can choose it as an id.
      Path own = cache.offloadedModelsDir().resolveSibling("libra-" + holder.serverSessionId());
      Reflection.write(
          cache, "offloadedModelsDir", Errors.orThrow(() -> Files.createDirectories(own)));
    }
  }
}
