package org.libra.spark.compat;

import java.lang.reflect.Field;
import java.util.Date;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.apache.commons.lang3.reflect.ConstructorUtils;

/**
 * Apache Ranger's own policy engine, over a copy of its policies. It calls no server. The plug-in
 * is built without Ranger's jars, so this class uses reflection.
 */
public final class RangerEngine {
  private static final String RANGER = "org.apache.ranger.";
  private static final String ENGINE = RANGER + "plugin.policyengine.";

  /**
   * A request in the terms of Ranger's service for Hive.
   *
   * @param resource values for {@code database}, {@code table} and {@code column}
   * @param owner the user that {@code {OWNER}} means; empty if there is none
   * @param matchesParts whether access to one part of the resource is enough, such as one column
   */
  public record Request(
      String user,
      Set<String> groups,
      String access,
      Map<String, Object> resource,
      String owner,
      boolean matchesParts) {}

  /**
   * The engine's answer. Fields that do not apply are null.
   *
   * @param policyId the policy that has decided; -1 if there is none
   * @param expression the text of a row filter, or of a custom mask
   */
  public record Answer(boolean isAllowed, long policyId, String maskType, String expression) {}

  private final Object plugin;

  /**
   * Loads the responses of Ranger's server.
   *
   * @param tags may be null
   * @throws ReflectiveOperationException if a jar is missing, or Ranger refuses the policies
   */
  public RangerEngine(String service, String policies, String roles, String tags)
      throws ReflectiveOperationException {
    Object options = create(ENGINE + "RangerPolicyEngineOptions");
    for (Field option : options.getClass().getFields()) {
      if (option.getName().matches("disable.*(Refresher|Retriever)")) {
        option.set(options, true);
      }
    }
    plugin =
        create(
            RANGER + "plugin.service.RangerBasePlugin",
            create(
                RANGER + "authorization.hadoop.config.RangerPluginConfig",
                "hive",
                service,
                "libra",
                null,
                null,
                options),
            parse(policies, "ServicePolicies"),
            parse(tags, "ServiceTags"),
            parse(roles, "RangerRoles"));
    // Ranger only logs why it could not build its engine.
    if (Reflection.callGetterChain(plugin, "getServiceDef") == null) {
      throw new InstantiationException("the engine rejected the policies; Spark's log says why");
    }
  }

  public Answer access(Request request) {
    return ask("isAccessAllowed", request, null);
  }

  public Answer rowFilter(Request request) {
    return ask("evalRowFilterPolicies", request, "getFilterExpr");
  }

  public Answer mask(Request request) {
    return ask("evalDataMaskPolicies", request, "getMaskedValue");
  }

  private Answer ask(String method, Request request, String expression) {
    try {
      Object rangers = toRangers(request);
      Object result =
          plugin
              .getClass()
              .getMethod(
                  method,
                  load(ENGINE + "RangerAccessRequest"),
                  load(ENGINE + "RangerAccessResultProcessor"))
              .invoke(plugin, rangers, null);
      return new Answer(
          Reflection.callGetterChain(result, "getIsAllowed"),
          Reflection.callGetterChain(result, "getPolicyId"),
          Reflection.callGetterChain(result, "getMaskType"),
          expression == null ? null : Reflection.callGetterChain(result, expression));
    } catch (ReflectiveOperationException error) {
      throw Reflection.unknownVersion(plugin.getClass(), error);
    }
  }

  private static Object toRangers(Request request) throws ReflectiveOperationException {
    Object resource =
        create(
            ENGINE + "RangerAccessResourceImpl",
            new HashMap<>(request.resource()),
            request.owner().isEmpty() ? null : request.owner());
    Object result =
        create(
            ENGINE + "RangerAccessRequestImpl",
            resource,
            request.access(),
            request.user(),
            new HashSet<>(request.groups()),
            null);
    // Without a time, Ranger ignores the validity periods of policies.
    Reflection.call(result, "setAccessTime", new Date());
    if (request.matchesParts()) {
      Class<?> scope = load(ENGINE + "RangerAccessRequest$ResourceMatchingScope");
      Reflection.call(
          result, "setResourceMatchingScope", scope.getField("SELF_OR_DESCENDANTS").get(null));
    }
    return result;
  }

  private static Object parse(String json, String type) throws ReflectiveOperationException {
    if (json == null) {
      return null;
    }
    Object parsed =
        load(RANGER + "authorization.utils.JsonUtils")
            .getMethod("jsonToObject", String.class, Class.class)
            .invoke(null, json, load(RANGER + "plugin.util." + type));
    if (parsed == null) {
      throw new InstantiationException("cannot parse Ranger's " + type + "; Spark's log says why");
    }
    return parsed;
  }

  private static Object create(String type, Object... arguments)
      throws ReflectiveOperationException {
    return ConstructorUtils.invokeConstructor(load(type), arguments);
  }

  /** Never uses the class loader of a session, which has the jars that its user has uploaded. */
  private static Class<?> load(String type) throws ClassNotFoundException {
    return Class.forName(type, true, RangerEngine.class.getClassLoader());
  }
}
