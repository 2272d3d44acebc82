package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.function.BiPredicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.SparkContext;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ReaderSettingsTest.Change;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.StatementPath;
import org.libra.spark.session.settings.SessionSettings;
import org.libra.spark.session.settings.SettingRules;

/**
 * Draws policies, owners of views, DDL, settings and a query, and compares the result with a model.
 *
 * <p>A refusal is accepted only where the model expects that one is possible. {@code
 * LIBRA_TEST_SEED} and {@code LIBRA_TEST_POLICY_CASES} choose the cases. The script {@code
 * without_fixes.py} of the scenario {@code policies} shows that they find faults.
 */
class PolicyGeneratorTest {
  /** The cases of a round share their policies and DDL, which cost more than a query. */
  private static final int CASES_IN_ROUND = 5;

  private static final List<String> READERS = List.of("bob", "carol", "eve");

  /** The files have more columns than the tables at first, so DDL needs to write no rows. */
  private static final Map<String, String> FILES =
      Map.of(
          "pay",
              "SELECT int(id) id, 'r' || id % 3 region, 'SECRET-' || id ssn,"
                  + " make_timestamp_ntz(2026, 1, id + 1, 6, 0, 0) ts, struct(nullif(int(id % 2),"
                  + " 1) AS a) st, 'bob' usr, 'eve' `current_user` FROM range(6)",
          "acl",
              "SELECT *, region region_code FROM VALUES ('bob', 'r0'), ('carol', 'r1'), ('eve',"
                  + " 'r0'), ('eve', 'r1') t(usr, region)",
          "vault",
              "SELECT int(id) vid, int(id) id, if(id % 3 = 0, '7', 'SECRET-v') clear FROM"
                  + " range(6)");

  private static final Map<String, String> COLUMNS =
      Map.of(
          "pay",
          "id INT, region STRING, ssn STRING, ts TIMESTAMP_NTZ, st STRUCT<a INT>",
          "acl",
          "usr STRING, region STRING",
          "vault",
          "vid INT, clear STRING");

  /** A condition in SQL, and whether it holds for a user and the id of a row. */
  private record Condition(String sql, BiPredicate<String, Integer> holds) {}

  private record Mask(String sql, BiFunction<String, Integer, String> value) {}

  /**
   * Creates a table again with other columns. A policy whose text matches {@code breaks} may
   * refuse.
   */
  private record Ddl(String table, String from, String to, String breaks) {}

  private static final List<Condition> CONDITIONS =
      List.of(
          new Condition("region <> 'r2'", (user, id) -> id % 3 != 2),
          new Condition("id BETWEEN 1 AND 4", (user, id) -> id >= 1 && id <= 4),
          new Condition(
              "current_user = 'eve' OR id < 2", (user, id) -> user.equals("eve") || id < 2),
          new Condition(PolicyFixture.MAPPED, PolicyGeneratorTest::isMapped),
          new Condition(
              "EXISTS (SELECT * FROM acl WHERE region = pay.region AND usr = current_user())",
              PolicyGeneratorTest::isMapped),
          new Condition(
              "EXISTS (SELECT 1 FROM vault WHERE vid = id AND clear = '7')",
              (user, id) -> id % 3 == 0),
          new Condition(
              "convert_timezone('UTC', ts) < TIMESTAMP_NTZ '2026-01-04'", (user, id) -> id < 3),
          new Condition("CAST(ts AS TIMESTAMP) < '2026-01-05'", (user, id) -> id < 4),
          new Condition("to_json(st) <> '{}'", (user, id) -> id % 2 == 0),
          new Condition("CAST(st AS STRING) <> '{null}'", (user, id) -> id % 2 == 0),
          new Condition("id + 2147483644 <> 0", (user, id) -> id < 4));

  private static final List<Mask> MASKS =
      List.of(
          new Mask("right(ssn, 1)", (user, id) -> "" + id),
          new Mask(
              "if(current_user() = 'eve', ssn, '0')",
              (user, id) -> user.equals("eve") ? "SECRET-" + id : "0"),
          new Mask(
              "(SELECT max(clear) FROM vault WHERE vid = id AND region = 'r0')",
              (user, id) -> id % 3 == 0 ? "7" : null));

