package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.ServerWithAuthorization.DENIED;

import java.io.IOException;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.connect.proto.LocalRelation;
import org.apache.spark.ml.fpm.FPGrowth;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Encoder;
import org.apache.spark.sql.Encoders;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.api.java.UDF1;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.execution.arrow.ArrowConverters$;
import org.apache.spark.sql.expressions.Aggregator;
import org.apache.spark.sql.functions;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.util.MutableURLClassLoader;
import org.codehaus.janino.SimpleCompiler;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.common.DriverContext;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;
import org.sparkproject.connect.protobuf.ByteString;

/** The functions and models of the server need no CODE. What a user has uploaded stays theirs. */
class FunctionsTest {
  @TempDir static Path root;
  private static PrivateDirectory test;

  /** An aggregate on the server's class path, as Sedona has them. */
  private static final class Total extends Aggregator<Long, Long, Long> {
    private static final long serialVersionUID = 1;

    @Override
    public Long zero() {
      return 0L;
    }

    @Override
    public Long reduce(Long sum, Long next) {
      return sum + next;
    }

    @Override
    public Long merge(Long left, Long right) {
      return left + right;
    }

    @Override
    public Long finish(Long sum) {
      return sum;
    }

    @Override
    public Encoder<Long> bufferEncoder() {
      return Encoders.LONG();
    }

    @Override
    public Encoder<Long> outputEncoder() {
      return Encoders.LONG();
    }
  }

  @BeforeAll
  static void start() throws IOException {
    test = new PrivateDirectory(root, Map.of("spark.sql.artifact.isolation.enabled", "true"));
    test.run("ann", "CREATE TABLE hr.pay USING parquet AS VALUES 'open', 'sesame' t(word)");
  }

  @AfterAll
  static void stop() throws IOException {
    test.close();
  }

  private static boolean mayHaveEffects(Session user, Dataset<Row> query) {
    RequiredPrivileges needs = new RequiredPrivileges(user.spark(), Grants.current());
    needs.add(query.queryExecution().analyzed(), Caller.ANONYMOUS);
    return needs.runsCode();
  }

  @Test
  void aFunctionOfSparkNeedsNoPrivilegeAndMayBeRetried() {
    Session bob = test.server.spark.session("bob");
    Dataset<Row> sample =
        bob.as(() -> bob.spark().range(3).stat().sampleBy("id", Map.of(1L, 1.0), 0));
    assertEquals("[[1]]", bob.as(sample::collectAsList).toString());
    assertFalse(mayHaveEffects(bob, sample));
  }

  @ParameterizedTest
  @ValueSource(strings = {"total(id)", "max(next(id))"})
  void aFunctionOfTheOperatorNeedsNoPrivilegeButIsNotRetried(String call) {
    Session bob = test.server.spark.session("bob");
    bob.spark().udf().register("total", functions.udaf(new Total(), Encoders.LONG()));
    bob.spark().udf().register("next", (UDF1<Long, Long>) id -> id + 1, DataTypes.LongType);
    String sql = "SELECT " + call + " FROM range(3)";
    assertEquals("[3]", bob.run(sql));
    assertTrue(mayHaveEffects(bob, bob.as(() -> bob.spark().sql(sql))));
  }

  @ParameterizedTest
  @ValueSource(strings = {"Uploaded", "Added"})
  void aUsersFunctionNeedsCodeEvenInSparksPackageAndWrapper(String way) throws Exception {
    SimpleCompiler compiler = new SimpleCompiler();
    compiler.cook(
        """
        package org.apache.spark.ml;
        public class %s implements org.apache.spark.sql.api.java.UDF1 {
          public Object call(Object value) { return value; }
        }
        """
            .formatted(way));
    String type = "org.apache.spark.ml." + way;
    ByteString zip =
        SharedCodeTest.zip(type.replace('.', '/') + ".class", compiler.getBytecodes().get(type));
    Path jar = Files.write(root.resolve(way + ".jar"), zip.toByteArray());
    Session bob = test.server.spark.session("bob");
    // ADD JAR extends the shared loader, and a session's uploads get a child of it.
    MutableURLClassLoader shared = bob.spark().sharedState().jarClassLoader();
    MutableURLClassLoader loader =
        way.equals("Added") ? shared : new MutableURLClassLoader(new URL[0], shared);
    loader.addURL(jar.toUri().toURL());
    Object function = loader.loadClass(type).getConstructor().newInstance();
    bob.spark().udf().register("own", (UDF1<?, ?>) function, DataTypes.LongType);
    String answer = bob.attempt("SELECT own(1L)");
    assertTrue(answer.contains("GRANT CODE TO bob"), answer);
  }

