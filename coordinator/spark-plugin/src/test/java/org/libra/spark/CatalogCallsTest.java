package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import example.remote.RemoteCalls;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Function;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.apache.spark.sql.api.java.UDF0;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogWithListener;
import org.apache.spark.sql.hive.HiveExternalCatalog;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.RemoteWarehouse.Calls;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.HiveClients;
import org.libra.spark.request.RequestContext;
import org.sparkproject.connect.grpc.Context;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/** The calls to a Hive metastore, beside those of plain Spark. */
class CatalogCallsTest {
  /** The number of tables in each schema. */
  private static final Map<String, Integer> SIZES = Map.of("small", 4, "large", 10);

  private static final int VIEWS = 5;

  private static RemoteWarehouse warehouse;
  private static ServerWithAuthorization server;
  private static ExternalCatalog metastore;
  private static Session plain;
  private static List<Session> users;

  @BeforeAll
  static void start(@TempDir Path root) {
    warehouse = new RemoteWarehouse(root, Map.of());
    server = warehouse.server.spark;
    metastore = warehouse.plain.sharedState().externalCatalog();
    plain = new Session("admin", warehouse.plain);
    users =
        List.of("admin", "schema_owner", "reader", "guest", "owner", "stranger").stream()
            .map(server::session)
            .toList();
    plain.run("CREATE TABLE model (id INT) USING parquet");
    SIZES.forEach(
        (schema, size) -> {
          plain.run("CREATE SCHEMA " + schema + " WITH PROPERTIES ('libra.owner' 'schema_owner')");
          for (int i = 0; i < size; i++) {
            createTable(schema, "t" + i, i % 2 == 0 ? "owner" : "admin", Map.of());
          }
          server.grant("SELECT", schema, "reader");
          server.grant("MODIFY", schema + ".t1", "guest");
        });
    server.grant("CREATE", "default", "owner");
    Session owner = user("owner");
    for (int i = 1; i <= VIEWS; i++) {
      owner.run("CREATE VIEW v" + i + " AS TABLE " + (i == 1 ? "small.t0" : "v" + (i - 1)));
    }
    server.grant("SELECT", "default.v2", "guest");
    server.grant("SELECT", "default.v" + VIEWS, "guest");
  }

  @AfterEach
  void removeObserver() {
    RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
  }

  @AfterAll
  static void stop() {
    warehouse.close();
  }

  private static void createTable(
      String schema, String name, String owner, Map<String, String> properties) {
    CatalogTable table = metastore.getTable("default", "model");
    table = CaseClass.copy(table, "identifier", new TableIdentifier(name, Option.apply(schema)));
    table =
        CaseClass.copy(
            table,
            "properties",
            scala.collection.immutable.Map.from(CollectionConverters.asScala(properties)));
    metastore.createTable(CaseClass.copy(table, "owner", owner), false);
  }

  private static Session user(String name) {
    return users.stream().filter(it -> it.user().equals(name)).findAny().orElseThrow();
  }

  private static int calls(Session session, String sql) {
    return Calls.of(() -> session.run(sql)).count("catalog.");
  }

  private static String listing(String fields) {
    return "SHOW JDBC METADATA {"
        + ("'catalog': 'spark_catalog', 'schema': '%s', " + fields).replace('\'', '"')
        + "}";
  }

  @Test
  void theCallsOfAListDoNotGrowWithTheSchema() {
    int ofSpark = calls(plain, "SHOW TABLES IN large");
    var catalog = warehouse.plain.sessionState().catalog();
    // The Thrift Server answers GetTables and GetColumns in this way.
    int ofThriftServer =
        Calls.of(
                () -> {
                  catalog.listDatabases("large");
                  Errors.orThrow(() -> catalog.getTablesByName(catalog.listTables("large")));
                })
            .count("catalog.");
    List<Executable> checks = new ArrayList<>();
    Map.of(
            "SHOW TABLES IN %s",
            ofSpark,
            "SHOW TABLES IN %s LIKE 't3'",
            ofSpark,
            listing("'what': 'names'"),
            ofSpark,
            listing("'what': 'columns'"),
            ofThriftServer,
            listing("'what': 'columns', 'name': 't2'"),
            ofThriftServer)
        .forEach(
            (sql, ofPeer) -> {
              for (Session user : users) {
                int small = calls(user, sql.formatted("small"));
                int large = calls(user, sql.formatted("large"));
                String text = user.user() + ": " + sql + ": " + List.of(small, large, ofPeer);
                checks.add(() -> assertTrue(small == large && large <= 3 * ofPeer, text));
              }
            });
    assertAll(checks);
  }

