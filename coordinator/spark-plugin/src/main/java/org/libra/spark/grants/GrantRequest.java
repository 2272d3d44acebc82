package org.libra.spark.grants;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import org.libra.spark.common.Errors;
import org.libra.spark.common.LeaderRequests;
import org.libra.spark.protocol.GrantMessages;

/** Sends a GRANT, a REVOKE or a change of a policy to Libra, and waits until it is committed. */
public final class GrantRequest {
  /** The SQLSTATE of a REVOKE that would have no effect. */
  private static final String INVALID_GRANT_OPERATION = "0LP01";

  private static final LeaderRequests<GrantMessages.Request, GrantMessages.Answer> OPEN =
      new LeaderRequests<>();

  private GrantRequest() {}

  /**
   * Like {@link #send}, but returns the rows of the statement's result.
   *
   * @param listing the statement that shows whether a cancelled request had an effect
   */
  public static String[] execute(GrantMessages.Request message, String listing) {
    try {
      return send(message).stream().map(warning -> "Warning: " + warning).toArray(String[]::new);
    } catch (InterruptedException cancelled) {
      throw new IllegalStateException(
          "the statement was cancelled; check with " + listing + " whether it took effect",
          cancelled);
    }
  }

  /**
   * Sends a request, and waits until Libra has committed it.
   *
   * @return Libra's warnings
   * @throws IllegalStateException if it is not known whether Libra has committed it
   */
  static List<String> send(GrantMessages.Request message) throws InterruptedException {
    try {
      GrantMessages.Answer answer = OPEN.send(message.id(), message);
      String error = answer.error();
      if (answer.privilegeWouldRemain()) {
        throw Errors.raise("LIBRA_NOT_REVOKED", INVALID_GRANT_OPERATION, error);
      }
      if (answer.isRefused()) {
        // With this SQLSTATE, the statement ends with `written: no`, and does not suspend the
        // cache.
        throw Errors.raise("LIBRA_CHANGE_REFUSED", "42000", error);
      }
      if (!error.isEmpty()) {
        throw new IllegalStateException(error);
      }
      return answer.warnings();
    } catch (TimeoutException late) {
      throw new IllegalStateException(
          "Libra did not confirm the statement in time; run it again", late);
    }
  }

  /** Waits up to two seconds for the next request that Libra must commit. */
  public static Optional<GrantMessages.Request> pollNext() {
    return OPEN.pollNext(request -> true);
  }

  /** Passes Libra's answer to the statement that sent the request, if it is still waiting. */
  public static void deliverAnswer(GrantMessages.Answer answer) {
    OPEN.deliver(answer.id(), answer);
  }
}
