package org.libra.spark.authorization.early;

import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.UserContext;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SessionKey;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.python.PythonPrivileges;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.session.settings.Environment;
import org.sparkproject.connect.grpc.ServerCall;
import scala.Option;

/** Checks what Spark does for a request before its analyzer sees a plan, or without any plan. */
public final class RequestCheck {
  /** Matches the uploads that hold the rows of a large local DataFrame. */
  private static final Pattern ROWS = Pattern.compile("cache/[\\w-]+");

  /** Spark copies an upload named {@code forward_to_fs/a/b} to {@code /a/b}. */
  private static final String COPY = "forward_to_fs/";

  private RequestCheck() {}

  /**
   * Fails the gRPC call and returns true, if a privilege is missing and privileges are enforced.
   */
  public static boolean failCallIfDenied(
      ServerCall<?, ?> call, Object request, Operation operation, Caller caller) {
    Grants grants = Grants.current();
    if (!needsCheck(request, caller, grants)) {
      return false;
    }
    // The statement's record gets the missing privileges.
    DriverContext.setLocalProperty(
        DriverContext.OPERATION_ID_PROPERTY, operation.isNamed() ? operation.key().id() : null);
    try {
      List<RequiredPrivilege> missing = new ArrayList<>(caller.call(() -> needs(request, caller)));
      missing.removeIf(grants::allows);
      return !missing.isEmpty() && PrivilegeCheck.refuseCall(call, missing, grants, caller);
    } catch (Exception error) {
      // For example, a path is not valid. gRPC would end the call without a message.
      String action = "send a request that Libra cannot check";
      Securable refusal = Securable.forbiddenAction(action, Errors.firstLine(error));
      return PrivilegeCheck.refuseCall(
          call, List.of(new RequiredPrivilege(caller, Privilege.OWN, refusal)), grants, caller);
    } finally {
      DriverContext.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, null);
    }
  }

  /** Returns whether {@link #failCallIfDenied} would fail the request. Records nothing. */
  public static boolean isDenied(Object request, Caller caller) {
    Grants grants = Grants.current();
    return needsCheck(request, caller, grants)
        && grants.isEnforcedFor(caller)
        && !needs(request, caller).stream().allMatch(grants::allows);
  }

  private static boolean needsCheck(Object request, Caller caller, Grants grants) {
    return grants.requiresPrivilegeCheck(caller)
        && (!caller.isAdmin() || caller.hasReadOnlyToken())
        && !(request instanceof ExecutePlanRequest it
            && ConnectPlanInspector.isPlainSql(it.getPlan()));
  }

  /** Returns the privileges that a request needs. It may leave out those that the caller has. */
  public static List<RequiredPrivilege> needs(Object request, Caller caller) {
    List<RequiredPrivilege> needs = new ArrayList<>(PrivilegeCheck.needs(request, caller));
    if (request instanceof AddArtifactsRequest upload) {
      upload
          .getBatch()
          .getArtifactsList()
          .forEach(it -> needs.addAll(toUpload(it.getName(), caller)));
      if (upload.hasBeginChunk()) {
        needs.addAll(toUpload(upload.getBeginChunk().getName(), caller));
      }
      RequiredPrivilege python = RequiredPrivilege.toRunPython(caller);
      if (needs.contains(python) && Grants.current().allows(python)) {
        EarlyCheck.findDataSourcesWithoutUploads(
            session(upload.getUserContext(), upload.getSessionId()));
      }
    } else if (request instanceof ExecutePlanRequest it) {
      needs.addAll(
          ConnectPlanInspector.needs(
              it.getPlan(), caller, () -> session(it.getUserContext(), it.getSessionId())));
    } else if (request instanceof AnalyzePlanRequest it) {
      needs.addAll(
          ConnectPlanInspector.needs(
              it, caller, () -> session(it.getUserContext(), it.getSessionId())));
    } else if (request instanceof ConfigRequest it) {
      List<String> keys = new ArrayList<>(it.getOperation().getGet().getKeysList());
      keys.addAll(it.getOperation().getGetOption().getKeysList());
      for (String key : keys) {
        if (Environment.isShownBy(key, session(it.getUserContext(), it.getSessionId()))) {
          needs.addAll(Environment.missingToRead("the setting " + key, caller));
        }
      }
    }
    return needs;
  }

  /**
   * Returns the privileges for an upload. Even a plain file counts as Python code, because Spark
   * puts it on the path of the Python processes that it starts.
   */
  private static List<RequiredPrivilege> toUpload(String name, Caller caller) {
    if (ROWS.matcher(name).matches()) {
      return List.of();
    }
    if (name.startsWith(COPY)
        && !Environment.hasReference(name)
        && !List.of(name.split("[/\\\\]")).contains("..")) {
      String target = "/" + StringUtils.stripStart(name.substring(COPY.length()), "/");
      Securable file = Securable.path(target);
      return HomeDirectories.current().allowsWriting(caller, file)
          ? List.of()
          : List.of(new RequiredPrivilege(caller, Privilege.PATH, file));
    }
    return PythonPrivileges.toUpload(name, caller);
  }

  /**
   * Returns the session of a request. A session that does not exist yet will be like the server's.
   */
  private static SparkSession session(UserContext user, String id) {
    Option<SessionHolder> known =
        SparkConnectService$.MODULE$
            .sessionManager()
            .getIsolatedSessionIfPresent(new SessionKey(user.getUserId(), id));
    return known.isDefined() ? known.get().session() : SparkSession.getDefaultSession().get();
  }
}