  /** In the long tier, the schema has 1,000 tables. */
  @Test
  void informationSchemaMakesAtMostThreeTimesTheCallsOfShowAndDescribe() {
    int size = "long".equals(System.getenv("LIBRA_TEST_TIER")) ? 1_000 : 12;
    plain.run("CREATE SCHEMA wide");
    for (int i = 0; i < size; i++) {
      createTable("wide", "t" + i, "owner", Map.of());
    }
    server.grant("SELECT", "wide", "reader");
    Map<String, String> peers =
        Map.of(
            "SELECT table_name FROM information_schema.tables WHERE table_schema = 'wide'",
            "SHOW TABLES IN wide",
            "SELECT * FROM information_schema.columns WHERE table_schema = 'wide'"
                + " AND table_name = 't7'",
            "DESCRIBE wide.t7");
    List<Executable> checks = new ArrayList<>();
    for (Session user : List.of(user("admin"), user("reader"), user("owner"))) {
      peers.forEach(
          (query, peer) -> {
            Calls ofQuery = Calls.of(() -> assertFalse(user.run(query).isEmpty()));
            Calls ofPeer = Calls.of(() -> user.run(peer));
            String text = "%s: %s for %s of %s".formatted(user.user(), ofQuery, ofPeer, peer);
            System.out.println(text);
            checks.add(
                () -> assertTrue(ofQuery.count("catalog.") <= 3 * ofPeer.count("catalog."), text));
          });
    }
    assertAll(checks);
  }

  @Test
  void otherListsMakeAtMostThreeTimesTheCallsOfSpark() {
    List<Consumer<Session>> lists =
        List.of(
            it -> it.run("SHOW VIEWS"),
            it -> it.run("SHOW TABLE EXTENDED IN small LIKE '*'"),
            it -> it.as(() -> Errors.orThrow(() -> it.spark().catalog().listTables("small"))));
    for (Consumer<Session> list : lists) {
      int limit = 3 * Calls.of(() -> list.accept(plain)).count("catalog.");
      for (Session user : List.of(user("owner"), user("schema_owner"))) {
        Calls calls = Calls.of(() -> list.accept(user));
        assertTrue(calls.count("catalog.") <= limit, user.user() + ": " + calls);
      }
    }
  }

  @Test
  void eachUserSeesExactlyTheTablesThatTheyMayUse() {
    for (String isV1 : List.of("true", "false")) {
      String sql = "SHOW TABLES IN SMALL";
      List<String> lists = new ArrayList<>();
      for (Session user : users) {
        user.spark().conf().set("spark.sql.legacy.useV1Command", isV1);
        lists.add(user.run(sql).replaceAll("\\D", ""));
      }
      assertEquals(List.of("0123", "0123", "0123", "1", "02", ""), lists);
    }
  }

  @Test
  void aListFindsTheOwnerOfAnIcebergTableAndOwnersWithUnusualNames() {
    plain.run("CREATE SCHEMA mixed");
    createTable("mixed", "t1", "spark", Map.of("table_type", "ICEBERG", "owner", "a_b"));
    createTable("mixed", "t2", "a_b", Map.of("table_type", "ICEBERG", "owner", "a-b"));
    createTable("mixed", "t3", "o\"hara", Map.of("owner", "a_b"));
    Map.of("a_b", "1", "a-b", "2", "o\"hara", "3", "spark", "")
        .forEach(
            (name, tables) ->
                assertEquals(
                    tables,
                    server.session(name).run("SHOW TABLES IN mixed").replaceAll("\\D", "")));
  }

