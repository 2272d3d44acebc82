package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeFalse;
import static org.libra.spark.StackProbe.Place.ACTION;
import static org.libra.spark.StackProbe.Place.CHECK;
import static org.libra.spark.StackProbe.Place.NORMALIZATION;
import static org.libra.spark.StackProbe.Place.PARSER;
import static org.libra.spark.StackProbe.Place.PLANNER;
import static org.libra.spark.StackProbe.Place.PREPARATION;
import static org.libra.spark.StackProbe.at;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Function;
import java.util.stream.Stream;
import org.apache.spark.TaskContext;
import org.apache.spark.TaskContextImpl;
import org.apache.spark.api.java.function.ForeachPartitionFunction;
import org.apache.spark.ml.feature.StringIndexer;
import org.apache.spark.ml.recommendation.ALSModel;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SparkConnectService;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.streaming.Trigger;
import org.apache.spark.util.ThreadUtils;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.StackProbe.Case;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.compat.python.WorkerInternals;
import scala.Option;

/**
 * Lets Spark run through each method that {@link CallStack} looks for, and past it. A method can
 * still exist in a new release of Spark, although Spark now takes another way.
 */
class CallStackTest {
  /** Lower this limit when a question goes. For a new need, use a tag or a local property. */
  private static final int MAX_QUESTIONS = 25;

  private static final String INSERT = "InsertIntoHadoopFsRelationCommand";

  /** The questions that exempt a plan from the check of privileges, each with the answer false. */
  private static final String NOT_EXEMPT =
      "!isInDeltaOrIceberg !isInCommandProcedureOrRefresh !isInRecursion !isInModelCache"
          + " !isAnalyzingPartOfPlan";

  @TempDir static Path root;
  private static ConnectServer server;
  private static Client client;
  private static Session admin;

  private static final List<Case> STATEMENTS =
      List.of(
          new Case(
              "a query",
              () -> sql("SELECT id AS top FROM t"),
              at(PARSER, "SELECT", "!isInMetricViewPlanner"),
              at(CHECK, "Project", NOT_EXEMPT + " !isPastAnalysis !isInTimeTravelSubquery"),
              at(
                  NORMALIZATION,
                  "Project",
                  NOT_EXEMPT
                      + " isPlanningTopLevelStatement isPastAnalysis !isPrintingPlan !isInExplain"
                      + " !isCollectingFilesOrStatistics !isInCacheManager !isInRefreshTable"
                      + " !isResolvingQueryOnFiles !isInPackages !hasPropertiesOfItsOperation")),
          new Case(
              "a write with a subquery",
              () -> command("INSERT INTO sink SELECT (SELECT max(id) FROM t)"),
              at(
                  NORMALIZATION,
                  INSERT,
                  NOT_EXEMPT + " isPlanningTopLevelStatement isRepeatable !isInClientsRelation"),
              at(PREPARATION, "Execute|AdaptiveSparkPlan", "isPreparingRootOfExecution"),
              at(
                  PREPARATION,
                  "Exchange",
                  "!isPreparingRootOfExecution hasPropertiesOfItsOperation")),
          new Case(
              "a write inside a relation",
              () ->
                  request(
                      "root { show_string { num_rows: 1 input { sql { query: 'INSERT INTO sink"
                          + " VALUES (1)' } } } }"),
              at(NORMALIZATION, INSERT, "isInClientsRelation")),
          new Case(
              "the write inside CREATE TABLE AS",
              () -> command("CREATE TABLE created USING csv AS SELECT 1 AS id"),
              at(NORMALIZATION, "CreateDataSourceTableAsSelect", NOT_EXEMPT),
              at(
                  NORMALIZATION,
                  INSERT,
                  "isInCommandProcedureOrRefresh !isPlanningTopLevelStatement")),
          new Case(
              "a script",
              () -> command("BEGIN INSERT INTO sink VALUES (1); END"),
              at(
                  NORMALIZATION,
                  INSERT,
                  NOT_EXEMPT + " !isPlanningTopLevelStatement !isRepeatable")),
          new Case(
              "EXECUTE IMMEDIATE in a script",
              () -> command("BEGIN EXECUTE IMMEDIATE \\'INSERT INTO sink VALUES (1)\\'; END"),
              at(
                  NORMALIZATION,
                  INSERT,
                  NOT_EXEMPT + " !isPlanningTopLevelStatement !isRepeatable")),
          new Case(
              "a view",
              () -> sql("SELECT in_view AS top FROM v"),
              at(CHECK, "Project.* AS in_view", "isAnalyzingPartOfPlan"),
              at(CHECK, "Project.* AS top", NOT_EXEMPT)),
          new Case(
              "a subquery",
              () -> sql("SELECT (SELECT max(id) FROM t) AS top"),
              at(CHECK, "Aggregate", "isAnalyzingPartOfPlan"),
              at(CHECK, "Project.* AS top", NOT_EXEMPT)),
          new Case(
              "a recursive query",
              () ->
                  sql(
                      "WITH RECURSIVE r(n) AS (SELECT id FROM t UNION ALL SELECT n + 1 FROM r"
                          + " WHERE n < 1) SELECT * FROM r"),
              at(NORMALIZATION, "WithCTE", NOT_EXEMPT),
              at(NORMALIZATION, "(?!WithCTE)", "isInRecursion")),
          new Case(
              "the subquery of a time travel",
              // Spark runs the subquery before it finds that the table has no versions.
              () -> client.sql("FROM t TIMESTAMP AS OF (SELECT timestamp(max(id)) FROM t)"),
              at(PLANNER, "ReturnAnswer", "isInTimeTravelSubquery")),
          new Case(
              "a query on files",
              () -> sql("SELECT count(*) FROM csv.`" + root + "/t`"),
              at(NORMALIZATION, "", "isResolvingQueryOnFiles"),
              at(NORMALIZATION, "Aggregate", "!isResolvingQueryOnFiles")),
          new Case(
              "a metric view",
              CallStackTest::readMetricView,
              at(PARSER, "SELECT id FROM default.t", "isInMetricViewPlanner")));

