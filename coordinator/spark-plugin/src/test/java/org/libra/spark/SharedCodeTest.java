package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.zip.ZipEntry;
import java.util.zip.ZipOutputStream;
import org.apache.spark.JobArtifactSet;
import org.apache.spark.metrics.source.CodegenMetrics;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.codehaus.janino.SimpleCompiler;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.SessionMessages;
import org.libra.spark.session.SessionStates;
import org.sparkproject.connect.protobuf.ByteString;
import scala.Option;

/**
 * Sessions of Spark Connect share generated code, and nothing that one of them has added.
 *
 * <p>This class needs its own JVM. Spark compiles the code of a broadcast in a static thread pool,
 * whose threads keep the class loader of their creator. Once other tests have filled that pool, a
 * join can get one of their loaders, and miss the cache.
 */
class SharedCodeTest {
  /** The settings of a real server, which other tests switch off. */
  static final Map<String, String> SETTINGS =
      Map.of(
          "spark.sql.artifact.isolation.enabled", "true",
          "spark.sql.artifact.isolation.alwaysApplyClassloader", "true",
          "spark.sql.codegen.wholeStage", "true",
          "spark.sql.codegen.factoryMode", "FALLBACK");

  @TempDir static Path directory;
  static ConnectServer server;

  @BeforeAll
  static void start() {
    server = new ConnectServer(directory, SETTINGS);
    for (String user : List.of("ann", "eve")) {
      server.spark.grant("CODE", "", user);
      server.spark.grant("SELECT", "", user);
    }
    run(open("admin"), "CREATE TABLE t USING parquet AS SELECT id FROM range(10)");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @Test
  void aKnownJoinCompilesNothingInANewSessionEvenAfterTheFirstHasClosed() {
    Client ann = open("ann");
    assertTrue(classesCompiledByJoin(ann) > 0);
    SparkConnectService$.MODULE$.sessionManager().closeSession(holder(ann).key(), false);

    Client eve = open("eve");
    // The rows of a DataFrame are no code.
    upload(eve, "cache/0a1b", ByteString.copyFromUtf8("rows"));
    assertEquals(0, classesCompiledByJoin(eve));
    assertEquals(0, classesCompiledByJoin(cloneOf(eve)));
    // A session that no coordinator has opened has Spark's own loaders.
    assertTrue(classesCompiledByJoin(server.client("eve")) > 0);
    assertTrue(holder(eve).session().sessionState().conf().codegenCacheMaxEntries() > 100);
  }

  @ParameterizedTest
  @ValueSource(strings = {"classes/Own.class", "jars/own.jar"})
  void anUploadedClassIsVisibleOnlyInItsSessionAndInCopiesOfIt(String name) throws Exception {
    Client ann = open("ann");
    Client eve = open("eve");
    assertInvisible(ann, "Own");
    upload(ann, name, artifact(name, "Own", "of ann"));
    assertAnswers("of ann", ann, "Own");
    assertInvisible(eve, "Own");

    upload(eve, name, artifact(name, "Own", "of eve"));
    assertAnswers("of eve", eve, "Own");
    assertAnswers("of ann", ann, "Own");
    assertAnswers("of eve", cloneOf(eve), "Own");
    var saved =
        SessionStates.changes(new SessionMessages.ChangesRequest("u", ann.session(), 0, null));
    assertAnswers("of ann", open(server.client("ann"), false, saved.entries()), "Own");
    assertInvisible(open("eve"), "Own");
  }

  /** Spark's driver has one loader for the ADD JAR of all sessions, also without the plug-in. */
  @Test
  void aJarAddedWithinAStatementReachesOnlyTheTasksOfItsSession() throws Exception {
    Path jar = directory.resolve("added.jar");
    Files.write(jar, artifact("added.jar", "Added", "of admin").toByteArray());
    String script = "BEGIN SELECT max(id) FROM t; EXECUTE IMMEDIATE 'ADD JAR %s'; %s; END";
    assertTrue(run(open("admin"), script.formatted(jar, call("Added"))).contains("of admin"));
    assertFalse(tasksFind(open("eve"), "Added"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"files/", "pyfiles/", "archives/", "ADD FILE", "ADD ARCHIVE"})
  void aFileGoesOnlyToTheJobsOfItsSession(String way) throws IOException {
    Client admin = open("admin");
    ByteString zip = zip("a.txt", new byte[1]);
    if (way.startsWith("ADD")) {
      Path file = Files.write(Files.createTempFile(directory, "a", ".zip"), zip.toByteArray());
      run(admin, way + " '" + file + "'");
    } else {
      upload(admin, way + "a.zip", zip);
    }
    JobArtifactSet own = artifactsOfJob(admin);
    assertEquals(holder(admin).serverSessionId(), own.state().get().uuid());
    assertEquals(1, own.files().size() + own.archives().size());
    JobArtifactSet other = artifactsOfJob(open("eve"));
    assertEquals(0, other.files().size() + other.archives().size());
  }

  @Test
  void pythonWorkersAndTheirJobsGetTheIdOfTheirSession() {
    Client ann = open("ann");
    assertEquals(artifactsOfJob(open("eve")).state(), artifactsOfJob(ann).state());
    // This is how Spark's operators choose their workers and the working directory.
    String id =
        holder(ann).withSession(it -> JobArtifactSet.getCurrentJobArtifactState().get().uuid());
    assertEquals(holder(ann).serverSessionId(), id);
    // An executor deletes only the directories of the sessions that it knows from jobs.
    assertEquals(id, artifactsOfJob(ann).state().get().uuid());
  }

  static Client open(String user) {
    return open(server.client(user), false, List.of());
  }

  /** Opens a session as a coordinator does. */
  private static Client open(Client client, boolean isClone, List<SessionMessages.Entry> state) {
    client.analyze("spark_version {}");
    var request =
        new SessionMessages.RestoreRequest(
            "u", client.session(), "", isClone, state.size(), state, null);
    assertEquals(List.of(), SessionStates.restoreAndTrack(request, () -> "").notRestored());
    return client;
  }

  private static Client cloneOf(Client original) {
    Client clone = new Client(original.channel(), UUID.randomUUID().toString());
    SparkConnectService$.MODULE$
        .sessionManager()
        .cloneSession(holder(original).key(), clone.session(), Option.empty());
    return open(clone, true, List.of());
  }

  private static SessionHolder holder(Client client) {
    return DriverContext.connectSession("u", client.session());
  }

  private static JobArtifactSet artifactsOfJob(Client client) {
    return holder(client).withSession(it -> JobArtifactSet.getActiveOrDefault(it.sparkContext()));
  }

  static String run(Client client, String sql) {
    String answer = client.sql(sql);
    assertFalse(answer.startsWith("ERROR"), answer);
    return answer;
  }

  private static void upload(Client client, String name, ByteString content) {
    String answer = client.upload(name, content, false);
    assertFalse(answer.startsWith("ERROR"), answer);
  }

  private static long classesCompiledByJoin(Client client) {
    long before = CodegenMetrics.METRIC_COMPILATION_TIME().getCount();
    String join = "SELECT 'sum ' || sum(a.id) FROM t a JOIN t b ON a.id = b.id + 1";
    assertTrue(run(client, join).contains("sum 45"));
    return CodegenMetrics.METRIC_COMPILATION_TIME().getCount() - before;
  }

  private static String call(String type) {
    return "SELECT reflect('" + type + "', 'answer') FROM range(1)";
  }

  private static void assertAnswers(String answer, Client client, String type) {
    assertTrue(run(client, call(type)).contains(answer));
    assertTrue(tasksFind(client, type));
  }

  private static void assertInvisible(Client client, String type) {
    String answer = client.sql(call(type));
    assertTrue(answer.contains("UNEXPECTED_CLASS_TYPE"), answer);
    assertFalse(tasksFind(client, type));
  }

  private static boolean tasksFind(Client client, String type) {
    String sql =
        "SELECT 'found: ' || reflect('org.apache.spark.util.Utils', 'classIsLoadable', '%s')"
            + " FROM range(1)";
    return run(client, sql.formatted(type)).contains("found: true");
  }

  /** Returns a class whose static method gives the answer; in a jar, if the file's name says so. */
  static ByteString artifact(String file, String type, String answer) throws Exception {
    SimpleCompiler compiler = new SimpleCompiler();
    compiler.cook(
        "public class %s { public static String answer() { return \"%s\"; } }"
            .formatted(type, answer));
    byte[] code = compiler.getBytecodes().get(type);
    return file.endsWith(".jar") ? zip(type + ".class", code) : ByteString.copyFrom(code);
  }

  static ByteString zip(String name, byte[] content) throws IOException {
    ByteString.Output bytes = ByteString.newOutput();
    try (ZipOutputStream zip = new ZipOutputStream(bytes)) {
      zip.putNextEntry(new ZipEntry(name));
      zip.write(content);
    }
    return bytes.toByteString();
  }
}