  private static final String NOTHING = "(?!)";
  private static final List<Ddl> DDL =
      List.of(
          new Ddl("acl", "region", "region_code", "acl"),
          new Ddl("acl", "usr STRING,", "", "acl"),
          new Ddl("acl", "usr", "extra INT, USR", NOTHING),
          new Ddl("vault", "vid", "id INT, vid", "vault"),
          new Ddl("pay", "region", "usr STRING, region", NOTHING),
          new Ddl("pay", "region", "`current_user` STRING, region", "current_user "));

  /** With other values of these, each query fails, or Spark logs each step of each plan. */
  private static final String USELESS_SETTINGS =
      "(?i).*(log.?level|defaultCatalog|extendedExplainProviders|analyzer.maxIterations)";

  /** These never cause a refusal. */
  private static final List<Change> USUAL_SETTINGS =
      List.of(
          new Change("spark.sql.session.timeZone", "+14:00"),
          new Change("spark.sql.ansi.enabled", "false"),
          new Change("spark.sql.adaptive.enabled", "true"),
          new Change("spark.sql.autoBroadcastJoinThreshold", "-1"));

  private final Random random = new Random(Long.parseUnsignedLong(variable("SEED", "1")));
  private final Map<String, Session> sessions = new HashMap<>();
  private final Map<String, Integer> counts = new TreeMap<>();
  private final Set<String> views = new HashSet<>();
  private final List<String> steps = new ArrayList<>();
  private final List<Change> allSettings = new ArrayList<>();

  private int queries;

  @TempDir Path warehouse;

  private static boolean isMapped(String user, int id) {
    return user.equals("eve") ? id % 3 < 2 : id % 3 == READERS.indexOf(user);
  }

  private static String variable(String name, String otherwise) {
    return System.getenv().getOrDefault("LIBRA_TEST_" + name, otherwise);
  }

  @Test
  void randomQueriesMatchTheReferenceModelOrAreDenied() {
    int cases =
        Integer.parseInt(
            variable("POLICY_CASES", variable("TIER", "").equals("long") ? "1000" : "25"));
    Map<String, String> cheap =
        Map.of(
            "spark.sql.session.timeZone",
            "UTC",
            "spark.sql.adaptive.enabled",
            "false",
            "spark.sql.codegen.wholeStage",
            "false",
            "spark.sql.codegen.factoryMode",
            "NO_CODEGEN");
    try (ServerWithAuthorization server = new ServerWithAuthorization(warehouse, cheap)) {
      prepare(server);
      for (int first = 1; first <= cases; first += CASES_IN_ROUND) {
        new Round().play(first);
      }
    }
    System.out.println(cases + " cases: " + counts);
    assertTrue(counts.get("with rows") > cases / 4, counts.toString());
    assertTrue(counts.getOrDefault("small path", 0) > cases / 20, counts.toString());
  }

  private void prepare(ServerWithAuthorization server) {
    Stream.of("admin", "alice", "bob", "carol", "eve")
        .forEach(it -> sessions.put(it, server.session(it)));
    server.grant("CREATE", "default", "everyone");
    server.grant("SELECT", "default.pay", "bob");
    server.grant("PATH", "file:" + warehouse, "alice");
    FILES.forEach(
        (table, query) -> {
          run(
              "admin",
              "INSERT OVERWRITE DIRECTORY '%s/files/%s' USING parquet %s"
                  .formatted(warehouse, table, query));
          create(table, COLUMNS.get(table));
        });
    SQLConf$.MODULE$.getConfigEntries().stream()
        .filter(it -> !SQLConf.isStaticConfigKey(it.key()) && !it.key().matches(USELESS_SETTINGS))
        .sorted(Comparator.comparing(ConfigEntry::key))
        .forEach(it -> allSettings.addAll(ReaderSettingsTest.changesOf(it)));
    allSettings.removeIf(
        it ->
            SessionSettings.evaluate(it.key(), it.value(), sessions.get("bob").spark()).access()
                != SettingRules.Access.ALLOWED);
  }

