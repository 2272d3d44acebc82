package org.libra.spark.authorization.usercatalogs;

import java.util.Objects;
import java.util.Optional;
import java.util.regex.Pattern;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReattachExecuteRequest;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.iceberg.RestRequests;
import org.libra.spark.write.WriteAttempts;
import org.sparkproject.connect.google_protos.rpc.ErrorInfo;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Ends a call with {@code LIBRA_PERMISSION_DENIED} if a catalog, or its store, has refused the
 * user.
 */
public final class RefusalReportingCall<Q, A> extends SimpleForwardingServerCall<Q, A> {
  /** Matches the errors of S3, Google and Azure for a valid key that lacks a permission. */
  private static final Pattern REFUSAL_OF_STORE =
      Pattern.compile(
          "(?s)software\\.amazon\\.awssdk\\.\\S+: .*(Access Denied|Forbidden|not"
              + " authorized).*Status Code: 403|com\\.google\\.\\S+: .*does not have"
              + " storage\\.|com\\.azure\\.\\S+: .*AuthorizationPermissionMismatch");

  /** The catalog whose files an operation reads or writes. */
  private static final Attachment<String> CATALOG = Attachment.keptFor(20_000);

  private record Key(String user, String session) {}

  private volatile Operation operation = Operation.NONE;

  /** Null if the request has no plan. */
  private volatile Key key;

  public RefusalReportingCall(ServerCall<Q, A> call) {
    super(call);
  }

  /** Records that this thread's operation uses the storage keys of a catalog. */
  static void recordFilesOf(String catalog) {
    Operations.ofThread().attach(CATALOG, catalog);
  }

  /** Call this with the request of the call. */
  public void onRequest(Object request, Operation operation) {
    this.operation = operation;
    if (request instanceof ExecutePlanRequest it) {
      key = new Key(it.getUserContext().getUserId(), it.getSessionId());
    } else if (request instanceof ReattachExecuteRequest it) {
      key = new Key(it.getUserContext().getUserId(), it.getSessionId());
    } else if (request instanceof AnalyzePlanRequest it) {
      key = new Key(it.getUserContext().getUserId(), it.getSessionId());
    }
  }

  @Override
  public void close(Status status, Metadata trailers) {
    ErrorInfo info =
        key == null || status.isOk() || UserCatalogs.names().isEmpty()
            ? null
            : Errors.infoOf(status, trailers);
    Optional<String> message = info == null ? Optional.empty() : messageFor(status, info);
    if (message.isEmpty()) {
      super.close(status, trailers);
      return;
    }
    WriteAttempts.of(operation).endWithRefusalOfUserCatalog();
    Errors.failCall(
        delegate(), Errors.PERMISSION_DENIED, Errors.INSUFFICIENT_PRIVILEGE, message.get());
  }

  private Optional<String> messageFor(Status status, ErrorInfo info) {
    // A session can tell Spark not to keep its errors, so try the text first.
    String text = Objects.toString(status.getDescription(), "");
    if (info.getReason().endsWith(".ForbiddenException")
        && text.startsWith(CatalogAnswers.DENIED)) {
      return Optional.of(text.substring(CatalogAnswers.DENIED.length()));
    }
    try {
      SessionHolder session = DriverContext.connectSession(key.user(), key.session());
      Throwable error =
          session == null
              ? null
              : session.errorIdToError().getIfPresent(info.getMetadataOrDefault("errorId", ""));
      return CatalogRefusal.in(error).or(() -> refusalOfFiles(error)).map(Throwable::getMessage);
    } catch (RuntimeException unreadable) {
      // The methods of an exception can be a user's code. The call must end in any case.
      return Optional.empty();
    }
  }

  /**
   * A reader's INSERT fails at the store or at the catalog's signer, before any commit. Their texts
   * name files, which a policy may hide.
   */
  private Optional<CatalogRefusal> refusalOfFiles(Throwable error) {
    String catalog = operation.get(CATALOG);
    boolean isRefused =
        catalog != null
            && (RestRequests.refusalIn(error).isPresent()
                || ExceptionUtils.getThrowableList(error).stream()
                    .anyMatch(it -> REFUSAL_OF_STORE.matcher(it.toString()).lookingAt()));
    return isRefused
        ? Optional.of(
            new CatalogRefusal(
                catalog, "the access to a table's files is denied; Spark's log has the details"))
        : Optional.empty();
  }
}