  private static final List<Case> PRINTED_PLANS =
      List.of(
          new Case(
              "EXPLAIN",
              () -> command("EXPLAIN INSERT INTO sink VALUES (1)"),
              at(CHECK, INSERT, NOT_EXEMPT + " isInExplain"),
              at(
                  NORMALIZATION,
                  INSERT,
                  "isInExplain isPrintingPlan !isCollectingFilesOrStatistics")),
          new Case(
              "a query that really runs during EXPLAIN",
              () -> command("EXPLAIN SELECT count(*) FROM csv.`" + root + "/t`"),
              at(NORMALIZATION, "GlobalLimit", "!isInExplain !isPrintingPlan"),
              at(NORMALIZATION, "Aggregate", "isInExplain isPrintingPlan")),
          new Case(
              "a client's explain()",
              () ->
                  analyze(
                      "explain { explain_mode: EXPLAIN_MODE_SIMPLE plan { root { sql { query:"
                          + " 'SELECT id FROM t' } } } }"),
              at(NORMALIZATION, "Project", "isPrintingPlan")),
          new Case(
              "EXPLAIN COST",
              () -> command("EXPLAIN COST SELECT id FROM t"),
              at(NORMALIZATION, "Project", "isCollectingFilesOrStatistics")),
          new Case(
              "inputFiles()",
              () -> analyze("input_files { plan { root { sql { query: 'SELECT id FROM t' } } } }"),
              at(NORMALIZATION, "Project", "isCollectingFilesOrStatistics")),
          new Case(
              "ANALYZE TABLES",
              () -> command("ANALYZE TABLES IN small COMPUTE STATISTICS"),
              at(NORMALIZATION, "Aggregate", "isCollectingFilesOrStatistics")));

  /** Each case leaves the cache as the next one needs it. */
  private static final List<Case> CACHE =
      List.of(
          new Case(
              "the key of a new cache entry",
              () -> locally(spark -> spark.sql("SELECT id AS kept FROM small.t").cache()),
              at(
                  NORMALIZATION,
                  "Project.*kept",
                  "isComputingCacheKey isInCacheManager !isAddingQueryToCache !isRecaching")),
          new Case(
              "the rows of a new cache entry",
              () -> locally(CallStackTest::cacheAfterPlanning),
              at(NORMALIZATION, "Project.*late", "!isInCacheManager"),
              at(PLANNER, "ReturnAnswer", "isAddingQueryToCache !isComputingCacheKey")),
          new Case(
              "a write rebuilds a cache entry",
              () -> command("INSERT INTO small.t VALUES (1)"),
              at(NORMALIZATION, INSERT, "!isRecaching"),
              at(NORMALIZATION, "Project.*kept", "isRecaching !isComputingCacheKey")),
          new Case(
              "a client's refreshTable()",
              () -> request("root { catalog { refresh_table { table_name: 'small.t' } } }"),
              at(CHECK, "SubqueryAlias", NOT_EXEMPT + " isInRefreshTable"),
              at(NORMALIZATION, "SubqueryAlias", "isInRefreshTable isRecaching"),
              at(NORMALIZATION, "Project.*kept", "isInCommandProcedureOrRefresh")));