  private void create(String table, String columns) {
    run("alice", "DROP TABLE IF EXISTS " + table);
    run(
        "alice",
        "CREATE TABLE %1$s (%2$s) USING parquet LOCATION 'file:%3$s/files/%1$s'"
            .formatted(table, columns, warehouse));
  }

  private void run(String user, String sql) {
    steps.add(user + ": " + sql);
    sessions.get(user).run(sql);
  }

  private <T> T draw(List<T> choices) {
    return choices.get(random.nextInt(choices.size()));
  }

  private Condition drawCondition() {
    Condition one = draw(CONDITIONS);
    Condition other = draw(CONDITIONS);
    return draw(
        List.of(
            one,
            one,
            new Condition(
                "(%s) AND (%s)".formatted(one.sql, other.sql), one.holds.and(other.holds)),
            new Condition(
                "(%s) OR (%s)".formatted(one.sql, other.sql), one.holds.or(other.holds))));
  }

  private List<String> drawUsers() {
    return READERS.stream().filter(it -> random.nextInt(3) > 0).toList();
  }

  private void count(String what) {
    counts.merge(what, 1, Integer::sum);
  }

  private final class Round {
    final Condition filter = drawCondition();
    final Mask mask = draw(MASKS);
    final List<String> filtered = random.nextInt(4) == 0 ? List.of() : drawUsers();
    final List<String> masked = drawUsers();
    boolean mayBeBroken;
    boolean hasOddSettings;

    void play(int first) {
      steps.clear();
      createPolicy("f", "ROW FILTER (" + filter.sql + ")", filtered);
      createPolicy("m", "COLUMN MASK ssn USING (" + mask.sql + ")", masked);
      Ddl ddl = draw(DDL);
      int beforeDdl = random.nextInt(2 * CASES_IN_ROUND);
      for (int i = 0; i < CASES_IN_ROUND; i++) {
        if (i == beforeDdl) {
          create(ddl.table, COLUMNS.get(ddl.table).replace(ddl.from, ddl.to));
          mayBeBroken = Pattern.compile(ddl.breaks).matcher(filter.sql + mask.sql).find();
          count("changed tables");
        }
        playCase(first + i);
      }
      if (beforeDdl < CASES_IN_ROUND) {
        create(ddl.table, COLUMNS.get(ddl.table));
      }
    }

    void playCase(int number) {
      int ofRound = steps.size();
      List<String> chain = drawChain();
      String source = viewFor(chain);
      Session reader = sessions.get(chain.get(chain.size() - 1));
      // Alice and Bob need no view to read the table, so the views below theirs restrict nobody.
      chain.subList(0, Math.max(chain.indexOf("alice"), chain.indexOf("bob"))).clear();
      SQLConf settings = reader.spark().sessionState().conf();
      Map<String, String> before = new HashMap<>(settings.settings());
      changeSettings(reader);
      compare(reader, source, chain, "Difference in case " + number);
      settings.clear();
      settings.settings().putAll(before);
      steps.subList(ofRound, steps.size()).clear();
    }

    void createPolicy(String name, String body, List<String> users) {
      List<String> others = READERS.stream().filter(it -> !users.contains(it)).toList();
      String whom =
          others.isEmpty()
              ? ""
              : users.isEmpty() || random.nextBoolean()
                  ? "EXCEPT " + String.join(", ", others)
                  : "TO " + String.join(", ", users);
      run("alice", "CREATE OR REPLACE POLICY %s ON pay %s %s".formatted(name, body, whom));
    }

    /** Returns the owners of the views from the table outwards, and last the reader. */
    List<String> drawChain() {
      String first = draw(List.of("alice", "bob", "bob"));
      List<String> chain = new ArrayList<>(READERS);
      chain.remove(first);
      Collections.shuffle(chain, random);
      chain.add(0, first);
      return chain.subList(0, Math.max(1 + random.nextInt(3), first.equals("alice") ? 2 : 1));
    }