  @Test
  void aListLoadsNoTablesOfOtherOwners() {
    Calls calls = Calls.of(() -> user("stranger").run("SHOW TABLES IN large"));
    assertFalse(calls.byName().containsKey("catalog.get_table"), calls.toString());
    assertEquals(0, calls.count("catalog.get_multi_table"), calls.toString());
  }

  @Test
  void authorizationLoadsATableAndItsSchemaAtMostOnceAndNoView() {
    List<Executable> checks = new ArrayList<>();
    Map<String, Integer> onTable = Map.of("admin", 0, "reader", 0, "owner", 1, "schema_owner", 2);
    Map.of(
            "DESCRIBE small.t0",
            onTable,
            "SHOW COLUMNS IN small.t0",
            onTable,
            "TABLE small.t0",
            onTable,
            "INSERT INTO small.t0 VALUES (1)",
            Map.of("admin", 1, "owner", 2),
            "TABLE v2",
            Map.of("guest", 3),
            "TABLE v" + VIEWS,
            Map.of("admin", 0, "owner", 1, "guest", 3))
        .forEach(
            (sql, limits) -> {
              // The locks of a write have their own look-ups.
              int base =
                  sql.startsWith("INSERT")
                      ? server.inMode("OFF", () -> calls(user("admin"), sql))
                      : calls(plain, sql);
              limits.forEach(
                  (name, limit) -> {
                    int added = calls(user(name), sql) - base;
                    checks.add(() -> assertTrue(added <= limit, name + ": " + sql + ": " + added));
                  });
            });
    assertAll(checks);
  }

