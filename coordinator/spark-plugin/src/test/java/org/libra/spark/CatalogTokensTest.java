package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.common.Errors.orThrow;
import static org.libra.spark.compat.Reflection.callGetterChain;

import java.net.URI;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.spark.SparkEnv;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.RestCatalog.Answer;
import org.libra.spark.RestCatalog.Request;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.identity.TokenRelay;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;
import org.libra.spark.request.Ticket;

/** Whose token a catalog with {@code identity: user} gets. Each test has its own users. */
@NeedsLake
class CatalogTokensTest {
  private static final Answer SIGNED =
      Answer.of(Map.of("uri", "http://store/file", "headers", Map.of()));

  private static RestCatalog catalog;
  private static ConnectServer server;

  /** All users share this session, as they share the one in which policies are resolved. */
  private static SparkSession shared;

  @BeforeAll
  static void start(@TempDir Path warehouse) throws Exception {
    catalog = new RestCatalog();
    Map<String, String> settings = new HashMap<>(catalog.settings("lake"));
    settings.put("spark.sql.defaultCatalog", "lake");
    settings.put("spark.sql.catalog.lake.default-namespace", "hr");
    server = new ConnectServer(warehouse, settings);
    catalog.useIdentityOfUser("lake");
    shared = server.spark.session("admin").spark();
    server.spark.session("admin").run("CREATE SCHEMA hr", "CREATE TABLE t (v INT)");
  }

  @AfterAll
  static void stop() {
    catalog.close();
    server.close();
  }

  @BeforeEach
  void reset() {
    catalog.requests.clear();
    catalog.tickets.clear();
    catalog.hook = request -> null;
    catalog.ticketHook = ticket -> null;
    catalog.tableConfig = Map.of("io-impl", "org.apache.iceberg.io.ResolvingFileIO");
  }

  @Test
  void allThreadsOfAStatementCallAsItsUser() {
    catalog.tableConfig = Map.of();
    var client = server.client("admin");
    for (String sql :
        List.of(
            "CREATE TABLE c AS SELECT 1 v",
            "CALL system.rewrite_data_files(table => 'hr.c', options => map('rewrite-all',"
                + " 'true'))",
            "CREATE VIEW w AS SELECT * FROM c",
            "SELECT (SELECT v FROM w)",
            "SET")) {
      String answer = client.sql(sql);
      assertFalse(answer.matches("(?s)ERROR.*|.*(admin~|token-of).*"), answer);
    }
    assertEquals(List.of("admin"), users().stream().distinct().toList());
  }

  @Test
  void requestsShareATokenOnlyIfUserAndGroupsAreKnownToBeEqual() {
    load(ticket("ann~1"));
    load(ticket("ann~2"));
    load(ticket("bob~1"));
    load(ticket("ann~3", "hr"));
    load(new Ticket("ann", List.of(), false, "ann~4"));
    load(new Ticket("ann", List.of(), false, "ann~5"));
    assertEquals(List.of("ann~1", "bob~1", "ann~3", "ann~4", "ann~5"), catalog.tickets);
  }

  @Test
  void withoutATicketOfItsOwnAThreadSendsNothing() {
    load(ticket("cy~1"));
    catalog.requests.clear();
    assertFails("not made for a user", () -> load(null));
    assertFails(
        "not made for a user",
        () -> as(ticket("cy~2"), () -> onOtherThread(CatalogTokensTest::table)));
    assertEquals(List.of(), users());
  }

  @Test
  void aTableCallsAsTheUserWhoLoadedItAndServesNoOtherUser() {
    Object ofDi = load(ticket("di~1"));
    Object ofEd = load(ticket("ed~1"));
    catalog.requests.clear();
    as(ticket("ed~2"), () -> onOtherThread(() -> callGetterChain(ofDi, "refresh")));
    as(ticket("ed~3"), () -> callGetterChain(ofEd, "refresh"));
    assertFails("another user", () -> as(ticket("ed~4"), () -> callGetterChain(ofDi, "refresh")));
    assertEquals(List.of("di", "ed"), users());
  }

