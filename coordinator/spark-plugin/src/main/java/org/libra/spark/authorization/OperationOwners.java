package org.libra.spark.authorization;

import java.util.Map;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.libra.spark.common.BoundedMaps;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Gives each operation id to the first user who sends it.
 *
 * <p>Clients choose these ids, and Spark keeps them unique only within a session. But usage,
 * profiles, lock waits and job groups are found by the id alone. This class knows only recent ids.
 * Coordinators protect those of statements that run for long.
 */
public final class OperationOwners {
  private static final int UUID_LENGTH = 36;
  private static final Map<String, String> USERS = BoundedMaps.withMaxSize(20_000);

  private OperationOwners() {}

  /**
   * Fails the gRPC call and returns true, if it would start an operation with another user's id.
   *
   * @param user null for Libra's own requests, which may use the id of any statement
   */
  public static boolean failCallIfTaken(ServerCall<?, ?> call, Object request, String user) {
    if (user == null
        || !(request instanceof ExecutePlanRequest it)
        || it.getOperationId().isEmpty()) {
      return false;
    }
    String id = it.getOperationId();
    // Spark refuses what is no UUID. Such a text could be huge, so it is not kept.
    if (id.length() > UUID_LENGTH || USERS.computeIfAbsent(id, key -> user).equals(user)) {
      return false;
    }
    String reason = "operation_id " + id + " belongs to another user; send a new random UUID";
    call.close(Status.INVALID_ARGUMENT.withDescription(reason), new Metadata());
    return true;
  }

  /** Returns the user of an operation; null if it is not known. */
  public static String userOf(String operation) {
    return USERS.get(operation);
  }
}
