package org.libra.spark.authorization.privileges;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.Relation;
import org.apache.spark.connect.proto.SQL;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.authorization.Caller;
import org.libra.spark.authorization.early.RequestCheck;
import org.libra.spark.authorization.grants.Grants;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate;
import scala.runtime.BoxedUnit;

/** How long the privilege checks take, measured around them while Spark plans queries. */
class PrivilegeClockTest {
  private static final int GRANTS = 10_000;
  private static final int STATEMENTS = 100;
  private static final int WARM_UP = 5_000;

  /** A busy machine must not fail CI. There, the checks only have to run and allow the query. */
  private static final boolean JUDGES_TIME = "long".equals(System.getenv("LIBRA_TEST_TIER"));

  /** Twice the documented limit: other tests share the machine. */
  private static final double LIMIT_MS = 0.4;

  /** On a slow machine the limit is this share of the time that Spark needs to plan the query. */
  private static final double LIMIT_SHARE = 0.05;

  private static final String QUERY =
      "SELECT o.price, count(*) FROM orders o JOIN cheap c ON o.id = c.id WHERE o.id > 5 GROUP BY"
          + " o.price";

  private final ExecutePlanRequest request =
      ExecutePlanRequest.newBuilder()
          .setPlan(
              Plan.newBuilder()
                  .setRoot(Relation.newBuilder().setSql(SQL.newBuilder().setQuery(QUERY))))
          .build();
  private long nanos;
  private int checks;

  @AfterEach
  void forget() {
    Grants.update(PoolsAndPrivilegesUpdate.Privileges.OFF);
    Caller.setCurrent(null);
  }

  @Test
  void tenThousandGrantsDoNotSlowStatementsDown(@TempDir Path directory) {
    try (SparkSession session = start(directory)) {
      session.sql("CREATE TABLE orders (id INT, price INT) USING parquet");
      session.sql("CREATE VIEW cheap AS SELECT id FROM orders WHERE price < 5");
      Grants.update(grants());
      Caller.setCurrent(Caller.of("bob", CallerInfo.PLAIN_USER));
      if (JUDGES_TIME) {
        warmUp(session);
      }
      checks = 0;
      long began = System.nanoTime();
      double[] millis = plan(session);
      double planningMs = (System.nanoTime() - began) / 1e6 / STATEMENTS;
      Arrays.sort(millis);
      double median = millis[STATEMENTS / 2];
      System.out.printf(
          "With %,d grants the privilege checks take %.3f ms per statement.%n", GRANTS, median);
      System.out.printf("Spark plans such a statement in %.1f ms.%n", planningMs);
      assertTrue(checks >= 3 * STATEMENTS, checks + " checks");
      if (JUDGES_TIME) {
        assertTrue(median <= Math.max(LIMIT_MS, planningMs * LIMIT_SHARE), median + " ms");
      }
    }
  }

  /** A server that has run for a while has compiled the checks. */
  private void warmUp(SparkSession session) {
    LogicalPlan plan = session.sql(QUERY).queryExecution().analyzed();
    PrivilegeCheck check = new PrivilegeCheck(session);
    for (int i = 0; i < WARM_UP; i++) {
      PrivilegeCheck.checkAnalyzedPlan(plan, session);
      check.apply(plan);
      RequestCheck.failCallIfDenied(null, request, Caller.current());
    }
  }

  /** Plans the query many times. Returns how long the checks took each time, in ms. */
  private double[] plan(SparkSession session) {
    double[] millis = new double[STATEMENTS];
    for (int i = 0; i < STATEMENTS; i++) {
      nanos = 0;
      timed(() -> RequestCheck.failCallIfDenied(null, request, Caller.current()));
      session.sql(QUERY).queryExecution().executedPlan();
      millis[i] = nanos / 1e6;
    }
    return millis;
  }

  private static PoolsAndPrivilegesUpdate.Privileges grants() {
    List<GrantMessages.Grant> grants = new ArrayList<>();
    for (int i = 0; i < GRANTS; i++) {
      String table = i == 0 ? "orders" : i == 1 ? "cheap" : "table" + i / 10;
      grants.add(
          new GrantMessages.Grant(
              "SELECT",
              "TABLE",
              List.of("spark_catalog", "default", table),
              i < 2 ? "bob" : "user" + i % 10));
    }
    return new PoolsAndPrivilegesUpdate.Privileges(
        "ON", grants, List.of(), List.of(), null, List.of(), null, null);
  }

  private SparkSession start(Path directory) {
    return LocalSpark.builder(directory).withExtensions(this::measure).getOrCreate();
  }

  /** Adds the two checks as {@code LibraExtensions} does, each with a clock around it. */
  private BoxedUnit measure(SparkSessionExtensions extensions) {
    extensions.injectCheckRule(
        session ->
            plan -> {
              timed(() -> PrivilegeCheck.checkAnalyzedPlan(plan, (SparkSession) session));
              return BoxedUnit.UNIT;
            });
    extensions.injectPlanNormalizationRule(session -> new TimedCheck((SparkSession) session));
    return BoxedUnit.UNIT;
  }

  private void timed(Runnable check) {
    long began = System.nanoTime();
    check.run();
    nanos += System.nanoTime() - began;
    checks++;
  }

  private final class TimedCheck extends Rule<LogicalPlan> {
    private final PrivilegeCheck check;

    TimedCheck(SparkSession session) {
      check = new PrivilegeCheck(session);
    }

    @Override
    public LogicalPlan apply(LogicalPlan plan) {
      timed(() -> check.apply(plan));
      return plan;
    }
  }
}