  @Test
  void mlRequestsReachOnlyTheFilesAndTablesOfTheirUser() {
    test.assertNoFaults("eve", PrivateDirectory.requests("models.txt"));
  }

  @Test
  void sessionsOfTwoUsersWithOneIdShareNoModels() {
    ConnectServer.Client eve = test.server.client("eve");
    eve.analyze("spark_version {}");
    assertEquals("", test.send(eve, "MlCommand get_cache_info {}"));
    SessionHolder own = DriverContext.connectSession("u", eve.session());
    SessionHolder other = new SessionHolder("other", eve.session(), own.session());
    assertFalse(
        own.mlCache()
            .getModelOffloadingPath("model")
            .startsWith(other.mlCache().offloadedModelsDir()));
  }

  @Test
  void localDataIsValidatedInThePlanAndInUploads() {
    ConnectServer.Client eve = test.server.client("eve");
    ByteString valid =
        ByteString.copyFrom(
            ArrowConverters$.MODULE$.createEmptyArrowBatch(
                StructType.fromDDL("a STRING"), "UTC", true, false));
    // Spark itself would ignore the additional byte.
    for (ByteString data : List.of(valid, valid.concat(ByteString.copyFromUtf8("x")))) {
      LocalRelation inline = LocalRelation.newBuilder().setData(data).build();
      String hash = "h" + data.size();
      String chunked =
          "chunked_cached_local_relation { dataHashes: 'h%d' dataHashes: '%s' }"
              .formatted(valid.size(), hash);
      assertTrue(eve.execute("root {" + chunked + "}").contains("lacks its upload"));
      eve.upload("cache/" + hash, data, false);
      eve.upload("cache/whole-" + hash, inline.toByteString(), false);
      for (String relation :
          List.of(
              "local_relation {" + inline + "}",
              "cached_local_relation { hash: 'whole-" + hash + "' }",
              chunked)) {
        String answer = eve.analyze("schema { plan { root {" + relation + "} } }");
        assertTrue(answer.contains(data == valid ? "struct {" : "continues after its end"), answer);
      }
    }
  }

  @Test
  void aClientOfSparkConnectDoesNotWaitForAStagedFile() {
    String answer =
        test.server
            .client("eve")
            .execute(
                "operation_id: '" + UUID.randomUUID() + "'",
                "root { sql { query: \"SELECT * FROM uploaded_file('staged~f.csv')\" } }");
    assertTrue(answer.contains("clients of Spark Connect cannot"), answer);
  }

  @Test
  void aDataFrameOfAModelStaysUnderThePoliciesOfItsTable() {
    test.server.spark.grant("SELECT", "hr.pay", "vic");
    test.server.spark.addPolicy("hr.pay", "", "word = 'open'");
    try {
      Session vic = test.server.spark.session("vic");
      vic.as(
          () -> {
            Dataset<Row> baskets = vic.spark().sql("SELECT array(word) items FROM hr.pay");
            new FPGrowth().fit(baskets).freqItemsets().createOrReplaceTempView("sets");
            return null;
          });
      String sql = "SELECT items[0] FROM sets";
      assertTrue(
          vic.as(
              () -> {
                assertEquals("[[open]]", vic.spark().sql(sql).collectAsList().toString());
                return RequestContext.disclosureOfThread().isRestricted();
              }));
      String answer = vic.attempt("SET spark.sql.files.ignoreCorruptFiles = true", sql);
      assertTrue(answer.contains(DENIED) && answer.contains("ignoreCorruptFiles"), answer);
    } finally {
      test.server.spark.prune("hr.pay");
    }
  }

  @ParameterizedTest
  @CsvSource({"files, zip", "jars, jar", "archives, zip"})
  void aListOfUploadsLeavesOutThoseOfOtherSessions(String kind, String suffix) throws IOException {
    test.server.spark.grant("CODE", "", "cody");
    Client cody = test.server.client("cody");
    String name = "of_cody_" + kind + "." + suffix;
    cody.upload(kind + "/" + name, SharedCodeTest.zip("a.txt", new byte[1]), false);
    String list = "LIST " + kind;
    assertTrue(cody.sql(list).contains(name));
    assertTrue(test.server.client("admin").sql(list).contains(name));
    Client bob = test.server.client("bob");
    for (String request :
        List.of(
            list,
            list + " " + name,
            "EXECUTE IMMEDIATE '" + list + "'",
            "Relation limit { limit: 9 input { sql { query: '" + list + "' } } }")) {
      String answer = test.send(bob, request);
      assertFalse(answer.contains(name) || answer.startsWith("ERROR"), request + ": " + answer);
    }
  }
}
