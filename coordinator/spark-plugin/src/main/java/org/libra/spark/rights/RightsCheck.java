package org.libra.spark.rights;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.command.SetCommand;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredRight;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;
import org.libra.spark.tables.FreshCachedRows;
import org.libra.spark.usage.Operations;
import org.sparkproject.connect.grpc.ServerCall;

/**
 * Refuses plans for which their user lacks a right, and notes the tables that each operation uses.
 *
 * <p>Each plan is checked twice. After its analysis, because the names and types of columns are
 * known then, though nothing may be executed. And before its execution, because a plan can be older
 * than the last revocation.
 */
public final class RightsCheck extends Rule<LogicalPlan> {
  private static final String ERROR_CLASS = "LIBRA_PERMISSION_DENIED";

  /** SQLSTATE: insufficient privilege. */
  private static final String SQL_STATE = "42501";

  /** A session that sets such a key gives names of tables another meaning. */
  private static final String CATALOGS = "spark.sql.catalog.";

  /** With this setting, a session says that its functions can run twice without harm. */
  private static final String REPEAT_CODE = "spark.libra.repeatQueriesWithCode";

  private static final String NOT_REPEATED =
      "The Spark server was lost while the query ran. The query contains code that may have had"
          + " effects, so it does not run again by itself. To allow that, set "
          + REPEAT_CODE
          + " to true in the session.";

  private final SparkSession session;

  public RightsCheck(SparkSession session) {
    this.session = session;
  }

