package org.libra.spark.rights;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.github.luben.zstd.Zstd;
import java.io.IOException;
import java.util.List;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.Relation;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.libra.spark.early.RequestCheck;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredRight;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.PoolsAndRightsUpdate;
import org.sparkproject.connect.protobuf.ByteString;

class GrantsTest {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Securable ORDERS = table("alice", "spark_catalog", "sales", "orders");

  private static Securable table(String owner, String... name) {
    return Securable.catalogObject(Securable.Kind.TABLE, List.of(name), owner);
  }

  private static JsonNode json(String text) throws IOException {
    return JSON.readTree(text.replace('\'', '"'));
  }

  /**
   * @param json the fields in which the caller differs from a plain user
   */
  private static Caller caller(String name, String json) throws IOException {
    ObjectNode info = (ObjectNode) json(Json.write(CallerInfo.PLAIN_USER));
    info.setAll((ObjectNode) json(json));
    return Caller.of(name, Json.read(info.toString(), CallerInfo.class));
  }

  private static PoolsAndRightsUpdate.Rights rights(String text) throws IOException {
    ObjectNode rights = (ObjectNode) json(text);
    rights.putArray("policies");
    rights.putArray("owners");
    return Json.read(rights.toString(), PoolsAndRightsUpdate.Rights.class);
  }

  private static boolean allow(Caller caller, Right right, Securable object) {
    return Grants.current().allows(new RequiredRight(caller, right, object));
  }

  private static void grant(String mode, String... grants) throws IOException {
    Grants.update(
        rights(
            "{'mode': '" + mode + "', 'grants': [" + String.join(",", grants) + "], 'users': []}"));
  }

  @AfterEach
  void forget() {
    Grants.update(PoolsAndRightsUpdate.Rights.OFF);
  }

  @Test
  void aGrantHoldsForAllThatIsBelow() throws IOException {
    grant(
        "ON",
        "{'right': 'SELECT', 'kind': 'SCHEMA', 'name': ['spark_catalog', 'sales'], 'to': 'group"
            + " analysts'}",
        "{'right': 'OWN', 'kind': 'TABLE', 'name': ['spark_catalog', 'sales', 'orders'], 'to':"
            + " 'bob'}",
        "{'right': 'PATH', 'kind': 'PATH', 'name': ['s3a://data/in/'], 'to': 'everyone'}",
        "{'right': 'CODE', 'kind': 'CODE', 'name': [], 'to': 'bob'}");
    Caller ann = caller("ann", "{'groups': ['analysts']}");
    Caller bob = caller("bob", "{}");
    Securable parts = table("alice", "spark_catalog", "sales", "parts");
    Securable other = table("alice", "spark_catalog", "sales2", "orders");
    assertTrue(allow(ann, Right.SELECT, ORDERS) && allow(ann, Right.SELECT, parts));
    assertFalse(allow(ann, Right.MODIFY, ORDERS) || allow(ann, Right.SELECT, other));
    assertTrue(allow(bob, Right.SELECT, ORDERS) && allow(bob, Right.MODIFY, ORDERS));
    assertFalse(allow(bob, Right.SELECT, parts));
    assertTrue(allow(caller("alice", "{}"), Right.OWN, ORDERS));
    assertTrue(allow(caller("root", "{'isAdmin': true}"), Right.OWN, other));
    assertTrue(allow(ann, Right.PATH, Securable.path("s3a://data/in/2026/x.csv")));
    assertFalse(allow(ann, Right.PATH, Securable.path("s3a://data/input")));
    assertFalse(allow(ann, Right.PATH, Securable.path("s3a://data/in/../secret")));
    assertTrue(allow(bob, Right.CODE, Securable.ALL_CODE));
    assertFalse(
        allow(ann, Right.CODE, Securable.ALL_CODE)
            || allow(Caller.ANONYMOUS, Right.SELECT, ORDERS));
  }

  @Test
  void aTokenForReadingOnlyReads() throws IOException {
    Caller reader = caller("alice", "{'isAdmin': true, 'isReader': true}");
    for (String mode : List.of("OFF", "REPORT", "ON")) {
      grant(mode);
      assertTrue(Grants.current().isEnforcedFor(reader), mode);
      assertTrue(allow(reader, Right.SELECT, ORDERS), mode);
      for (Right right : List.of(Right.MODIFY, Right.OWN, Right.CODE, Right.PATH)) {
        assertFalse(allow(reader, right, ORDERS), mode + right);
      }
    }
    assertFalse(allow(caller("bob", "{'isReader': true}"), Right.SELECT, ORDERS));
  }