    /** Returns what the last user reads. A view stays for later cases. */
    String viewFor(List<String> chain) {
      String source = "pay";
      for (String owner : chain.subList(0, chain.size() - 1)) {
        String view = source + "_of_" + owner;
        if (views.add(view)) {
          run(owner, "CREATE VIEW " + view + " AS SELECT id, ssn FROM " + source);
          run(owner, "GRANT SELECT ON " + view + " TO everyone");
        }
        source = view;
      }
      return source;
    }

    void changeSettings(Session reader) {
      hasOddSettings = random.nextInt(3) == 0;
      List<Change> changes = new ArrayList<>(USUAL_SETTINGS);
      changes.removeIf(it -> random.nextInt(4) > 0);
      for (int i = 0; hasOddSettings && i < 120; i++) {
        changes.add(draw(allSettings));
      }
      SQLConf settings = reader.spark().sessionState().conf();
      changes.forEach(it -> settings.setConfString(it.key(), it.value()));
      steps.add(reader.user() + ": " + changes.stream().map(Change::sql).toList());
    }

    void compare(Session reader, String source, List<String> chain, String title) {
      List<String> maskedUsers = chain.stream().filter(masked::contains).toList();
      boolean mayRefuse =
          mayBeBroken || (maskedUsers.size() > 1 && mask.sql.contains("current_user"));
      Map<Integer, String> rows = new TreeMap<>();
      for (int id : List.of(0, 1, 2, 3, 4, 5)) {
        if (chain.stream().filter(filtered::contains).allMatch(it -> filter.holds.test(it, id))) {
          rows.put(
              id,
              maskedUsers.stream().allMatch(it -> ("SECRET-" + id).equals(mask.value.apply(it, id)))
                  ? "SECRET-" + id
                  : mask.value.apply("bob", id));
        }
      }
      String sql = "SELECT id, ssn FROM " + source;
      if (!rows.toString().contains("SECRET") && random.nextBoolean()) {
        // This fails on each hidden value.
        sql += " WHERE ssn IS NOT NULL AND CAST(ssn AS INT) >= 0";
        rows.values().removeIf(Objects::isNull);
      }
      String outcome = ask(reader, sql);
      boolean isRefusal = outcome.contains(ServerWithAuthorization.DENIED);
      if (outcome.startsWith("ERROR")
          && !outcome.contains("SECRET")
          && (isRefusal ? mayRefuse : hasOddSettings)) {
        count(isRefusal ? "refused" : "failed with odd settings");
        return;
      }
      String expected =
          rows.entrySet().stream()
              .map(it -> "[" + it.getKey() + "," + it.getValue() + "]")
              .collect(Collectors.joining());
      assertEquals(
          expected,
          outcome,
          () ->
              title
                  + "\n"
                  + String.join("\n", steps)
                  + "\n"
                  + sessions.get("alice").attempt("SHOW POLICIES"));
      count(rows.isEmpty() ? "without rows" : "with rows");
    }

    /** Like an attacker, resets only the settings that a refusal names. */
    String ask(Session reader, String sql) {
      steps.add(reader.user() + ": " + sql);
      String outcome = runAsStatement(reader, sql);
      Matcher refused = Pattern.compile("overrides (.*) \\(RESET").matcher(outcome);
      if (!hasOddSettings || !refused.find()) {
        return outcome;
      }
      steps.add(reader.user() + ": RESET " + refused.group(1));
      Stream.of(refused.group(1).split(", ")).forEach(reader.spark().conf()::unset);
      count("resets");
      return runAsStatement(reader, sql);
    }

    /** Only a query with an operation id can take the small path. One in four has none. */
    String runAsStatement(Session reader, String sql) {
      if (++queries % 4 == 0) {
        count("normal path");
        return reader.attempt(sql);
      }
      SparkContext context = reader.spark().sparkContext();
      String id = UUID.randomUUID().toString();
      context.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, id);
      context.setLocalProperty(DriverContext.JOB_GROUP_PROPERTY, id);
      try {
        return reader.attempt(sql);
      } finally {
        context.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, null);
        context.setLocalProperty(DriverContext.JOB_GROUP_PROPERTY, null);
        StatementPath.Outcome path = StatementPath.of(id);
        count(path == null ? "not planned" : path.isSmall() ? "small path" : path.reason());
      }
    }
  }
}