  /** Before the execution. */
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Reading the stack takes longer than all the rest, and a command always runs inside an
    // execution.
    boolean isInExecution =
        session.sparkContext().getLocalProperty(SQLExecution.EXECUTION_ID_KEY()) != null;
    if (isInExecution && isPartOfCommand()) {
      return plan;
    }
    Grants grants = Grants.present();
    RequiredRights needs = new RequiredRights(session, grants);
    needs.add(plan, Caller.current());
    if (needs.hasTables()) {
      Operations.noteTables(needs.reads(), needs.writes());
    }
    refuse(needs, grants);
    if (Caller.current().runsAgain()
        && needs.runsCode()
        && !Boolean.parseBoolean(session.conf().get(REPEAT_CODE, "false"))) {
      throw Errors.of("LIBRA_OUTCOME_UNKNOWN", "08007", NOT_REPEATED);
    }
    return plan;
  }

  public static void afterAnalysis(LogicalPlan plan, SparkSession session) {
    Grants grants = Grants.present();
    if (plan instanceof SetCommand set && set.kv().isDefined() && set.kv().get()._2().isDefined()) {
      checkSetting(set.kv().get()._1(), grants, Caller.current());
    }
    if (grants.concern(Caller.current())) {
      RequiredRights needs = new RequiredRights(session, grants);
      needs.add(plan, Caller.current());
      refuse(needs, grants);
    }
  }

  private static void refuse(RequiredRights needs, Grants grants) {
    Caller caller = Caller.current();
    if (grants.concern(caller)) {
      refuseOwnPlan(needs.missing(), grants, caller);
    }
  }

  /**
   * Refuses a plan that lacks rights, unless it is a part of a view or of a command. These are
   * checked as a whole.
   */
  static void refuseOwnPlan(List<RequiredRight> missing, Grants grants, Caller caller) {
    if (!missing.isEmpty()
        && !isInsideView()
        && !isPartOfCommand()
        && !FreshCachedRows.isRebuilding()) {
      refuse(missing, grants, caller);
    }
  }

  /** Refuses the statement, or only notes what is missing. */
  static void refuse(List<RequiredRight> missing, Grants grants, Caller caller) {
    if (!grants.bind(caller)) {
      Operations.noteMissing(missing);
      return;
    }
    throw denied(missing, caller);
  }

  /** Libra itself checks settings that do not come as SQL. */
  private static void checkSetting(String key, Grants grants, Caller caller) {
    if (key.startsWith(CATALOGS) && grants.bind(caller) && !caller.isAdmin()) {
      String message =
          caller.name()
              + " may not set "
              + key
              + ". An administrator can set it for the Spark server.";
      throw Errors.of(ERROR_CLASS, SQL_STATE, message);
    }
  }

  /**
   * Checks what a request makes Spark do outside of plans. Returns whether this has ended the call.
   */
  public static boolean refuses(ServerCall<?, ?> call, Object request, Caller caller) {
    Grants grants = Grants.present();
    if (!grants.concern(caller) || (caller.isAdmin() && !caller.isReader())) {
      return false;
    }
    List<RequiredRight> missing = new ArrayList<>(needs(request, caller));
    missing.removeIf(grants::allow);
    if (missing.isEmpty()) {
      return false;
    }
    Operations.noteMissing(missing);
    if (grants.bind(caller)) {
      Errors.close(call, ERROR_CLASS, SQL_STATE, message(missing, caller));
    }
    return grants.bind(caller);
  }

  /** The rights that a request needs for what Spark does outside of plans. */
  static List<RequiredRight> needs(Object request, Caller caller) {
    if (request instanceof AddArtifactsRequest upload) {
      Stream<String> names =
          upload.getBatch().getArtifactsList().stream().map(artifact -> artifact.getName());
      return Stream.concat(Stream.of(upload.getBeginChunk().getName()), names)
          .flatMap(name -> needOfUpload(Path.of(name).normalize(), caller).stream())
          .toList();
    }
    if (request instanceof ExecutePlanRequest execution
        && !ClientPlans.isPlainSql(execution.getPlan())) {
      return ClientPlans.needs(execution.getPlan(), caller);
    }
    return request instanceof AnalyzePlanRequest analysis
        ? ClientPlans.needs(analysis, caller)
        : List.of();
  }

  /**
   * @param name begins with a folder that says what Spark does with the upload
   */
  private static Optional<RequiredRight> needOfUpload(Path name, Caller caller) {
    if (name.startsWith("jars") || name.startsWith("classes")) {
      return Optional.of(new RequiredRight(caller, Right.CODE, Securable.ALL_CODE));
    }
    if (name.startsWith("forward_to_fs") && name.getNameCount() > 1) {
      // Spark copies it to this path of its file system.
      Path target = Path.of("/").resolve(name.subpath(1, name.getNameCount()));
      return Optional.of(new RequiredRight(caller, Right.PATH, Securable.path(target.toString())));
    }
    return Optional.empty();
  }

  /** Notes what is missing, and returns the error for it. */
  static RuntimeException denied(List<RequiredRight> missing, Caller caller) {
    Operations.noteMissing(missing);
    return Errors.of(ERROR_CLASS, SQL_STATE, message(missing, caller));
  }

  static String message(List<RequiredRight> missing, Caller caller) {
    Map<String, List<RequiredRight>> byUser =
        missing.stream().collect(Collectors.groupingBy(need -> need.caller().name()));
    String subjects =
        byUser.entrySet().stream()
            .map(entry -> subject(entry.getKey(), caller) + " may not " + texts(entry.getValue()))
            .collect(Collectors.joining("; "));
    return subjects + ". " + helper(missing, caller);
  }

  private static String subject(String user, Caller caller) {
    if (user.equals(caller.name())) {
      return user.isEmpty() ? "A request that does not come from Libra" : user;
    }
    return user + ", who owns a view of this statement,";
  }

  private static String texts(List<RequiredRight> needs) {
    return needs.stream()
        .map(RequiredRight::text)
        .distinct()
        .collect(Collectors.joining(", and may not "));
  }

  private static String helper(List<RequiredRight> missing, Caller caller) {
    if (!missing.stream().allMatch(RequiredRight::isGrantable)) {
      return caller.isReader()
          ? "The token is for reading only."
          : "Only an administrator may do that.";
    }
    List<String> owners = missing.stream().map(need -> need.object().owner()).distinct().toList();
    boolean hasOwner = owners.size() == 1 && !owners.get(0).isEmpty();
    String grants =
        missing.stream().map(RequiredRight::grant).distinct().collect(Collectors.joining("; "));
    return "Ask "
        + (hasOwner ? "the owner " + owners.get(0) + " or " : "")
        + "an administrator to run: "
        + grants;
  }

  /**
   * Spark first analyses the inside of a view alone, as if the caller had written it. The whole
   * plan comes later.
   */
  private static boolean isInsideView() {
    return CallStack.isInViewResolution();
  }

  /**
   * Whether a command runs this plan as a part of its work. The command itself was checked. For
   * example, CREATE TABLE … AS writes its rows with a second command, and a write refreshes what
   * Spark keeps of the table. So do the procedures of Iceberg: {@link ProcedureCheck} has checked
   * their CALL.
   */
  private static boolean isPartOfCommand() {
    return CallStack.isInCommand(name -> CommandRights.of(name) != null);
  }
}
