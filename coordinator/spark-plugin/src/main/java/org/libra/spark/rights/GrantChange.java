package org.libra.spark.rights;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.List;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.ExternalCommandRunner;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;

/** A GRANT or REVOKE statement. Its result has a row for each warning of Libra. */
final class GrantChange implements ExternalCommandRunner {
  private static final ObjectMapper JSON = new ObjectMapper();

  /**
   * @param isUser whether the word USER stands before the name. Otherwise Libra may take it for
   *     that of a group
   */
  record Principal(String name, boolean isUser) {}

  private final SparkSession session;
  private final boolean isRevoke;
  private final List<Right> rights;
  private final Securable object;
  private final List<Principal> principals;

  GrantChange(
      SparkSession session,
      boolean isRevoke,
      List<Right> rights,
      Securable object,
      List<Principal> principals) {
    this.session = session;
    this.isRevoke = isRevoke;
    this.rights = rights;
    this.object = object;
    this.principals = principals;
  }

  @Override
  public String[] executeCommand(String name, CaseInsensitiveStringMap options) {
    ObjectNode request = JSON.createObjectNode();
    request.put("user", Caller.current().name()).put("revoke", isRevoke);
    request.set("object", CatalogObject.of(object, session).toJson());
    ArrayNode users = request.putArray("users");
    principals.stream().filter(Principal::isUser).forEach(user -> users.add(user.name()));
    ArrayNode grants = request.putArray("grants");
    for (Right right : rights) {
      for (Principal principal : principals) {
        new Grants.Grant(right, object, principal.name()).write(grants.addObject());
      }
    }
    try {
      return GrantRequest.send(request).stream()
          .map(warning -> "Warning: " + warning)
          .toArray(String[]::new);
    } catch (InterruptedException cancelled) {
      throw new IllegalStateException(
          "the statement was cancelled; see SHOW GRANTS for its effect", cancelled);
    }
  }
}
