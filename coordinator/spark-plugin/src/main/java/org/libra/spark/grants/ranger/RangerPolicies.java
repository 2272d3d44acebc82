package org.libra.spark.grants.ranger;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.Iterator;
import java.util.List;

/**
 * Makes the policies of Ranger fail closed where Libra cannot evaluate them.
 *
 * <p>Conditions and expressions such as {@code ${{USER.dept}}} need the client's address, a script
 * engine or Ranger's user store. Libra has none of these, and the engine's answer would be
 * arbitrary. So what depends on them never allows, always denies, and refuses instead of masking or
 * filtering.
 */
final class RangerPolicies {
  /** Replaces the text of a filter or mask that Libra cannot evaluate. */
  static final String UNSUPPORTED = "libra: unsupported";

  private static final String EXPRESSION = "${{";

  private RangerPolicies() {}

  /** Changes all policies in a response of Ranger, also those of tags and of security zones. */
  static void failClosed(JsonNode response) {
    for (JsonNode policies : response.findValues("policies")) {
      policies.forEach(RangerPolicies::failClosedIn);
    }
  }

  private static void failClosedIn(JsonNode policy) {
    boolean isConditional = removeConditions(policy) | widenResources(policy);
    for (String allowing : List.of("policyItems", "denyExceptions")) {
      for (Iterator<JsonNode> items = policy.path(allowing).iterator(); items.hasNext(); ) {
        if (removeConditions(items.next()) || isConditional) {
          items.remove();
        }
      }
    }
    for (String denying : List.of("denyPolicyItems", "allowExceptions")) {
      policy.path(denying).forEach(RangerPolicies::removeConditions);
    }
    for (JsonNode item : policy.path("rowFilterPolicyItems")) {
      if (isUnsupported(item) || isConditional) {
        ((ObjectNode) item).putObject("rowFilterInfo").put("filterExpr", UNSUPPORTED);
      }
    }
    for (JsonNode item : policy.path("dataMaskPolicyItems")) {
      JsonNode mask = item.path("dataMaskInfo");
      if (isUnsupported(item)
          || isConditional
          || !mask.path("conditionExpr").asText("").isBlank()) {
        // The type in a policy on tags begins with the service, as in hive:MASK.
        String type = mask.path("dataMaskType").asText().replaceFirst("[^:]*$", "CUSTOM");
        ((ObjectNode) item)
            .putObject("dataMaskInfo")
            .put("dataMaskType", type)
            .put("valueExpr", UNSUPPORTED);
      }
    }
  }

  private static boolean isUnsupported(JsonNode item) {
    return removeConditions(item) || item.toString().contains(EXPRESSION);
  }

  /** Removes a node's conditions, and returns whether there were any. */
  private static boolean removeConditions(JsonNode node) {
    JsonNode conditions = ((ObjectNode) node).remove("conditions");
    return conditions != null && !conditions.isEmpty();
  }

  /** Makes each resource with an expression match everything. Returns whether there was one. */
  private static boolean widenResources(JsonNode policy) {
    boolean hasExpression = false;
    for (String field : List.of("resources", "additionalResources")) {
      for (JsonNode resource : policy.path(field).findParents("values")) {
        if (resource.toString().contains(EXPRESSION)) {
          ((ObjectNode) resource).put("isExcludes", false).putArray("values").add("*");
          hasExpression = true;
        }
      }
    }
    return hasExpression;
  }
}
