package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.ServerWithAuthorization.DENIED;

import java.io.IOException;
import java.io.Serializable;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.commons.io.FileUtils;
import org.apache.commons.lang3.SerializationUtils;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Home directories and managed checkpoints. */
class HomeTest {
  private static PrivateDirectory test;
  private static Path homes;

  @BeforeAll
  static void start(@TempDir Path root) throws IOException {
    test =
        new PrivateDirectory(
            root,
            Map.of(
                "spark.libra.homeDirectory",
                root + "/homes/",
                "spark.sql.artifact.copyFromLocalToFs.allowDestLocal",
                "true"));
    homes = root.resolve("homes");
    test.write("$HOMES/ann/keys", PrivateDirectory.SECRET);
    test.write("$HOMES/eve/logged/_spark_metadata/0", "v1");
  }

  @AfterAll
  static void stop() throws IOException {
    test.close();
  }

  private static void assertHas(String part, String text) {
    assertTrue(text.contains(part), text);
  }

  @Test
  void aHomeAllowsOnlyThePlainFilesOfItsUser() {
    test.assertNoFaults("eve", PrivateDirectory.requests("home.txt"));
    assertFalse(Files.exists(homes.resolve("eve/new")));
  }

  @Test
  void eachPlainFormatNeedsNoGrant() throws IOException {
    for (String format : List.of("json", "orc", "text", "xml")) {
      test.assertAllowed(
          "bob",
          "Command write_operation { input { sql { query: 'SELECT chr(65) a' } } source: '%1$s' path: '$HOMES/bob/%1$s' <rowTag=r> }"
              .formatted(format),
          "Relation read { data_source { format: '%1$s' paths: '$HOMES/bob/%1$s' <rowTag=r> } }"
              .formatted(format));
    }
    test.write("$HOMES/bob/libsvm", "1 1:1");
    test.assertAllowed(
        "bob",
        "SELECT label FROM libsvm.`$HOMES/bob/libsvm`",
        "SELECT 1 FROM image.`$HOMES/bob/libsvm`");
  }

  @Test
  void anUploadMayCreateAPlainFileButNoLog() {
    ConnectServer.Client bob = test.server.client("bob");
    for (String file : List.of("bob", "ann/a", "bob/a/_spark_metadata/0", "bob/.a.crc", "bob/a*")) {
      assertHas(DENIED, bob.upload("forward_to_fs" + homes + "/" + file, "text", false));
    }
    bob.upload("forward_to_fs" + homes + "/bob/a.csv", "text", false);
    assertEquals("[text]", test.run("bob", "SELECT * FROM csv.`$HOMES/bob/a.csv`"));
  }

  @Test
  void theFunctionAndARefusalNameTheHome() {
    for (String user : List.of("ann", "bob")) {
      String home = "file:" + homes + "/" + user;
      assertEquals(
          "[%s,%s/a]".formatted(home, home),
          test.run(user, "SELECT home_directory(), home_directory() || '/a'"));
      assertHas(home, test.send(test.server.client(user), "SELECT * FROM csv.`$DIR/keys`"));
    }
  }

  /** Creates a table of Ann that Bob and Eve may read. It has a row for each user's home. */
  private static void createTableOfHomes(String table) {
    test.run(
        "ann",
        ("CREATE TABLE %s USING parquet AS SELECT name, 'file:$HOMES/' || name AS dir"
                + " FROM VALUES ('ann'), ('bob'), ('eve') AS t(name)")
            .formatted(table));
    List.of("bob", "eve").forEach(user -> test.server.spark.grant("SELECT", table, user));
  }

  @Test
  void inAPolicyTheFunctionNamesTheHomeOfTheReader() {
    createTableOfHomes("hr.files");
    createTableOfHomes("hr.homes");
    for (String condition :
        List.of(
            "name IN (SELECT name FROM homes WHERE dir = home_directory())",
            "dir IN (SELECT * FROM VALUES (home_directory()))",
            "dir = IDENTIFIER('HOME_' || 'DIRECTORY')()",
            "dir = home_directory() OR current_user() = 'pat'")) {
      test.run("ann", "CREATE OR REPLACE POLICY p ON hr.files ROW FILTER (" + condition + ")");
      assertEquals("[bob]", test.run("bob", "SELECT name FROM hr.files"), condition);
    }
    String query = "SELECT concat('<<', name, '>>') AS n FROM hr.files";
    String key = CountedQuery.cached(test.server.client("bob"), query).report().key();
    assertTrue(CountedQuery.cached(test.server.client("bob"), query, key).report().isSkipped());
    assertEquals("eve", CountedQuery.cached(test.server.client("eve"), query, key).value());

    test.run("bob", "CACHE TABLE hr.files");
    assertEquals("[eve]", test.run("eve", "SELECT name FROM hr.files"));
    test.run("bob", "UNCACHE TABLE hr.files");

    // Pat has only the view, so the policy applies for its owner too.
    test.run("eve", "CREATE VIEW own.files AS SELECT name FROM hr.files");
    test.server.spark.grant("SELECT", "own.files", "pat");
    assertEquals("[eve]", test.run("pat", "TABLE own.files"));

    test.run(
        "ann",
        "CREATE POLICY m ON hr.homes COLUMN MASK name USING (if(dir = home_directory(), name,"
            + " '-'))");
    assertEquals("[-][-][bob]", test.run("bob", "SELECT name FROM hr.homes"));
  }