  @Test
  void storageKeysOfAnEndedStatementAreRefreshedOnlyWhileItsUserRunsAnother() throws Exception {
    // The token of such a ticket serves no later request.
    Map<String, String> io = ioProperties(new Ticket("flo", List.of(), false, "flo~1"));
    assertFalse(io.toString().matches(".*(flo~|token-of).*"));
    io.put("credentials.uri", catalog.url() + "/v1/keys");
    catalog.hook = request -> Answer.error(403, "ForbiddenException", "seen " + request.user());
    Object provider =
        MethodUtils.invokeStaticMethod(
            RestCatalog.type("aws.s3.VendedCredentialsProvider"), "create", io);
    Callable<Object> refresh =
        () -> onOtherThread(() -> callGetterChain(provider, "resolveCredentials"));
    assertFails("no statement of the user", () -> as(ticket("gus~1"), refresh));
    assertFails("seen flo", () -> as(ticket("flo~2", "new group"), refresh));
    assertEquals(List.of("flo~1", "flo~2"), catalog.tickets);
  }

  @Test
  void theSignerOfTheJvmKeepsUsersAndServiceCatalogsApart() throws Exception {
    var ofService =
        Map.of(
            "uri",
            catalog.url(),
            "rest.remote-signing.endpoint",
            "v1/sign",
            "token",
            "token-of-service",
            "token-refresh-enabled",
            "false");
    var all = List.of(ofService, ioProperties(ticket("hal~1")), ioProperties(ticket("ida~1")));
    catalog.requests.clear();
    catalog.hook = request -> SIGNED;
    for (Map<String, String> properties : all) {
      sign(properties);
    }
    assertEquals(List.of("service", "hal", "ida"), users());
  }

  @Test
  void anExecutorGetsATokenOnlyForTheHandleOfATable() {
    var executor = TokenRelay.client(SparkEnv.get());
    String handle = ioProperties(ticket("jo~1")).get("libra.user-secret");
    assertEquals("token-of-jo", executor.apply(handle));
    assertFails("belongs to no table", () -> executor.apply("jo"));
  }

  @Test
  void aRefusedTicketFailsWithTheReasonAndIsNotRepeated() {
    catalog.ticketHook =
        ticket ->
            new Answer(400, "{\"error\": \"invalid_grant\", \"error_description\": \"disabled\"}");
    assertFails("no token for the catalog lake: disabled", () -> load(ticket("kim~1")));
    catalog.ticketHook = ticket -> null;
    load(ticket("kim~2"));
    assertEquals(List.of("kim~1", "kim~2"), catalog.tickets);
  }

  @Test
  void aTokenThatTheCatalogRejectsIsNotUsedAgain() {
    var client = server.client("lee");
    assertFalse(client.sql("SHOW TABLES").startsWith("ERROR"));
    catalog.hook = request -> catalog.tickets.size() == 1 ? Answer.error(401, "", "old key") : null;
    client.sql("SHOW TABLES");
    assertFalse(client.sql("SHOW TABLES").startsWith("ERROR"));
    assertEquals(2, catalog.tickets.size());
  }

  @Test
  void theEarlierNameOfTheSignersEndpointStillCounts() throws Exception {
    catalog.tableConfig = new HashMap<>(catalog.tableConfig);
    catalog.tableConfig.put("s3.signer.endpoint", "v1/s3sign");
    var properties = ioProperties(ticket("max~1"));
    catalog.hook = request -> SIGNED;
    sign(properties);
    assertTrue(catalog.requests.contains(new Request("max", "POST", "s3sign")));
  }

