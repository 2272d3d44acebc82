package org.libra.spark.scheduling;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.function.Predicate;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.scheduling.SimulatedCores.Stage;

/** Checks rules 68 and 70 on simulated tasks. One core of each server is reserved. */
class RoundTest {
  private static final int MANY = 1_000_000;
  private static final long BUDGET_MS = 300;
  private static final long HOUR_MS = 3_600_000;

  private static Predicate<Stage> of(String user) {
    return it -> it.requester.user().equals(user);
  }

  private static void flood(SimulatedCores spark, String pool, String who) {
    for (int job = 0; job < 100; job++) {
      spark.addSmall(pool, who, BUDGET_MS);
    }
  }

  @ParameterizedTest
  @CsvSource({"2,1000,1000", "2,10000,300", "2,300,10000", "3,5000,300", "4,5000,300", "9,900,700"})
  void oneStatementGetsAsMuchAsSixOfAnotherUser(int cores, long annTaskMs, long bobTaskMs) {
    SimulatedCores spark = new SimulatedCores(cores);
    for (int statement = 0; statement < 6; statement++) {
      spark.add("default", "ann/" + statement, MANY, annTaskMs);
    }
    spark.run(10 * annTaskMs + 1);
    long before = spark.coreMs(of("ann"));
    Stage bob = spark.add("default", "bob", MANY, bobTaskMs);
    spark.run(200_000);
    assertEquals(11 * annTaskMs, bob.firstStart);
    long busy = spark.coreMs(it -> true) - before;
    assertEquals(200_000L * (cores - 1), busy);
    assertEquals(0.5, (double) bob.coreMs / busy, 0.04);
  }

  @Test
  void oneRoundDividesManyCores() {
    SimulatedCores spark = new SimulatedCores(1_001);
    for (int statement = 0; statement < 2_000; statement++) {
      spark.add("default", "ann", MANY, HOUR_MS);
    }
    Stage bob = spark.add("default", "bob", MANY, HOUR_MS);
    Stage cid = spark.add("default", "cid", 100, HOUR_MS);
    spark.run(1);
    assertEquals(
        List.of(450, 450, 100), List.of(spark.running(of("ann")), bob.running, cid.running));
    assertTrue(spark.rounds <= 2, spark.rounds + " rounds");
  }

  @Test
  void aUserGetsTheCoresThatAnotherDeclines() {
    SimulatedCores spark = new SimulatedCores(9);
    Stage ann = spark.add("default", "ann", MANY, HOUR_MS);
    spark.add("default", "bob", MANY, HOUR_MS).declines = true;
    spark.run(1);
    assertEquals(8, ann.running);
  }

  @Test
  void sessionsShareOnlyWhileThereIsOneUser() {
    SimulatedCores spark = new SimulatedCores(9);
    for (int statement = 0; statement < 3; statement++) {
      spark.add("default", "ann/busy", MANY, 100);
    }
    Stage quiet = spark.add("default", "ann/quiet", MANY, 100);
    spark.run(1_050);
    assertEquals(4, quiet.running);
    Stage bob = spark.add("default", "bob", MANY, 100);
    spark.run(1_000);
    assertEquals(List.of(1, 4), List.of(quiet.running, bob.running));
  }

  @Test
  void aFifoPoolKeepsItsOrderButItsSmallJobsBorrow() {
    SimulatedCores spark = new SimulatedCores(5);
    spark.addPool("fifo", 1, false);
    Stage first = spark.add("fifo", "ann", MANY, 100);
    Stage second = spark.add("fifo", "bob", MANY, 100);
    Stage small = spark.addSmall("fifo", "bob", BUDGET_MS);
    spark.run(1_050);
    assertEquals(List.of(4, -1L, 0L), List.of(first.running, second.firstStart, small.firstStart));
  }

  @Test
  void onlyASmallJobGetsTheReservedCoreOfAnotherPool() {
    SimulatedCores spark = new SimulatedCores(2);
    spark.add("default", "anonymous", MANY, HOUR_MS);
    spark.run(5);
    Stage young = spark.add("default", "anonymous", 1, 1);
    Stage small = spark.addSmall("default", "anonymous", BUDGET_MS);
    spark.run(5_000);
    assertEquals(List.of(-1L, 5L), List.of(young.firstStart, small.firstStart));
  }

  @ParameterizedTest
  @ValueSource(strings = {"default", "interactive"})
  void aFloodDelaysTheSmallJobOfAnotherUserByOneBudget(String poolOfFlood) {
    SimulatedCores spark = new SimulatedCores(2);
    spark.add("default", "cid", MANY, HOUR_MS);
    spark.run(1);
    flood(spark, poolOfFlood, "ann/1");
    flood(spark, poolOfFlood, "ann/2");
    for (int query = 0; query < 10; query++) {
      spark.run(410);
      long submitted = spark.now;
      Stage bob = spark.addSmall("default", "bob", 20);
      spark.run(BUDGET_MS);
      assertTrue(bob.firstStart >= submitted, "query " + query);
    }
  }

