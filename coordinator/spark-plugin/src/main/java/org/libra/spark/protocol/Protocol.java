package org.libra.spark.protocol;

import java.util.List;

/**
 * The version, keys and headers of the protocol between coordinators and this plug-in. {@code
 * proto/plugin} in Libra's repository describes each call, and has an example of each message.
 */
public final class Protocol {
  /** The protocol version. Increase it only for an incompatible change. */
  public static final int VERSION = 1;

  /**
   * The optional calls that this plug-in answers: {@link #OBJECT_INFO_KEY} and {@link
   * #MISSING_RIGHTS_KEY}.
   */
  public static final List<String> FEATURES = List.of("catalog-object", "missing-rights");

  /**
   * The prefix of the error message when the plug-in's version does not fit Spark or the
   * coordinator.
   */
  public static final String VERSION_MISMATCH_PREFIX = "LIBRA_PLUGIN_MISMATCH: ";

  /** A coordinator sets this key to a {@link StateUpdate}. */
  public static final String STATE_KEY = "libra.state";

  /**
   * Reading this key returns an {@link OperationsReport}. Append {@code /CURSOR} to get only the
   * changes since an earlier report.
   */
  public static final String OPERATIONS_KEY = "libra.operations";

  /**
   * Reading this key returns the number of running tasks by operation id. Idle operations are left
   * out.
   */
  public static final String RUNNING_TASKS_KEY = "libra.tasks";

  /**
   * Reading this key gives a {@link ProfileReport}. The id of an operation is appended to the key.
   */
  public static final String PROFILE_KEY = "libra.profile/";

  /**
   * Coordinators long-poll this key: a read blocks for up to two seconds, until a {@link
   * GrantMessages.Request} arrives.
   */
  public static final String GRANT_REQUESTS_KEY = "libra.grant-requests";

  /** A coordinator sets this key to a {@link GrantMessages.Answer}. */
  public static final String GRANT_ANSWER_KEY = "libra.grant-answer";

  /**
   * Reading this key, with a grant in JSON appended, returns the {@link GrantMessages.ObjectInfo}
   * of the grant's table, schema or catalog.
   */
  public static final String OBJECT_INFO_KEY = "libra.object/";

  /** Reading this key returns the rights that users were found to lack since the previous read. */
  public static final String MISSING_RIGHTS_KEY = "libra.missing-rights";

  /** A coordinator sets this key to a {@link SessionMessages.Open}. */
  public static final String OPEN_SESSION_KEY = "libra.session";

  /**
   * Reading this key gives {@link SessionMessages.Changes}. A {@link
   * SessionMessages.ChangesRequest} is appended to the key.
   */
  public static final String SESSION_CHANGES_KEY = "libra.session/";

  /**
   * The gRPC header that marks a call as meant for the plug-in, not for Spark. Its value is the
   * coordinator's protocol version.
   */
  public static final String PLUGIN_CALL_HEADER = "libra-call";

  /** The gRPC header with the minimum {@link StateUpdate} revision that a statement needs. */
  public static final String REVISION_HEADER = "libra-revision";

  /**
   * The gRPC trailer that tells the coordinator that a statement was refused, because this server's
   * pools and grants are out of date.
   */
  public static final String OUTDATED_REVISION_TRAILER = "libra-behind";

  /** Names the scheduler pool of a statement. */
  public static final String POOL_HEADER = "libra-pool";

  /** Names the user of a statement. */
  public static final String USER_HEADER = "libra-user";

  /** Carries the {@link CallerInfo} of a request. */
  public static final String CALLER_HEADER = "libra-caller-bin";

  /**
   * The gRPC header that makes an Interrupt request cancel the operation's Spark jobs, instead of
   * interrupting its thread.
   */
  public static final String CANCEL_JOBS_HEADER = "libra-cancel-jobs";

  private Protocol() {}
}
