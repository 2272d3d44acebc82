package org.libra.spark.authorization.early;

import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Supplier;
import org.apache.spark.connect.proto.ClearCache;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.CommonInlineUserDefinedFunction;
import org.apache.spark.connect.proto.DropGlobalTempView;
import org.apache.spark.connect.proto.ExecutorResourceRequest;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.Relation;
import org.apache.spark.connect.proto.SQL;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.arrow.LocalData;
import org.libra.spark.authorization.python.PythonPrivileges;
import org.libra.spark.authorization.views.GlobalTempViews;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.compat.ConnectMessages;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.request.ConnectPlans;
import org.sparkproject.connect.protobuf.Message;

/**
 * Inspects the protobuf plans of Spark Connect requests before Spark processes them.
 *
 * <p>Messages and fields are looked up by name, because older Spark versions lack some of them.
 */
public final class ConnectPlanInspector {
  private ConnectPlanInspector() {}

  /**
   * Returns the privileges needed for the parts of a request that bypass Spark's analyzer, such as
   * saving an ML model. {@link EarlyCheck} checks the other parts.
   */
  static List<RequiredPrivilege> needs(
      Message request, Caller caller, Supplier<SparkSession> session) {
    Set<RequiredPrivilege> needs = new LinkedHashSet<>();
    RequiredPrivilege code = RequiredPrivilege.toRunCode(caller);
    Deque<Message> open = new ArrayDeque<>(List.of(request));
    while (!open.isEmpty()) {
      Message message = open.pop();
      String type = message.getDescriptorForType().getFullName();
      needs.addAll(ConnectSources.missing(message, caller, session));
      ConnectKinds.unknownKind(message)
          .ifPresent(
              kind ->
                  needs.add(
                      // An extension can call its library directly, without a plan that could be
                      // checked.
                      kind.equals("extension") && !type.equals(ConnectMessages.PIPELINE_COMMAND)
                          ? code
                          : RequiredPrivilege.ofAdministrator(
                              caller,
                              "send a %s of the kind %s, which Libra does not know"
                                  .formatted(message.getDescriptorForType().getName(), kind))));
      if (message instanceof CommonInlineUserDefinedFunction call && call.hasPythonUdf()) {
        // Only here can PYTHON be enough. Elsewhere, as in foreachBatch, a Python UDF needs CODE.
        needs.addAll(PythonPrivileges.toSend(call.getPythonUdf().getEvalType(), caller));
        addParts(call.getPythonUdf(), open);
        open.push(call.toBuilder().clearPythonUdf().build());
        continue;
      }
      if (ConnectMessages.USER_CODE_MESSAGES.contains(type)
          || (message instanceof ExecutorResourceRequest it
              && !it.getDiscoveryScript().isEmpty())) {
        needs.add(code);
      } else if (message instanceof Command it && it.hasRegisterFunction()) {
        needs.addAll(PythonPrivileges.toName(it.getRegisterFunction().getFunctionName(), caller));
      } else if (LocalData.isIn(message) && !Grants.current().allows(code)) {
        LocalData.problemOf(message, session)
            .map(
                it ->
                    Securable.forbiddenAction(
                        "use this local DataFrame", "Libra cannot validate its data: " + it + "."))
            .ifPresent(it -> needs.add(new RequiredPrivilege(caller, Privilege.OWN, it)));
      } else if (message instanceof ClearCache) {
        // A top-level clearCache was already rewritten to SQL that keeps other users' entries. A
        // nested one would clear the whole cache.
        needs.add(RequiredPrivilege.ofAdministrator(caller, "use clearCache inside another plan"));
      } else if (message instanceof DropGlobalTempView drop) {
        SparkSession server = SparkSession.getDefaultSession().get();
        needs.addAll(GlobalTempViews.toChange(drop.getViewName(), caller, server));
      }
      try {
        addParts(message instanceof Plan plan ? ConnectPlans.decompress(plan) : message, open);
      } catch (IOException unreadable) {
        // Fail closed: a plan that cannot be decompressed here may contain user code, so require
        // the CODE privilege.
        needs.add(code);
      }
    }
    return List.copyOf(needs);
  }

  /**
   * Returns whether Spark may run an input as an RDD, outside of any SQL execution, while it builds
   * a request's relation. That is how it infers the schema of a DataFrame of JSON or CSV texts.
   */
  public static boolean mayRunRddInAnalysis(Message request) {
    Deque<Message> open = new ArrayDeque<>(List.of(request));
    while (!open.isEmpty()) {
      Message message = open.pop();
      if (message instanceof Relation relation
          && (relation.hasParse() || relation.hasMlRelation() || relation.hasExtension())) {
        return true;
      }
      try {
        addParts(message instanceof Plan plan ? ConnectPlans.decompress(plan) : message, open);
      } catch (IOException unreadable) {
        return true;
      }
    }
    return false;
  }

  private static void addParts(Message message, Deque<Message> open) {
    for (Object value : message.getAllFields().values()) {
      for (Object part : value instanceof List<?> parts ? parts : List.of(value)) {
        if (part instanceof Message it) {
          open.push(it);
        }
      }
    }
  }

  /**
   * Returns whether the plan is only SQL text, as most plans are. Such plans can skip {@link
   * #needs}, which is slow and would find nothing.
   */
  static boolean isPlainSql(Plan plan) {
    SQL sql = plan.getRoot().getSql();
    return plan.getRoot().hasSql() && sql.equals(SQL.newBuilder().setQuery(sql.getQuery()).build());
  }
}