  private static final List<Case> LIBRARIES_AND_THREADS =
      List.of(
          new Case(
              "a query of ML",
              () ->
                  locally(
                      spark ->
                          new StringIndexer()
                              .setInputCol("id")
                              .setOutputCol("n")
                              .fit(spark.table("t"))),
              at(CHECK, "SubqueryAlias", "!isInPackages"),
              at(NORMALIZATION, "", "isInPackages !isInModelCache")),
          new Case(
              "a model that Spark Connect saves with a DataFrame",
              () -> locally(CallStackTest::keepModel),
              at(CHECK, "Project.*features", NOT_EXEMPT),
              at(NORMALIZATION, "", "isInModelCache")),
          new Case(
              "a streaming query",
              () -> stream(admin, "t"),
              at(CHECK, "~?WriteToStream", "mayBeStartingStream"),
              at(NORMALIZATION, "~?WriteToMicroBatch", NOT_EXEMPT + " !mayBeStartingStream")),
          new Case(
              "errors",
              CallStackTest::visitErrors,
              at(ACTION, ".*UNRESOLVED_COLUMN", "isBeforeOptimizer"),
              at(ACTION, ".*" + ServerWithAuthorization.DENIED, "isBeforeOptimizer"),
              at(ACTION, ".*DIVIDE_BY_ZERO", "!isBeforeOptimizer")),
          new Case(
              "the properties of a task",
              () -> locally(CallStackTest::listPropertiesInTask),
              at(ACTION, "for Spark", "isListingSettings"),
              at(ACTION, "for a worker", "!isListingSettings")),
          new Case(
              "the threads of pools",
              () -> Errors.orThrow(CallStackTest::visitPools),
              at(ACTION, "parmap", "hasPropertiesOfItsOperation"),
              at(
                  ACTION,
                  "unknown pool",
                  "!hasPropertiesOfItsOperation !isPlanningTopLevelStatement"),
              at(ACTION, "Thread.*busy", "!isIdleInPool"),
              at(ACTION, "Thread.*idle", "isIdleInPool")));

  private static final List<Case> CASES =
      Stream.of(STATEMENTS, PRINTED_PLANS, CACHE, LIBRARIES_AND_THREADS)
          .flatMap(List::stream)
          .toList();

