package org.libra.spark.protocol;

import java.util.List;

/**
 * The version, keys and headers of the protocol between coordinators and this plug-in. {@code
 * proto/plugin} in Libra's repository describes each call, and has an example of each message.
 */
public final class Protocol {
  /** The version changes only if one side can no longer understand the other. */
  public static final int VERSION = 1;

  /**
   * The optional calls that this plug-in answers: {@link #OBJECT_KEY} and {@link
   * #MISSING_RIGHTS_KEY}.
   */
  public static final List<String> FEATURES = List.of("catalog-object", "missing-rights");

  /** Begins the description of an error if the plug-in refuses all calls. The reason follows. */
  public static final String MISMATCH_PREFIX = "LIBRA_PLUGIN_MISMATCH: ";

  /** A coordinator sets this key to a {@link StateUpdate}. */
  public static final String STATE_KEY = "libra.state";

  /**
   * Reading this key gives an {@link OperationsReport}. With {@code /N} appended, the report has
   * only the changes after number N.
   */
  public static final String OPERATIONS_KEY = "libra.operations";

  /** Reading this key gives the number of running tasks of each operation that has some. */
  public static final String TASKS_KEY = "libra.tasks";

  /**
   * Reading this key gives a {@link ProfileReport}. The id of an operation is appended to the key.
   */
  public static final String PROFILE_KEY = "libra.profile/";

  /** Reading this key waits up to two seconds for a {@link GrantMessages.Request}. */
  public static final String GRANT_REQUESTS_KEY = "libra.grant-requests";

  /** A coordinator sets this key to a {@link GrantMessages.Answer}. */
  public static final String GRANT_ANSWER_KEY = "libra.grant-answer";

  /**
   * Reading this key gives a {@link GrantMessages.ObjectInfo}. A grant on the object is appended to
   * the key.
   */
  public static final String OBJECT_KEY = "libra.object/";

  /** Reading this key gives the rights that requests have lacked since the last read. */
  public static final String MISSING_RIGHTS_KEY = "libra.missing-rights";

  /** A coordinator sets this key to a {@link SessionMessages.Open}. */
  public static final String OPEN_SESSION_KEY = "libra.session";

  /**
   * Reading this key gives {@link SessionMessages.Changes}. A {@link
   * SessionMessages.ChangesRequest} is appended to the key.
   */
  public static final String SESSION_CHANGES_KEY = "libra.session/";

  /**
   * Marks a call that the plug-in answers itself. The value is the coordinator's protocol version.
   */
  public static final String CALL_HEADER = "libra-call";

  /** Names the revision of the {@link StateUpdate} that a statement relies on. */
  public static final String REVISION_HEADER = "libra-revision";

  /**
   * Tells the coordinator that a statement was refused because this server has an older revision.
   */
  public static final String BEHIND_TRAILER = "libra-behind";

  /** Names the scheduler pool of a statement. */
  public static final String POOL_HEADER = "libra-pool";

  /** Names the user of a statement. */
  public static final String USER_HEADER = "libra-user";

  /** Carries the {@link CallerInfo} of a request. */
  public static final String CALLER_HEADER = "libra-caller-bin";

  /** Makes an interrupt cancel the Spark jobs of an operation, and leave its thread alone. */
  public static final String CANCEL_JOBS_HEADER = "libra-cancel-jobs";

  private Protocol() {}
}
