package org.libra.spark.authorization.privileges;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.github.luben.zstd.Zstd;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.Relation;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.authorization.early.RequestCheck;
import org.libra.spark.authorization.python.PythonPrivileges;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate;
import org.libra.spark.request.Caller;
import org.libra.spark.storage.Directories;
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

  private static PoolsAndPrivilegesUpdate.Privileges privileges(String text) throws IOException {
    ObjectNode privileges = (ObjectNode) json(text);
    privileges.putArray("policies");
    privileges.putArray("owners");
    return Json.read(privileges.toString(), PoolsAndPrivilegesUpdate.Privileges.class);
  }

  private static boolean allow(Caller caller, Privilege privilege, Securable object) {
    return Grants.current().allows(new RequiredPrivilege(caller, privilege, object));
  }

  private static void grant(String mode, String... grants) throws IOException {
    Grants.update(
        privileges(
            "{'mode': '" + mode + "', 'grants': [" + String.join(",", grants) + "], 'users': []}"));
  }

  @AfterEach
  void forget() {
    Grants.update(PoolsAndPrivilegesUpdate.Privileges.OFF);
  }

  @Test
  void aGrantCoversChildObjectsAndImpliedPrivileges() throws IOException {
    grant(
        "ON",
        "{'privilege': 'SELECT', 'kind': 'SCHEMA', 'name': ['spark_catalog', 'sales'], 'to': 'group"
            + " analysts'}",
        "{'privilege': 'OWN', 'kind': 'TABLE', 'name': ['spark_catalog', 'sales', 'orders'], 'to':"
            + " 'bob'}",
        "{'privilege': 'PATH', 'kind': 'PATH', 'name': ['s3a://data/in/'], 'to': 'everyone'}",
        "{'privilege': 'CODE', 'kind': 'CODE', 'name': [], 'to': 'bob'}");
    Caller ann = caller("ann", "{'groups': ['analysts']}");
    Caller bob = caller("bob", "{}");
    Securable parts = table("alice", "spark_catalog", "sales", "parts");
    Securable other = table("alice", "spark_catalog", "sales2", "orders");
    assertTrue(allow(ann, Privilege.SELECT, ORDERS) && allow(ann, Privilege.SELECT, parts));
    assertFalse(allow(ann, Privilege.MODIFY, ORDERS) || allow(ann, Privilege.SELECT, other));
    assertTrue(allow(bob, Privilege.SELECT, ORDERS) && allow(bob, Privilege.MODIFY, ORDERS));
    assertFalse(allow(bob, Privilege.SELECT, parts));
    assertTrue(allow(caller("alice", "{}"), Privilege.OWN, ORDERS));
    assertTrue(allow(caller("root", "{'isAdmin': true}"), Privilege.OWN, other));
    assertTrue(allow(ann, Privilege.PATH, Securable.path("s3a://data/in/2026/x.csv")));
    assertFalse(allow(ann, Privilege.PATH, Securable.path("s3a://data/input")));
    assertFalse(allow(ann, Privilege.PATH, Securable.path("s3a://data/in/../secret")));
    assertTrue(allow(bob, Privilege.CODE, Securable.ALL_CODE));
    assertFalse(
        allow(ann, Privilege.CODE, Securable.ALL_CODE)
            || allow(Caller.ANONYMOUS, Privilege.SELECT, ORDERS));
  }

  @ParameterizedTest
  @CsvSource({
    "abfss://lake@acme.dfs.core.windows.net/in/x, true",
    "abfs://lake@acme.blob.core.windows.net/in/x, true",
    "wasb://lake@ACME.blob.core.windows.net/in/x, true",
    "abfss://lake@acme.dfs.core.windows.net/IN/x, false",
    "abfss://other@acme.dfs.core.windows.net/in/x, false",
    "abfss://lake@other.dfs.core.windows.net/in/x, false",
    "abfss://lake@acme.dfs.core.usgovcloudapi.net/in/x, false",
    "abfss://lake@acme.dfs.core.windows.net.example/in/x, false"
  })
  void bothHostsOfAnAzureAccountShareGrantsAndLocks(String url, boolean isSame) throws IOException {
    String granted = "wasbs://lake@acme.blob.core.windows.net/in";
    grant("ON", "{'privilege': 'PATH', 'kind': 'PATH', 'name': ['" + granted + "'], 'to': 'ann'}");
    assertEquals(isSame, allow(caller("ann", "{}"), Privilege.PATH, Securable.path(url)));
    String lock = Directories.nameInRegistry(new Path(granted));
    assertEquals(isSame, Directories.nameInRegistry(new Path(url)).startsWith(lock));
  }

  @Test
  void aReadOnlyTokenAllowsOnlySelectInEveryMode() throws IOException {
    Caller reader = caller("alice", "{'isAdmin': true, 'isReader': true}");
    for (String mode : List.of("OFF", "REPORT", "ON")) {
      grant(mode);
      assertTrue(Grants.current().isEnforcedFor(reader), mode);
      assertTrue(allow(reader, Privilege.SELECT, ORDERS), mode);
      for (Privilege privilege :
          List.of(Privilege.MODIFY, Privilege.OWN, Privilege.CODE, Privilege.PATH)) {
        assertFalse(allow(reader, privilege, ORDERS), mode + privilege);
      }
    }
    assertFalse(allow(caller("bob", "{'isReader': true}"), Privilege.SELECT, ORDERS));
  }

  private static boolean mayUpload(String name, Caller caller) {
    AddArtifactsRequest.Builder upload = AddArtifactsRequest.newBuilder();
    upload.getBatchBuilder().addArtifactsBuilder().setName(name);
    return RequestCheck.needs(upload.build(), caller).stream().allMatch(Grants.current()::allows);
  }

  @Test
  void uploadingCodeOrFilesNeedsAPrivilege() throws IOException {
    grant("ON", "{'privilege': 'PATH', 'kind': 'PATH', 'name': ['/data/in'], 'to': 'bob'}");
    Caller bob = caller("bob", "{}");
    assertTrue(mayUpload("cache/1", bob));
    assertTrue(mayUpload("forward_to_fs/data/in/x", bob));
    for (String name :
        List.of("jars/a.jar", "./jars/a.jar", "classes/A.class", "forward_to_fs/data/x")) {
      assertFalse(mayUpload(name, bob), name);
    }
  }

  @Test
  void pythonDoesNotCountWithoutTheSandboxAndTheRefusalSaysWhy() throws IOException {
    String code = "{'privilege': 'CODE', 'kind': 'CODE', 'name': [], 'to': 'ann'}";
    String python = "{'privilege': 'PYTHON', 'kind': 'CODE', 'name': [], 'to': 'bob'}";
    Grants.update(
        privileges("{'mode': 'ON', 'users': [], 'grants': [" + code + ", " + python + "]}"));
    Caller bob = caller("bob", "{}");
    assertTrue(allow(caller("ann", "{}"), Privilege.PYTHON, Securable.ALL_CODE));
    assertFalse(mayUpload("pyfiles/a.py", bob));
    for (String name : List.of("pyfiles/a.py", "pyfiles/a-1.zip", "files/my model.pkl")) {
      String refusal = PrivilegeCheck.message(PythonPrivileges.toUpload(name, bob), bob);
      assertTrue(refusal.contains("does not count here (spark.libra.python.sandbox"), refusal);
    }
    for (String name :
        List.of(
            "pyfiles/a.jar",
            "pyfiles/../jars/a.zip",
            "files/a.TGZ",
            "files/a#b",
            "archives/a.zip")) {
      String refusal = PrivilegeCheck.message(PythonPrivileges.toUpload(name, bob), bob);
      assertTrue(refusal.contains("PYTHON does not cover that"), refusal);
    }
  }

  @Test
  void aUdfInACompressedPlanNeedsTheCodePrivilege() {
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
    assertEquals(List.of(Privilege.CODE), privileges(request));
    request.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery("SELECT 1");
    assertEquals(List.of(), privileges(request));
  }

  @Test
  void unsafeConnectCommandsRequireAPrivilege() {
    ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder();
    request
        .getPlanBuilder()
        .getCommandBuilder()
        .getPipelineCommandBuilder()
        .getCreateDataflowGraphBuilder();
    assertEquals(List.of(), privileges(request));
    request
        .getPlanBuilder()
        .getCommandBuilder()
        .getPipelineCommandBuilder()
        .getDefineFlowQueryFunctionResultBuilder();
    assertEquals(List.of(Privilege.OWN), privileges(request));
    request
        .getPlanBuilder()
        .getCommandBuilder()
        .getStreamingQueryManagerCommandBuilder()
        .getAddListenerBuilder();
    assertEquals(List.of(Privilege.CODE), privileges(request));
  }

  private static List<Privilege> privileges(ExecutePlanRequest.Builder request) {
    return RequestCheck.needs(request.build(), Caller.ANONYMOUS).stream()
        .map(RequiredPrivilege::privilege)
        .toList();
  }

  @Test
  void aDenialMessageIncludesTheMissingGrant() throws IOException {
    Caller ann = caller("ann.lee", "{}");
    RequiredPrivilege read = new RequiredPrivilege(ann, Privilege.SELECT, ORDERS);
    assertEquals(
        "ann.lee may not read spark_catalog.sales.orders. Ask the owner alice or an administrator"
            + " to run: GRANT SELECT ON spark_catalog.sales.orders TO `ann.lee`",
        PrivilegeCheck.message(List.of(read), ann));
    RequiredPrivilege grantCode = new RequiredPrivilege(ann, Privilege.OWN, Securable.ALL_CODE);
    assertEquals(
        "ann.lee may not grant or revoke the privilege CODE or PYTHON. Only an administrator may do"
            + " that.",
        PrivilegeCheck.message(List.of(grantCode), ann));
    Caller reader = caller("ann", "{'isReader': true}");
    assertEquals(
        "ann may not change the rows of spark_catalog.sales.orders. The token is for reading only.",
        PrivilegeCheck.message(
            List.of(new RequiredPrivilege(reader, Privilege.MODIFY, ORDERS)), reader));
  }

  @Test
  void aDenialMessageWarnsOfAGrantThatEqualsAnAdministrator() throws IOException {
    Caller ann = caller("ann", "{}");
    Map.of(
            RequiredPrivilege.toRunCode(ann),
            "CODE gives as much access as an administrator has\\. For Python.* PYTHON is enough.*",
            new RequiredPrivilege(ann, Privilege.PATH, Securable.path("file:/data/admin-token")),
            ".*PATH .* as an administrator has.*",
            new RequiredPrivilege(ann, Privilege.OWN, ORDERS.catalog()),
            "OWN on a catalog gives an administrator's access.*",
            new RequiredPrivilege(ann, Privilege.PATH, Securable.path("source:kafka")),
            "",
            RequiredPrivilege.toRunPython(ann),
            "")
        .forEach(
            (need, caution) ->
                assertLinesMatch(
                    List.of(
                        Pattern.quote("ann may not " + need.describeDeniedAction() + ". ")
                            + caution
                            + Pattern.quote(
                                "Ask an administrator to run: " + need.grantStatement())),
                    List.of(PrivilegeCheck.message(List.of(need), ann))));
  }

  @Test
  void securablesAreFormattedInSqlSyntax() {
    assertEquals("spark_catalog.sales.orders", ORDERS.toString());
    assertEquals("SCHEMA spark_catalog.sales", ORDERS.parent().toString());
    assertEquals("CATALOG spark_catalog", ORDERS.parent().parent().toString());
    assertEquals("a.`b.c`.`d``e`", table("", "a", "b.c", "d`e").toString());
    assertEquals("file:/data", Securable.path("/data/").toString());
    assertEquals("jdbc:derby:x", Securable.path("jdbc:derby:x").toString());
  }
}