  @Test
  void theOwnerOfAReservationGoesBeforeAFlood() {
    SimulatedCores spark = new SimulatedCores(2);
    spark.add("default", "cid", MANY, HOUR_MS);
    spark.run(1);
    for (String user : List.of("ann", "dan", "eve")) {
      flood(spark, "default", user);
    }
    spark.run(10);
    Stage small = spark.addSmall("interactive", "bob", 100);
    spark.run(BUDGET_MS);
    assertEquals(301, small.firstStart);
    // This statement keeps the core also when it is no longer young.
    Stage owner = spark.add("interactive", "bob", 30, 500);
    spark.run(15_090);
    assertEquals(List.of(401L, 15_000L), List.of(owner.firstStart, owner.coreMs));
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 2, 5})
  void aFloodLeavesHalfOfItsUsersCoresToTheLongStatements(int cores) {
    SimulatedCores spark = new SimulatedCores(cores);
    Stage slow = spark.add("default", "ann", MANY, 70);
    for (int part = 0; part < 3; part++) {
      flood(spark, "default", "ann");
    }
    spark.run(15_000);
    assertEquals(0.5, slow.coreMs / (15_000.0 * Math.max(1, cores - 1)), 0.05);
  }

  @Test
  void withoutAReservationSmallJobsGetTheNextCore() {
    SimulatedCores spark = new SimulatedCores(1);
    spark.add("default", "anonymous", MANY, 5_000);
    spark.run(1);
    Stage first = spark.addSmall("default", "anonymous", 100);
    Stage second = spark.addSmall("default", "anonymous", 100);
    spark.run(6_000);
    assertEquals(List.of(5_000L, 5_100L), List.of(first.firstStart, second.firstStart));
  }

  @Test
  void aFloodDoesNotChangeTheSharesOfThePools() {
    SimulatedCores spark = new SimulatedCores(9);
    spark.addPool("high", 3, true);
    Stage high = spark.add("high", "bob", MANY, 170);
    spark.add("default", "cid", MANY, 130);
    flood(spark, "default", "ann");
    spark.run(1_000);
    for (int check = 0; check < 30; check++) {
      spark.run(100);
      assertEquals(List.of(6, 8), List.of(high.running, spark.running(it -> true)));
    }
  }

  @Test
  void randomWorkNeitherTakesTheReservationNorLeavesOtherCoresIdle() {
    for (int seed = 0; seed < 100; seed++) {
      Random random = new Random(seed);
      int cores = 2 + random.nextInt(12);
      SimulatedCores spark = new SimulatedCores(cores);
      spark.addPool("high", 3, true);
      spark.addPool("fifo", 1, false);
      for (int step = 0; step < 40; step++) {
        String pool = List.of("default", "high", "fifo").get(random.nextInt(3));
        String who = random.nextInt(3) + "/" + random.nextInt(2);
        if (random.nextBoolean()) {
          spark.addSmall(pool, who, 1 + random.nextInt(300)).waiting = 1 + random.nextInt(2);
        } else {
          spark.add(pool, who, 1 + random.nextInt(8), 1 + random.nextInt(900));
        }
        spark.run(random.nextInt(3) * random.nextInt(200));
        String where = "seed " + seed + ", step " + step;
        int ordinary = spark.running(it -> true);
        assertTrue(ordinary < cores, where);
        if (spark.stages.stream().anyMatch(it -> it.waiting > 0)) {
          assertEquals(cores - 1, ordinary, where);
        }
        if (spark.stages.stream().anyMatch(it -> it.isSmall && it.waiting > 0)) {
          assertEquals(0, spark.idleCores(), where);
        }
      }
    }
  }

  @Test
  void randomUsersGetEqualCoreTime() {
    for (int seed = 0; seed < 20; seed++) {
      Random random = new Random(seed);
      SimulatedCores spark = new SimulatedCores(2 + random.nextInt(8));
      int users = 2 + random.nextInt(4);
      for (int user = 0; user < users; user++) {
        for (int statement = random.nextInt(4); statement >= 0; statement--) {
          spark.add("default", user + "/" + statement, MANY, 200 + random.nextInt(1_500));
        }
      }
      spark.run(100_000);
      for (int user = 0; user < users; user++) {
        double share = (double) spark.coreMs(of("" + user)) / spark.coreMs(it -> true);
        assertEquals(1.0 / users, share, 0.02, "seed " + seed);
      }
    }
  }

  @Test
  void preemptionTakesTheNewestTaskOfTheUserWithMost() {
    List<String> newestFirst = new ArrayList<>(List.of("b1", "a3", "a2", "a1"));
    assertEquals(
        List.of("a3", "a2", "b1", "a1"), Turns.inOrderOfLoss(newestFirst, it -> it.charAt(0)));
  }
}
