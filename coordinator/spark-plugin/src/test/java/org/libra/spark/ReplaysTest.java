package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.protocol.SessionMessages.Changes;
import org.libra.spark.protocol.SessionMessages.ChangesRequest;
import org.libra.spark.protocol.SessionMessages.RestoreRequest;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;
import org.libra.spark.session.SessionStates;

/** Tests that restoring a session gives its user no further privilege, and repeats no write. */
class ReplaysTest {
  private static ConnectServer server;
  private static Session admin;

  @BeforeAll
  static void start(@TempDir Path directory) {
    server = new ConnectServer(directory, Map.of());
    admin = server.spark.session("admin");
    admin.run(
        "CREATE VIEW secret AS SELECT 'hidden value' AS text",
        "CREATE TABLE own (id INT) USING parquet",
        "GRANT SELECT, MODIFY ON own TO eve");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static String sql(String text) {
    return "sql { query: \"" + text + "\" }";
  }

  /** Spark Connect runs the input of this relation while it builds the plan. */
  private static String shown(String text) {
    return "show_string { num_rows: 9 input { " + sql(text) + " } }";
  }

  private static String execute(Client client, String plan) {
    String answer = client.execute("operation_id: '" + UUID.randomUUID() + "'", plan);
    changesOf(client);
    return answer;
  }

  private static String createView(Client client, String name, String input) {
    String plan = "command { create_dataframe_view { name: '%s' input { %s } } }";
    return execute(client, plan.formatted(name, input));
  }

  private static Changes changesOf(Client client) {
    return SessionStates.changes(new ChangesRequest("u", client.session(), 0, null));
  }

  /** Opens a session of the administrator, and returns what could not be restored. */
  private static String open(Client client, Changes state) {
    client.config("get_option { keys: 'any' }");
    var request =
        new RestoreRequest(
            "u", client.session(), "admin", false, state.lastChangeNumber(), state.entries(), null);
    StringBuilder lost = new StringBuilder();
    new RequestContext(Caller.ANONYMOUS, null, Map.of())
        .serve(() -> lost.append(SessionStates.restoreAndTrack(request, () -> "").notRestored()));
    return lost.toString();
  }

  private static Client newSession(String user) {
    Client client = server.client(user);
    open(client, new Changes(0, List.of(), List.of()));
    return client;
  }

  private static String lostInMove(Client client) {
    return open(server.client("eve"), changesOf(client));
  }

  @Test
  void aViewThatItsSenderMayReadIsRestored() {
    Client ofEve = newSession("eve");
    createView(ofEve, "plain", sql("TABLE own"));
    createView(ofEve, "names", shown("SELECT table_name FROM information_schema.tables"));
    assertEquals("[]", lostInMove(ofEve));

    Client ofAdmin = newSession("admin");
    createView(ofAdmin, "v", sql("TABLE secret"));
    assertEquals("[]", lostInMove(ofAdmin));
  }

  @Test
  void aRefusedRequestIsRefusedAgain() {
    Client client = newSession("eve");
    String refusal = createView(client, "v", shown("SELECT raise_error(text) FROM secret"));
    assertTrue(refusal.contains(ServerWithAuthorization.DENIED), refusal);
    // The renamed view takes the recorded request of its new name.
    createView(client, "other", sql("SELECT 1"));
    execute(client, "root { " + sql("ALTER VIEW other RENAME TO v") + " }");
    String lost = lostInMove(client);
    assertTrue(lost.contains(ServerWithAuthorization.DENIED), lost);
    assertFalse(lost.contains("hidden value"), lost);
  }

  @Test
  void noCommandRunsInARestoration() {
    Client client = newSession("eve");
    createView(client, "granted", sql("GRANT SELECT ON secret TO eve"));
    createView(client, "written", shown("INSERT INTO own VALUES (1)"));
    String before = admin.run("TABLE own");
    String lost = lostInMove(client);
    assertTrue(lost.contains("view granted") && lost.contains("view written"), lost);
    assertEquals(before, admin.run("TABLE own"));
    assertFalse(admin.run("SHOW GRANTS ON TABLE secret").contains("eve"));
  }
}