  private static boolean mayUpload(String name, Caller caller) {
    AddArtifactsRequest.Builder upload = AddArtifactsRequest.newBuilder();
    upload.getBatchBuilder().addArtifactsBuilder().setName(name);
    return RequestCheck.needs(upload.build(), caller).stream().allMatch(Grants.current()::allows);
  }

  @Test
  void uploadsNeedRightsToo() throws IOException {
    grant("ON", "{'right': 'PATH', 'kind': 'PATH', 'name': ['/data/in'], 'to': 'bob'}");
    Caller bob = caller("bob", "{}");
    assertTrue(mayUpload("cache/1", bob));
    assertTrue(mayUpload("forward_to_fs/data/in/x", bob));
    for (String name :
        List.of("jars/a.jar", "./jars/a.jar", "classes/A.class", "forward_to_fs/data/x")) {
      assertFalse(mayUpload(name, bob), name);
    }
  }

  @Test
  void codeIsFoundInCompressedPlansToo() {
    Relation.Builder relation = Relation.newBuilder();
    relation
        .getLimitBuilder()
        .getInputBuilder()
        .getMapPartitionsBuilder()
        .getFuncBuilder()
        .getPythonUdfBuilder();
    ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder();
    request
        .getPlanBuilder()
        .getCompressedOperationBuilder()
        .setOpType(Plan.CompressedOperation.OpType.OP_TYPE_RELATION)
        .setData(ByteString.copyFrom(Zstd.compress(relation.build().toByteArray())));
    assertEquals(List.of(Right.CODE), rights(request));
    request.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery("SELECT 1");
    assertEquals(List.of(), rights(request));
  }

  @Test
  void unknownPipelineCommandsAndListenersNeedRights() {
    ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder();
    request
        .getPlanBuilder()
        .getCommandBuilder()
        .getPipelineCommandBuilder()
        .getCreateDataflowGraphBuilder();
    assertEquals(List.of(), rights(request));
    request
        .getPlanBuilder()
        .getCommandBuilder()
        .getPipelineCommandBuilder()
        .getDefineFlowQueryFunctionResultBuilder();
    assertEquals(List.of(Right.OWN), rights(request));
    request
        .getPlanBuilder()
        .getCommandBuilder()
        .getStreamingQueryManagerCommandBuilder()
        .getAddListenerBuilder();
    assertEquals(List.of(Right.CODE), rights(request));
  }

  private static List<Right> rights(ExecutePlanRequest.Builder request) {
    return RequestCheck.needs(request.build(), Caller.ANONYMOUS).stream()
        .map(RequiredRight::right)
        .toList();
  }

  @Test
  void aRefusalIsASentenceWithTheGrantToAskFor() throws IOException {
    Caller ann = caller("ann.lee", "{}");
    RequiredRight read = new RequiredRight(ann, Right.SELECT, ORDERS);
    assertEquals(
        "ann.lee may not read spark_catalog.sales.orders. Ask the owner alice or an administrator"
            + " to run: GRANT SELECT ON spark_catalog.sales.orders TO `ann.lee`",
        RightsCheck.message(List.of(read), ann));
    RequiredRight grantCode = new RequiredRight(ann, Right.OWN, Securable.ALL_CODE);
    assertEquals(
        "ann.lee may not grant or revoke the right CODE. Only an administrator may do that.",
        RightsCheck.message(List.of(grantCode), ann));
    Caller reader = caller("ann", "{'isReader': true}");
    assertEquals(
        "ann may not change the rows of spark_catalog.sales.orders. The token is for reading only.",
        RightsCheck.message(List.of(new RequiredRight(reader, Right.MODIFY, ORDERS)), reader));
  }

  @Test
  void objectsReadAsInAStatement() {
    assertEquals("spark_catalog.sales.orders", ORDERS.toString());
    assertEquals("SCHEMA spark_catalog.sales", ORDERS.parent().toString());
    assertEquals("CATALOG spark_catalog", ORDERS.parent().parent().toString());
    assertEquals("a.`b.c`.`d``e`", table("", "a", "b.c", "d`e").toString());
    assertEquals("file:/data", Securable.path("/data/").toString());
    assertEquals("jdbc:derby:x", Securable.path("jdbc:derby:x").toString());
  }
}
