package org.libra.spark.protocol;

import java.util.List;

/**
 * The version, keys and headers of the protocol between coordinators and this plug-in. {@code
 * proto/plugin} in Libra's repository describes each call, and has an example of each message.
 */
public final class Protocol {
  /** The protocol version. Coordinators use only a plug-in with their own version. */
  public static final int VERSION = 2;

  /** Reading this key returns the version of Spark. */
  public static final String SPARK_VERSION_KEY = "libra.spark-version";

  /**
   * The prefix of the error message for a version mismatch between the plug-in and either Spark or
   * the coordinator.
   */
  public static final String VERSION_MISMATCH_PREFIX = "LIBRA_PLUGIN_MISMATCH: ";

  /**
   * The config key through which a coordinator pushes a {@link PoolsAndRightsUpdate} to the
   * plug-in.
   */
  public static final String POOLS_AND_RIGHTS_KEY = "libra.state";

  /**
   * Reading this key returns an {@link OperationsReport}. Append {@code /CURSOR} to get only the
   * changes since an earlier report.
   */
  public static final String OPERATIONS_REPORT_KEY = "libra.operations";

  /**
   * Reading this key returns the number of running tasks by operation id. Idle operations are left
   * out.
   */
  public static final String RUNNING_TASKS_KEY = "libra.tasks";

  /**
   * The prefix of the config key that returns an operation's {@link ProfileReport}. The operation
   * id follows the prefix.
   */
  public static final String PROFILE_KEY_PREFIX = "libra.profile/";

  /**
   * Coordinators long-poll this key: a read blocks for up to two seconds, until a {@link
   * GrantMessages.Request} arrives.
   */
  public static final String GRANT_REQUESTS_KEY = "libra.grant-requests";

  /**
   * The config key through which a coordinator sends a {@link GrantMessages.Answer} to the plug-in.
   */
  public static final String GRANT_ANSWER_KEY = "libra.grant-answer";

  /**
   * The prefix of the config key that returns the {@link GrantMessages.ObjectInfo} of a table,
   * schema or catalog. A grant in JSON follows the prefix, and says which object to look up.
   */
  public static final String OBJECT_INFO_KEY_PREFIX = "libra.object/";

  /** Reading this config key returns the rights that users have lacked since the previous read. */
  public static final String MISSING_RIGHTS_KEY = "libra.missing-rights";

  /**
   * The config key through which a coordinator sends a {@link SessionMessages.RestoreRequest} to
   * the plug-in.
   */
  public static final String RESTORE_SESSION_KEY = "libra.session";

  /**
   * The prefix of the config key that returns a session's {@link SessionMessages.Changes}. A {@link
   * SessionMessages.ChangesRequest} in JSON follows the prefix.
   */
  public static final String SESSION_CHANGES_KEY_PREFIX = "libra.session/";

  /**
   * The config key for polling this server's locks. The leading coordinator sets it to a {@link
   * LockMessages.RegistryResponse}, and gets the next {@link LockMessages.ProcessReport} within two
   * seconds.
   */
  public static final String LOCK_EXCHANGE_KEY = "libra.locks";

  /** Reading this key returns a {@link PromiseReport} for each of Libra's guarantees. */
  public static final String PROMISES_KEY = "libra.promises";

  /**
   * A config key prefix, followed by {@code SESSION/OPERATION}. Reading the key marks that write as
   * cancelled. It returns the {@link CancelledWriteStatus}, or null if the status is unknown.
   */
  public static final String CANCELLED_WRITE_STATUS_KEY_PREFIX = "libra.stopped-write/";

  /**
   * The gRPC header with the id of the registry that has a statement's table locks.
   */
  public static final String REGISTRY_ID_HEADER = "libra-registry";

  /**
   * The gRPC header that marks a call as meant for the plug-in, not for Spark. Its value is the
   * coordinator's protocol version.
   */
  public static final String PLUGIN_CALL_HEADER = "libra-call";

  /**
   * The gRPC header that says which revision of the pools and rights a statement needs. A server
   * that has only an older revision refuses the statement.
   */
  public static final String MIN_REVISION_HEADER = "libra-revision";

  /**
   * The gRPC trailer that tells the coordinator that a statement was refused, because this server's
   * pools and grants are out of date.
   */
  public static final String OUTDATED_REVISION_TRAILER = "libra-behind";

  /** The gRPC header with the name of a statement's scheduler pool. */
  public static final String POOL_HEADER = "libra-pool";

  /** The gRPC header with the name of the user who runs a statement. */
  public static final String USER_HEADER = "libra-user";

  /** The gRPC header with the {@link CallerInfo} of a request. */
  public static final String CALLER_HEADER = "libra-caller-bin";

  /**
   * The gRPC header that makes an Interrupt request cancel the operation's Spark jobs, instead of
   * interrupting its thread.
   */
  public static final String CANCEL_JOBS_ONLY_HEADER = "libra-cancel-jobs";

  /**
   * The gRPC header of a Config request that sets the operator's defaults, {@code spark.config}.
   * Users may have these values although rights are on.
   */
  public static final String DEFAULT_SETTINGS_HEADER = "libra-defaults";

  /** The gRPC header with the {@link ReuseMessages.Request} of a query. */
  public static final String REUSE_HEADER = "libra-reuse-bin";

  /**
   * A config key prefix, followed by {@code SESSION/OPERATION}. Reading the key after the
   * operation's last response returns its {@link ReuseMessages.Report}, or null if there is none.
   */
  public static final String REUSE_KEY_PREFIX = "libra.reuse/";

  /** Reading this key returns a text that is equal for servers with the same tables. */
  public static final String CATALOG_ID_KEY = "libra.catalog-id";

  /** Reading this key returns a {@link CoresReport}. */
  public static final String CORES_KEY = "libra.cores";

  /** A user's name follows this prefix. Reading the key returns {@link GrantMessages.Owned}. */
  public static final String OWNED_KEY_PREFIX = "libra.owned/";

  /** Reading this key returns the names of all views, by owner. */
  public static final String VIEW_OWNERS_KEY = "libra.view-owners";

  /**
   * Reading this key returns why Spark cannot use its remote metastore: an empty text if it can,
   * and null if it has none.
   */
  public static final String METASTORE_KEY = "libra.metastore";

  /** A skipped query returns one column with this prefix. The operation id follows the prefix. */
  public static final String SKIPPED_COLUMN_PREFIX = "libra-skipped-";

  private Protocol() {}
}