  @Test
  void aCatalogThatIsStillFetchingANewKeyFailsNoRequest() {
    AtomicBoolean hasKey = new AtomicBoolean();
    catalog.hook = request -> hasKey.getAndSet(true) ? null : new Answer(401, "");
    SparkSession session = shared.newSession();
    as(ticket("header.claims~1"), () -> session.withActive(() -> Catalogs.get("lake", session)));
    assertTrue(hasKey.get());
  }

  @Test
  void theCurrentSchemaIsKnownWithoutATicket() {
    var session = server.spark.session("admin");
    assertEquals(List.of("lake", "hr"), Catalogs.currentSchema(session.spark()));
    assertEquals(List.of(), users());
    session.run("CREATE SCHEMA other", "USE other");
    assertEquals(List.of("lake", "other"), Catalogs.currentSchema(session.spark()));
  }

  private static Ticket ticket(String secret, String... groups) {
    return new Ticket(secret.split("~")[0], List.of(groups), true, secret);
  }

  private static Object as(Ticket ticket, Callable<Object> work) {
    RequestContext context = new RequestContext(Caller.ANONYMOUS, null, Map.of());
    context.setTicket(ticket);
    List<Object> result = new ArrayList<>();
    context.serve(() -> result.add(shared.withActive(() -> orThrow(work::call))));
    return result.get(0);
  }

  /** Like a thread of a pool, it inherits the local properties of the request that starts it. */
  private static Object onOtherThread(Callable<Object> work) throws Exception {
    FutureTask<Object> task = new FutureTask<>(work);
    new Thread(task).start();
    return task.get();
  }

  private static Object table() throws Exception {
    TableCatalog lake = (TableCatalog) Catalogs.get("lake", shared);
    return callGetterChain(lake.loadTable(Identifier.of(new String[] {"hr"}, "t")), "table");
  }

  private static Object load(Ticket ticket) {
    return as(ticket, CatalogTokensTest::table);
  }

  private static Map<String, String> ioProperties(Ticket ticket) {
    Map<String, String> properties = callGetterChain(load(ticket), "io", "properties");
    return new HashMap<>(properties);
  }

  private static void sign(Map<String, String> properties) throws Exception {
    Object request = MethodUtils.invokeStaticMethod(aws("http.SdkHttpFullRequest"), "builder");
    MethodUtils.invokeMethod(request, "uri", URI.create("http://store/file"));
    MethodUtils.invokeMethod(request, "method", constant("http.SdkHttpMethod", "GET"));
    Object attributes = aws("core.interceptor.ExecutionAttributes").getConstructor().newInstance();
    Object keys =
        MethodUtils.invokeStaticMethod(
            aws("auth.credentials.AwsBasicCredentials"), "create", "a", "b");
    var values =
        Map.of(
            "AWS_CREDENTIALS",
            keys,
            "SERVICE_SIGNING_NAME",
            "s3",
            "SIGNING_REGION",
            constant("regions.Region", "US_EAST_1"));
    for (var entry : values.entrySet()) {
      Object key = constant("auth.signer.AwsSignerExecutionAttribute", entry.getKey());
      MethodUtils.invokeMethod(attributes, "putAttribute", key, entry.getValue());
    }
    Object signer =
        MethodUtils.invokeStaticMethod(
            RestCatalog.type("aws.s3.signer.S3V4RestSignerClient"), "create", properties);
    MethodUtils.invokeMethod(
        signer, "sign", new Object[] {callGetterChain(request, "build"), attributes});
  }

  private static Class<?> aws(String name) throws Exception {
    return Class.forName("software.amazon.awssdk." + name);
  }

  private static Object constant(String type, String name) throws Exception {
    return FieldUtils.readStaticField(aws(type), name);
  }

  private static List<String> users() {
    return catalog.requests.stream().map(Request::user).toList();
  }

  private static void assertFails(String expected, Executable work) {
    String error = ExceptionUtils.getStackTrace(assertThrows(Exception.class, work));
    assertTrue(error.contains(expected), error);
    assertFalse(error.contains("~") || error.contains("token-of"), error);
  }
}