  @Test
  void aStatementAsksEachQuestionOnceBetweenItsLocks() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    Session admin = user("admin");
    String totals = " AS SELECT id, count(*) n FROM model GROUP BY id";
    admin.run("CREATE VIEW replaced" + totals);
    List<Executable> checks = new ArrayList<>();
    Map.of(
            "SELECT * FROM model JOIN model USING (id)",
            2,
            "DESCRIBE model",
            2,
            "SHOW TABLE EXTENDED IN large LIKE '*'",
            3,
            "CREATE OR REPLACE VIEW replaced" + totals,
            8,
            "CREATE TABLE totals USING parquet" + totals,
            8)
        .forEach(
            (sql, limit) -> {
              Calls calls = server.inMode("OFF", () -> Calls.of(() -> admin.run(sql)));
              checks.add(() -> assertTrue(calls.count("catalog.") <= limit, sql + ": " + calls));
            });
    assertAll(checks);
  }

  @Test
  void onlyChangedColumnsAreStored() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    plain.run("CREATE TABLE altered (a INT) USING csv");
    Session admin = user("admin");
    Function<String, Calls> store =
        columns ->
            Calls.of(
                () ->
                    admin.as(
                        () -> {
                          admin.spark().sql("SELECT 1");
                          metastore.alterTableDataSchema(
                              "default", "altered", StructType.fromDDL(columns));
                          return null;
                        }));
    for (String columns : List.of("a INT, b INT", "a INT, B INT", "a INT COMMENT 'new'")) {
      store.apply(columns);
      assertEquals(StructType.fromDDL(columns), metastore.getTable("default", "altered").schema());
      assertEquals(Map.of("catalog.get_table", 1), store.apply(columns).byName());
    }
  }

  @Test
  void aListOfTheCatalogApiLoadsItsTablesTogether() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    Function<Session, Object> list =
        it ->
            it.as(
                () ->
                    Errors.orThrow(() -> it.spark().catalog().listTables("large"))
                        .toJSON()
                        .collectAsList());
    Object expected = list.apply(plain);
    Calls calls = Calls.of(() -> assertEquals(expected, list.apply(user("admin"))));
    assertTrue(calls.count("catalog.") <= 4, calls.toString());
    String extended = "SHOW TABLE EXTENDED IN large LIKE '*'";
    assertEquals(plain.run(extended), user("admin").run(extended));
  }

  /** The function drops a table as another program would: no part of the plug-in sees it. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          BEGIN TABLE gone; SELECT drop_it(); TABLE gone; END | TABLE_OR_VIEW_NOT_FOUND
          INSERT INTO gone SELECT drop_it() FROM range(1)     | dropped, renamed or changed
          """)
  void theNextPartOfAScriptAndACommitAskAnew(String sql, String error) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    plain.run("CREATE TABLE gone (id INT) USING parquet LOCATION '" + UUID.randomUUID() + "'");
    Session admin = server.session("admin");
    UDF0<Integer> dropIt =
        () -> {
          new HiveClients(((ExternalCatalogWithListener) metastore).unwrapped())
              .dropKeepingFiles(metastore.getTable("default", "gone"));
          return 1;
        };
    admin.spark().udf().register("drop_it", dropIt, DataTypes.IntegerType);
    String answer = admin.attempt(sql);
    assertTrue(answer.contains(error), answer);
  }

  @Test
  void aScriptSeesThatAnotherServerHasChangedAnOwner() {
    plain.run("CREATE SCHEMA lent WITH PROPERTIES ('libra.owner' 'guest')");
    createTable("lent", "t", "admin", Map.of());
    Session guest = server.session("guest");
    guest
        .spark()
        .udf()
        .register(
            "take_back",
            () -> {
              var schema = metastore.getDatabase("lent");
              metastore.alterDatabase(
                  CaseClass.copy(
                      schema, "properties", schema.properties().updated("libra.owner", "admin")));
              return 1;
            },
            DataTypes.IntegerType);
    server.grant("CODE", "", "guest");
    guest.run("BEGIN TABLE lent.t; TABLE lent.t; END");
    String answer = guest.attempt("BEGIN TABLE lent.t; SELECT take_back(); TABLE lent.t; END");
    assertTrue(answer.contains("guest may not read"), answer);
  }

  @Test
  void aTableThatSparkCannotReadHidesNoOthers() {
    plain.run("CREATE SCHEMA damaged");
    List.of("t1", "t2", "t3").forEach(it -> createTable("damaged", it, "owner", Map.of()));
    var hive =
        ((HiveExternalCatalog) warehouse.plain.sharedState().externalCatalog().unwrapped())
            .client();
    CatalogTable raw = hive.getTable("damaged", "t2");
    hive.alterTable(
        CaseClass.copy(
            raw, "properties", raw.properties().updated("spark.sql.sources.schema", "")));
    assertEquals("13", user("owner").run("SHOW TABLES IN damaged").replaceAll("\\D", ""));
  }

  @Test
  void aRequestWhoseClientHasLeftMakesNoMoreLookups() throws Exception {
    ConnectServer.Client client = warehouse.server.client("reader");
    client.sql("SELECT 1");
    ExecutePlanRequest.Builder request =
        ExecutePlanRequest.newBuilder().setSessionId(client.session());
    request.getUserContextBuilder().setUserId("u");
    request
        .getPlanBuilder()
        .getRootBuilder()
        .getSqlBuilder()
        .setQuery("SHOW TABLE EXTENDED IN large LIKE '*'");
    CompletableFuture<Thread> execution = new CompletableFuture<>();
    Context.CancellableContext call = Context.current().withCancellation();
    RemoteCalls.observer =
        (name, target) -> {
          if (name.equals("catalog.get_tables") && execution.complete(Thread.currentThread())) {
            call.cancel(null);
            long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(30);
            while (!RequestContext.ofThread().isCancelled() && System.nanoTime() < deadline) {
              Thread.yield();
            }
            RemoteCalls.take();
          }
        };
    call.run(
        () ->
            SparkConnectServiceGrpc.newBlockingStub(client.channel()).executePlan(request.build()));
    execution.get(1, TimeUnit.MINUTES).join();
    assertEquals(Map.of(), RemoteCalls.take());
  }

  @Test
  void anInterruptedRequestMakesNoLookups() {
    Calls calls =
        Calls.of(
            () -> {
              Thread.currentThread().interrupt();
              String answer = user("owner").attempt("TABLE v2");
              Thread.interrupted();
              assertTrue(answer.contains("OPERATION_CANCELED"), answer);
            });
    assertEquals(Map.of(), calls.byName());
  }
}
