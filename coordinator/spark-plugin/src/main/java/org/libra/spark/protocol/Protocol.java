package org.libra.spark.protocol;

import org.sparkproject.connect.grpc.Metadata;

/**
 * The version, keys and headers of the protocol between coordinators and this plug-in. {@code
 * proto/plugin} in Libra's repository describes each call, and has an example of each message.
 */
public final class Protocol {
  /** The protocol version. The plug-in serves only coordinators with the same one. */
  public static final int VERSION = 10;

  /** The config key that each call reads. Its default value is the {@link CallRequest}. */
  public static final String CALL_KEY = "libra.call";

  /** The key of the result in the response. Spark itself would answer with {@link #CALL_KEY}. */
  public static final String RESULT_KEY = "libra.result";

  /**
   * The prefix of the error message for a version mismatch between the plug-in and either Spark or
   * the coordinator.
   */
  public static final String VERSION_MISMATCH_PREFIX = "LIBRA_PLUGIN_MISMATCH: ";

  /** The prefix of the error message of a server that is bound to another cluster. */
  public static final String BOUND_PREFIX = "LIBRA_SERVER_BOUND: ";

  /** The gRPC header with the secret of the coordinator's cluster, in each call. */
  public static final Metadata.Key<String> SECRET_HEADER = textKey("libra-cluster-secret");

  /** The gRPC header with the name of a cluster that wants this server for itself. */
  public static final Metadata.Key<String> OWNER_HEADER = textKey("libra-owner");

  /** The gRPC header with the id of the registry that has a statement's table locks. */
  public static final Metadata.Key<String> REGISTRY_ID_HEADER = textKey("libra-registry");

  /**
   * The gRPC header with the coordinator's protocol version, in statements and in calls to the
   * plug-in. A Config request with it is such a call, and is not meant for Spark.
   */
  public static final Metadata.Key<String> PLUGIN_CALL_HEADER = textKey("libra-call");

  /**
   * The gRPC header that says which revision of the pools and privileges a statement needs. A
   * server that has only an older revision refuses the statement.
   */
  public static final Metadata.Key<String> MIN_REVISION_HEADER = textKey("libra-revision");

  /**
   * The gRPC trailer that tells the coordinator that a statement was refused, because this server's
   * pools and grants are out of date.
   */
  public static final Metadata.Key<String> OUTDATED_REVISION_TRAILER = textKey("libra-behind");

  /** The gRPC header with the name of a statement's scheduler pool. */
  public static final Metadata.Key<String> POOL_HEADER = textKey("libra-pool");

  /** The gRPC header with the id of a statement, such as {@code job-17}, for Spark's log. */
  public static final Metadata.Key<String> STATEMENT_HEADER = textKey("libra-statement");

  /** The gRPC header of a statement that has passed the queue as a small one. */
  public static final Metadata.Key<String> SMALL_WORK_HEADER = textKey("libra-small-work-only");

  /** The gRPC header with the operation id of an AnalyzePlan request that is a statement. */
  public static final Metadata.Key<String> OPERATION_HEADER = textKey("libra-operation");

  /** The gRPC header of a user's request that is no statement, and so may start no Spark job. */
  public static final Metadata.Key<String> NO_JOBS_HEADER = textKey("libra-no-jobs");

  /** The gRPC trailer that says that a request with {@link #NO_JOBS_HEADER} needed a job. */
  public static final Metadata.Key<String> NEEDS_STATEMENT_TRAILER =
      textKey("libra-needs-statement");

  /** The gRPC header with the name of the user who runs a statement. */
  public static final Metadata.Key<String> USER_HEADER = textKey("libra-user");

  /**
   * The gRPC header with the {@link CallerInfo} of a request. Coordinators send it with each
   * request, and never accept it from clients.
   */
  public static final Metadata.Key<byte[]> CALLER_HEADER =
      Metadata.Key.of("libra-caller-bin", Metadata.BINARY_BYTE_MARSHALLER);

  /**
   * The gRPC header that makes an Interrupt request cancel the operation's Spark jobs, instead of
   * interrupting its thread.
   */
  public static final Metadata.Key<String> CANCEL_JOBS_ONLY_HEADER = textKey("libra-cancel-jobs");

  /**
   * The gRPC header of a Config request that sets the operator's defaults, {@code spark.config}.
   * Users may have these values although authorization is on.
   */
  public static final Metadata.Key<String> DEFAULT_SETTINGS_HEADER = textKey("libra-defaults");

  /**
   * The gRPC header with the id of the {@link SessionMessages.SettingsOfPool} that the request's
   * session must have, or {@code none}.
   */
  public static final Metadata.Key<String> POOL_SETTINGS_HEADER = textKey("libra-settings");

  /** The gRPC header with the secret that coordinators trade for the user's catalog tokens. */
  public static final Metadata.Key<String> TICKET_HEADER = textKey("libra-ticket");

  /** The gRPC header with the {@link CacheMessages.Request} of a query. */
  public static final Metadata.Key<byte[]> CACHE_HEADER =
      Metadata.Key.of("libra-cache-bin", Metadata.BINARY_BYTE_MARSHALLER);

  /** The gRPC header with the limits of a statement's pools on its scans. */
  public static final Metadata.Key<byte[]> SCAN_LIMITS_HEADER =
      Metadata.Key.of("libra-scan-limits-bin", Metadata.BINARY_BYTE_MARSHALLER);

  /** A skipped query returns one column with this prefix. The operation id follows the prefix. */
  public static final String SKIPPED_COLUMN_PREFIX = "libra-skipped-";

  private Protocol() {}

  private static Metadata.Key<String> textKey(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }
}