  @BeforeAll
  static void start() {
    server = new ConnectServer(root, Map.of("spark.sql.extensions", StackProbe.class.getName()));
    client = server.client("admin");
    admin = server.spark.session("admin");
    admin.run(
        "CREATE TABLE t USING csv AS SELECT 1 AS id",
        "CREATE TABLE sink (id INT) USING csv",
        "CREATE VIEW v AS SELECT id AS in_view FROM t",
        "CREATE SCHEMA small",
        "CREATE TABLE small.t (id INT) USING csv");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @TestFactory
  Stream<DynamicTest> sparkGivesTheExpectedAnswers() {
    return StackProbe.tests(CASES);
  }

  @Test
  void eachQuestionHasACaseForBothAnswers() {
    Set<String> missing = new TreeSet<>();
    StackProbe.QUESTIONS.keySet().forEach(name -> missing.addAll(List.of(name, "!" + name)));
    StackProbe.answersOf(CASES).forEach(missing::remove);
    StackProbe.answersOf(LakeCallStackTest.CASES).forEach(missing::remove);
    assertEquals(Set.of(), missing);
  }

  @Test
  void theQuestionsDoNotBecomeMore() {
    Set<String> questions = StackProbe.QUESTIONS.keySet();
    assertTrue(questions.size() <= MAX_QUESTIONS, questions.size() + " questions: " + questions);
  }

  /** Spark analyzes the files of a micro-batch before it adds the name of their table. */
  @Test
  void aStreamFromATableNeedsNoPrivilegeOnItsFiles() {
    server.spark.grant("SELECT", "default.t", "bob");
    assertEquals("[1]", stream(server.spark.session("bob"), "t"));
    Exception refusal =
        assertThrows(Exception.class, () -> stream(server.spark.session("eve"), "t"));
    assertTrue(refusal.toString().contains(ServerWithAuthorization.DENIED), refusal.toString());
  }

  private static void sql(String text) {
    succeeds(client.sql(text));
  }

  private static void command(String text) {
    request("command { sql_command { input { sql { query: '" + text + "' } } } }");
  }

  private static void request(String plan) {
    succeeds(client.execute(plan));
  }

  private static void analyze(String request) {
    succeeds(client.analyze(request));
  }

  private static void succeeds(String answer) {
    assertFalse(answer.startsWith("ERROR"), answer);
  }

  private static void locally(Function<SparkSession, Object> action) {
    admin.as(() -> action.apply(admin.spark()));
  }

  /** Does what Spark Connect does after a training. */
  private static Object keepModel(SparkSession spark) {
    var factors = spark.sql("SELECT 1 AS id, array(1F) AS features");
    return SparkConnectService.getOrCreateIsolatedSession("u", client.session(), Option.empty())
        .mlCache()
        .register(new ALSModel("als", 1, factors, factors));
  }

  private static void readMetricView() {
    assumeFalse(SparkVersion.buildVersion().equals("4.1"), "Spark 4.1 has no metric views");
    admin.run(
        """
        CREATE VIEW metrics WITH METRICS LANGUAGE YAML AS $$
        version: 0.1
        source: SELECT id FROM default.t
        dimensions: [{name: d, expr: id}]
        measures: [{name: m, expr: sum(id)}]
        $$\
        """,
        "SELECT measure(m) FROM metrics");
  }

  /** Spark does not compute the key again if the DataFrame has its normalized plan. */
  private static Object cacheAfterPlanning(SparkSession spark) {
    var rows = spark.sql("SELECT id AS late FROM t");
    rows.queryExecution().normalized();
    return rows.cache().unpersist();
  }

  /** Copies a table into memory with a streaming query. Returns the rows. */
  private static String stream(Session user, String table) {
    user.as(
        () ->
            Errors.orThrow(
                () ->
                    user.spark()
                        .readStream()
                        .table(table)
                        .writeStream()
                        .format("memory")
                        .queryName("copy")
                        .trigger(Trigger.AvailableNow())
                        .start()
                        .awaitTermination(300_000)));
    return user.run("TABLE copy");
  }

  private static void visitErrors() {
    for (String sql : List.of("SELECT missing FROM t", "SELECT id / 0 FROM t")) {
      StackProbe.visit(ACTION, assertThrows(Exception.class, () -> admin.run(sql)));
    }
    // The analysis of the administrator's DataFrame is over, so only its normalization can fail.
    var rows = admin.as(() -> admin.spark().table("sink"));
    Session eve = new Session("eve", admin.spark());
    StackProbe.visit(ACTION, assertThrows(Exception.class, () -> eve.as(rows::collectAsList)));
  }

  /** Tells the probe who lists the properties. */
  private static final class WatchedProperties extends Properties {
    private static final long serialVersionUID = 1;
    private String reader = "";

    @Override
    public Set<Map.Entry<Object, Object>> entrySet() {
      StackProbe.visit(ACTION, reader);
      return super.entrySet();
    }
  }

  private static Object listPropertiesInTask(SparkSession spark) {
    ForeachPartitionFunction<Long> task =
        rows -> {
          TaskContextImpl context = (TaskContextImpl) TaskContext.get();
          WatchedProperties properties = new WatchedProperties();
          properties.putAll(context.getLocalProperties());
          WorkerInternals.setProperties(context, properties);
          properties.reader = "for Spark";
          SQLConf.get().getAllConfs();
          properties.reader = "for a worker";
          context.getLocalProperties().entrySet();
        };
    spark.range(1).foreachPartition(task);
    return null;
  }

  private static Void visitPools() throws Exception {
    ThreadUtils.parmap(
        Plans.seq(List.of("parmap")),
        "test",
        1,
        name -> {
          StackProbe.visit(ACTION, name);
          return name;
        });
    ExecutorService pool = Executors.newSingleThreadExecutor();
    CompletableFuture<Void> mayEnd = new CompletableFuture<>();
    try {
      pool.submit(() -> StackProbe.visit(ACTION, "unknown pool")).get();
      CompletableFuture<Thread> worker = new CompletableFuture<>();
      var task =
          pool.submit(
              () -> {
                worker.complete(Thread.currentThread());
                mayEnd.join();
              });
      visitWhenWaiting(worker.get(), "busy");
      mayEnd.complete(null);
      task.get();
      visitWhenWaiting(worker.get(), "idle");
    } finally {
      mayEnd.complete(null);
      pool.shutdown();
    }
    return null;
  }

  private static void visitWhenWaiting(Thread thread, String name) throws InterruptedException {
    long deadline = System.nanoTime() + 60_000_000_000L;
    while (thread.getState() != Thread.State.WAITING && System.nanoTime() - deadline < 0) {
      Thread.sleep(1);
    }
    thread.setName(name);
    StackProbe.visit(ACTION, thread);
  }
}
