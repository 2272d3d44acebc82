package org.libra.spark;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.Statement;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import org.apache.commons.lang3.SerializationUtils;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.classic.Dataset;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.DelegatingCatalogExtension;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.policies.NullOnError;

/** What depends on the internals of each Spark. The scenario {@code policies} has the rest. */
class PoliciesTest {
  private static final String CATALOG_KEY = "spark.sql.catalog.spark_catalog";
  private static ServerWithAuthorization server;
  private static ServerWithAuthorization.Session admin;
  private static ServerWithAuthorization.Session bob;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    // A setting of the server, because a session may not choose its catalog.
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                CATALOG_KEY,
                FailingCatalog.class.getName(),
                CatalogAdapter.adapterKey("spark_catalog"),
                CatalogAdapter.HIVE.label()));
    admin = server.session("admin");
    bob = server.session("bob");
    admin.run(
        "CREATE TABLE acl USING parquet AS SELECT 'bob' usr, 'eu' region",
        "CREATE TABLE pay USING parquet PARTITIONED BY (dt) AS SELECT * FROM VALUES"
            + " (1, 'eu', '7', 'SECRET', named_struct('a', 1, 'b', 2), 'd1'),"
            + " (2, 'eu', '8', '15', NULL, 'd2'), (3, 'us', 'SECRET', '25', NULL, 'SECRET')"
            + " v(id, region, note, pin, pair, dt)");
    server.grant("SELECT", "default.pay", "bob");
    server.grant("MODIFY", "default.pay", "bob");
    server.addPolicy(
        "default.pay", "", "region IN (SELECT region FROM acl WHERE usr = current_user())");
    server.addPolicy("default.pay", "", "is_member('nobody') OR id > 0");
    server.addPolicy("default.pay", "pin", "CAST(pin AS INT) - CAST(pin AS INT) % 10");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @Test
  void aCastDoesNotFailOnValuesThatAPolicyHides() {
    assertEquals("[1,null][2,10]", bob.run("SELECT id, pin FROM pay WHERE CAST(note AS INT) > 0"));
  }

  @Test
  void aRowFilterAppliesInsideARecursiveQuery() {
    assertEquals(
        "[0][1][2]",
        bob.run(
            "WITH RECURSIVE r(i) AS (SELECT 0 UNION ALL SELECT id FROM r JOIN pay ON id = i + 1)"
                + " SELECT * FROM r"));
  }

  @Test
  void aCachedTableAppliesEachUsersOwnPolicies() {
    admin.run("CACHE TABLE pay");
    bob.run(
        "CACHE TABLE pay", "INSERT INTO pay SELECT * FROM pay WHERE id = 99", "REFRESH TABLE pay");
    assertEquals("[1][2]", bob.run("SELECT id FROM pay"));
    assertEquals("[1][2][3]", admin.run("SELECT id FROM pay"));
    admin.run("CLEAR CACHE");
  }

  @Test
  void pruningStillWorksOnATableWithPolicies() {
    String plan = planOf("SELECT pair.a FROM pay WHERE dt = 'd1'");
    assertTrue(
        plan.contains("= d1)], PushedFilters") && plan.contains("pair:struct<a:int>>"), plan);
    String shown = bob.run("EXPLAIN SELECT * FROM pay WHERE dt < 'a'");
    assertTrue(shown.contains("Scan spark_catalog.default.pay") && !shown.contains("file:"), shown);
    assertTrue(bob.attempt("EXPLAIN COST SELECT * FROM pay").startsWith("ERROR"));
  }

  @Test
  void aPredicatePrunesPartitionsOnlyIfItCannotThrow() {
    assertTrue(prunesBy("isnull", "SELECT id FROM pay WHERE dt IS NULL"));
    assertTrue(prunesBy("StartsWith", "SELECT id FROM pay WHERE dt LIKE 'd%'"));
    assertTrue(prunesBy(" IN ", "SELECT id FROM pay WHERE dt IN ('d1', 'd2')"));
    assertFalse(prunesBy("upper", "SELECT id FROM pay WHERE upper(dt) = 'D1'"));
  }

  @Test
  void dynamicPartitionPruningWorksWithMasksButNotWithRowFilters() {
    admin.run("CREATE TABLE masked USING parquet PARTITIONED BY (dt) AS SELECT 'x' pin, 'd1' dt");
    server.grant("SELECT", "default.masked", "bob");
    server.addPolicy("default.masked", "pin", "'*'");
    String join =
        "SELECT /*+ BROADCAST(d) */ pin FROM %s JOIN (SELECT 'd' || id day FROM range(9) WHERE id ="
            + " 1) d ON dt = day";
    assertTrue(prunesBy("dynamicpruning", join.formatted("masked")));
    assertFalse(prunesBy("dynamicpruning", join.formatted("pay")));
    assertTrue(prunesBy("upper", "SELECT pin FROM masked WHERE upper(dt) = 'D1'"));
  }

  private static boolean prunesBy(String word, String query) {
    return Pattern.compile("PartitionFilters: \\[[^]]*" + word).matcher(planOf(query)).find();
  }

  private static String planOf(String query) {
    return bob.as(() -> bob.spark().sql(query).queryExecution().executedPlan().toString());
  }

  /** The table is one of JDBC, because the entries of files are rebuilt for other reasons too. */
  @Test
  void aPolicyChangeDuringCachingDoesNotCorruptTheCacheEntry() throws Exception {
    String url = "jdbc:derby:memory:policies;create=true";
    System.setProperty("derby.stream.error.method", "java.io.OutputStream.nullOutputStream");
    try (Connection derby = DriverManager.getConnection(url);
        Statement sql = derby.createStatement()) {
      sql.execute("CREATE TABLE t (id INT, pin VARCHAR(9))");
      sql.execute("INSERT INTO t VALUES (1, '15'), (2, 'SECRET')");
    }
    admin.run("CREATE TABLE remote USING jdbc OPTIONS (url '" + url + "', dbtable 't')");
    server.grant("SELECT", "default.remote", "bob");
    server.addPolicy("default.remote", "", "id = 1");
    server.addPolicy("default.remote", "pin", "left(pin, 1)");
    assertEquals("[1,1]", bob.run("SELECT * FROM remote WHERE CAST(pin AS INT) > 0"));

    Dataset<Row> filtered = withCacheKey("remote");
    server.inMode("OFF", () -> bob.as(filtered::cache));
    assertEquals("[[1,1]]", bob.as(() -> fromCache(filtered)));

    admin.run("CLEAR CACHE");
    Dataset<Row> clear = server.inMode("OFF", () -> withCacheKey("remote"));
    bob.as(clear::cache);
    assertEquals("[[1,15], [2,SECRET]]", admin.as(() -> fromCache(clear)));
    admin.run("CLEAR CACHE");
  }

  private static String fromCache(Dataset<Row> cached) {
    Dataset<Row> rows = cached.sort("id");
    String plan = rows.queryExecution().optimizedPlan().toString();
    assertTrue(plan.contains("InMemoryRelation"), plan);
    return rows.collectAsList().toString();
  }

  private static Dataset<Row> withCacheKey(String table) {
    Dataset<Row> rows = bob.as(() -> bob.spark().table(table));
    bob.as(() -> rows.queryExecution().normalized());
    return rows;
  }

  /** Spark's own catalog, whose schemas can be unavailable. */
  public static final class FailingCatalog extends DelegatingCatalogExtension {
    static volatile boolean isDown;

    @Override
    public Map<String, String> loadNamespaceMetadata(String[] name)
        throws NoSuchNamespaceException {
      if (isDown) {
        throw new IllegalStateException("the catalog is down");
      }
      return super.loadNamespaceMetadata(name);
    }
  }

  @Test
  void aNewPolicyStopsOnlyAffectedStreamsEvenIfTheCatalogIsDown() {
    server.grant("CREATE", "", "alice");
    server.session("alice").run("CREATE SCHEMA alices");
    admin.run("CREATE TABLE alices.events (id INT) USING parquet");
    server.grant("SELECT", "alices.events", "everyone");
    Supplier<Optional<String>> ofOwner = checkOfStream("alice", "alices.events");
    Supplier<Optional<String>> ofReader = checkOfStream("bob", "alices.events");
    server.addPolicy("alices.events", "", "id = 1");
    FailingCatalog.isDown = true;
    try {
      assertEquals(Optional.empty(), ofOwner.get());
      assertTrue(ofReader.get().orElseThrow().contains("in a stream"));
    } finally {
      FailingCatalog.isDown = false;
    }
  }

  private static Supplier<Optional<String>> checkOfStream(String user, String table) {
    ServerWithAuthorization.Session session = server.session(user);
    SparkSession spark = session.spark();
    Grants before = Grants.current();
    Function<Grants, Optional<String>> check =
        session.as(
            () ->
                PrivilegeCheck.checkOfStream(
                    spark.readStream().table(table).queryExecution().analyzed(), spark));
    return () -> session.as(() -> check.apply(before));
  }

  @Test
  void aFilterComparesCharColumnsWithTheirPadding() {
    admin.run(
        "CREATE TABLE padded (id INT, region CHAR(5)) USING parquet",
        "INSERT INTO padded VALUES (1, 'eu'), (2, 'us')");
    server.grant("SELECT", "default.padded", "bob");
    server.addPolicy("default.padded", "", "region <> 'us'");
    assertEquals("[1,eu   ]", bob.run("SELECT * FROM padded"));
  }

  @Test
  void ignoreCorruptFilesIsDeniedUnderARowFilter() {
    String key = "spark.sql.files.ignoreCorruptFiles";
    String refusal = server.session("bob").attempt("SET " + key + " = true", "SELECT id FROM pay");
    assertTrue(refusal.contains(ServerWithAuthorization.DENIED) && refusal.contains(key), refusal);
  }

  @Test
  void aViewMayCallTheIsMemberFunction() {
    admin.run("CREATE VIEW membership AS SELECT is_member('nobody') AS answer");
    assertEquals("[false]", admin.run("SELECT * FROM membership"));
  }

  @Test
  void aSerializedPolicyExpressionReferencesNoPluginClass() {
    byte[] bytes = SerializationUtils.serialize(new NullOnError(Literal.TrueLiteral()));
    assertFalse(new String(bytes, ISO_8859_1).contains("libra"));
  }
}