  @Test
  void aPolicyCannotEvaluateAFunctionOfItsReaderInAdvance() {
    createTableOfHomes("hr.early");
    Map.of(
            "dir = IDENTIFIER(if(home_directory() LIKE '%ann', 'dir', 'name'))",
            "NOT_CONSTANT",
            "EXISTS (SELECT 1 FROM other TIMESTAMP AS OF (SELECT timestamp(current_user())))",
            "a subquery in TIMESTAMP AS OF")
        .forEach(
            (condition, error) ->
                assertHas(
                    error,
                    test.server
                        .spark
                        .session("ann")
                        .attempt("CREATE POLICY p ON hr.early ROW FILTER (" + condition + ")")));
  }

  @Test
  void aPlanThatWasResolvedForAnotherUserNamesTheHomeOfItsReader() {
    var ann = test.server.spark.session("ann");
    ann.run(
        "SET spark.sql.legacy.storeAnalyzedPlanForView = true",
        "CREATE TEMP VIEW kept AS SELECT home_directory() AS dir",
        "RESET");
    var bob = new ServerWithAuthorization.Session("bob", ann.spark());
    assertEquals("[file:" + homes + "/bob]", bob.run("TABLE kept"));
  }

  /** Delta Lake sends a CHECK constraint to its tasks as it has resolved it. */
  @Test
  void aTaskGetsTheHomeOfTheUserWhoHasResolvedTheFunction() {
    var eve = test.server.spark.session("eve");
    var plan = eve.as(() -> eve.spark().sql("SELECT home_directory()").queryExecution().analyzed());
    Expression inTask =
        (Expression) SerializationUtils.clone((Serializable) plan.expressions().head());
    assertEquals("file:" + homes + "/eve", inTask.eval(null).toString());
  }

  @Test
  void outsideOfPoliciesTheFunctionIsAConstant() {
    assertEquals(
        "[sesame]",
        test.run("ann", "SELECT * FROM IDENTIFIER('text.`' || home_directory() || '`')"));
    String home = "file:" + homes + "/eve";
    assertEquals(
        "[%s,%s,%s]".formatted(home, home, home),
        test.run(
            "eve",
            "DECLARE mine = home_directory()",
            "CREATE TEMP FUNCTION f() RETURN home_directory()",
            "CREATE TABLE own.defaults (id INT, dir STRING DEFAULT home_directory()) USING parquet",
            "INSERT INTO own.defaults (id) VALUES (1)",
            "SELECT dir, mine, f() FROM own.defaults"));
    assertHas("home_directory()", test.send(test.server.client("eve"), "SELECT home_directory()"));
  }

  @Test
  void aReadOnlyTokenOrALockedSettingClosesTheHome() {
    String read = test.expand("SELECT * FROM text.`$HOMES/ann`");
    var ann = test.server.spark.session("ann");
    assertEquals("[sesame]", ann.run(read));
    assertHas(DENIED, ann.withReadOnlyToken().attempt(read));
    ann.spark().conf().set("fs.other.impl", "a.B");
    assertHas("fs.other.impl", ann.attempt(read));
  }

  @Test
  void aViewSharesTheFilesOfItsOwnerButNotThoseOfItsReader() {
    test.run("ann", "CREATE VIEW hr.shared AS SELECT * FROM text.`$HOMES/ann`");
    test.server.spark.grant("SELECT", "hr.shared", "bob");
    assertEquals("[sesame]", test.run("bob", "SELECT * FROM hr.shared"));
    test.run("admin", "ALTER VIEW hr.shared OWNER TO eve");
    assertHas(DENIED, test.server.spark.session("ann").attempt("SELECT * FROM hr.shared"));
  }

  @Test
  void aGrantThatCoversAllHomesLimitsTheGuarantee() {
    assertFalse(test.server.call("guarantees").contains("covers all homes"));
    test.server.spark.grant("PATH", homes.toString(), "pat");
    assertHas("covers all homes", test.server.call("guarantees"));
  }

  @Test
  void aStreamNeedsANameIfItsSourceDoesNotIdentifyIt() {
    test.server.spark.grant("PATH", "source:socket", "ann");
    String start =
        "Command write_stream_operation_start { input { read { is_streaming: true data_source {"
            + " format: 'socket' <host=a.invalid> <port=1> } } } table_name: 'hr.lines' }";
    assertHas("needs a queryName", test.send(test.server.client("ann"), start));
  }

  @Test
  void aManagedCheckpointLastsAsLongAsItsTable() throws IOException {
    test.assertStreamResumes("parquet", "own.copy");
    Runnable again = () -> test.stream("parquet", "own.copy", null);
    assertHas(
        "takes only one",
        assertThrows(Exception.class, () -> test.stream("parquet", "own.copy", "second"))
            .getMessage());

    // The checkpoints of the dropped table stay until they are old.
    var checkpoints = homes.resolve("_checkpoints/eve").toFile();
    assertEquals(2, checkpoints.list().length);
    FileUtils.listFiles(checkpoints, null, true).forEach(it -> assertTrue(it.setLastModified(1)));
    test.stream("parquet", "own.other", "../A name");
    assertEquals(2, checkpoints.list().length);
    again.run();
    assertEquals("[a][b]", test.run("eve", "SELECT * FROM own.copy"));

    // Spark would skip the query's rows up to this batch of another query.
    String file =
        test.run("admin", "SELECT min(_metadata.file_path) FROM own.copy")
            .replaceAll("^.file:|]$", "");
    Path foreign = Files.writeString(Path.of(file).resolveSibling("_spark_metadata/5"), "v1");
    assertHas("takes only one", assertThrows(Exception.class, again::run).getMessage());
    Files.delete(foreign);

    FileUtils.deleteDirectory(checkpoints);
    assertHas("takes only one", assertThrows(Exception.class, again::run).getMessage());
    test.run("eve", "TRUNCATE TABLE own.copy");
    again.run();
    assertEquals("[a][b]", test.run("eve", "SELECT * FROM own.copy"));
  }
}
