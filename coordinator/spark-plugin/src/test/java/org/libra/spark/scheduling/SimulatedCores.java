package org.libra.spark.scheduling;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Predicate;

/** Drives {@link Round} as Spark's scheduler does, with simulated tasks. Times are in ms. */
final class SimulatedCores {
  private static final long NANOS_PER_MS = 1_000_000;

  /** A stage whose tasks all take the same time. */
  static final class Stage {
    Requester requester;
    boolean isSmall;
    long taskMs;
    int waiting;
    int running;
    int borrowed;
    long firstStart = -1;
    long coreMs;

    /** Whether the stage declines all cores, as it does while it waits for data locality. */
    boolean declines;
  }

  private record Task(Stage stage, boolean isLoan, long end) {}

  private final int cores;
  private final Loans loans = new Loans();
  private final Map<String, CoreAccount> pools = new LinkedHashMap<>();
  private final Map<String, Integer> weights = new LinkedHashMap<>();
  private final List<Task> tasks = new ArrayList<>();
  final List<Stage> stages = new ArrayList<>();
  long now;
  int rounds;

  /** Creates a server with the default pools. {@code interactive} reserves one core. */
  SimulatedCores(int cores) {
    this.cores = cores;
    addPool("default", 1, true);
    addPool("interactive", 1, true).configuredReservation = 1;
  }

  CoreAccount addPool(String name, int weight, boolean isFair) {
    pools.put(name, new CoreAccount(weight, 0, isFair));
    weights.put(name, weight);
    return pools.get(name);
  }

  /** Adds a stage without a round. {@code who} is {@code USER} or {@code USER/SESSION}. */
  Stage add(String pool, String who, int taskCount, long taskMs) {
    Stage stage = new Stage();
    stage.requester = new Requester("", pool, who.split("/")[0], "\n" + who, now * NANOS_PER_MS);
    stage.waiting = taskCount;
    stage.taskMs = taskMs;
    stages.add(stage);
    return stage;
  }

  Stage addSmall(String pool, String who, long taskMs) {
    Stage stage = add(pool, who, 1, taskMs);
    stage.isSmall = true;
    return stage;
  }

  /** Lets time pass, with a round at first and after the end of each task. */
  void run(long ms) {
    long end = now + ms;
    schedule();
    while (true) {
      Task next = tasks.stream().min(Comparator.comparingLong(Task::end)).orElse(null);
      long until = next == null ? end : Math.min(end, next.end());
      tasks.forEach(it -> it.stage().coreMs += until - now);
      now = until;
      if (next == null || next.end() > end) {
        return;
      }
      tasks.remove(next);
      next.stage().borrowed -= next.isLoan() ? 1 : 0;
      next.stage().running -= next.isLoan() ? 0 : 1;
      schedule();
    }
  }

  int idleCores() {
    return cores - tasks.size();
  }

  int running(Predicate<Stage> filter) {
    return stages.stream().filter(filter).mapToInt(it -> it.running).sum();
  }

  long coreMs(Predicate<Stage> filter) {
    return stages.stream().filter(filter).mapToLong(it -> it.coreMs).sum();
  }

  private void schedule() {
    for (int count = 0; runRound(); count++) {
      assertTrue(count <= cores, "each repeated round must start a task");
    }
  }

  private boolean runRound() {
    rounds++;
    List<Claim<Stage>> claims = new ArrayList<>();
    for (Stage stage : stages) {
      if (stage.waiting + stage.running + stage.borrowed > 0) {
        Claim<Stage> claim = new Claim<>(stage, stage.requester, pools.get(stage.requester.pool()));
        claim.isSmall = stage.isSmall;
        claim.isYoung = stage.requester.isYoung(now * NANOS_PER_MS);
        claim.waitingTasks = stage.waiting;
        claim.runningTasks = stage.running;
        claim.borrowedCores = stage.borrowed;
        claims.add(claim);
      }
    }
    List<CoreAccount> accounts = List.copyOf(pools.values());
    CoreLedger ledger = new CoreLedger(idleCores(), accounts, claims);
    CoreAccount.divide(cores, accounts);
    Round<Stage> round = new Round<>(ledger, loans, claims, true, now * NANOS_PER_MS);
    List<Claim<Stage>> listed = new ArrayList<>(round.borrowers());
    List<String> names = new ArrayList<>(pools.keySet());
    names.sort(
        Comparator.<String>comparingDouble(
                it -> (double) pools.get(it).runningTasks / weights.get(it))
            .thenComparing(it -> it));
    for (String name : names) {
      CoreAccount pool = pools.get(name);
      List<Claim<Stage>> own =
          claims.stream()
              .filter(it -> it.pool == pool && it.waitingTasks > 0)
              .sorted(Comparator.comparingInt(it -> pool.turns == null ? 0 : it.runningTasks))
              .toList();
      listed.addAll(round.list(pool, own));
    }
    Set<Stage> stopped = new HashSet<>();
    for (Claim<Stage> claim : listed) {
      Stage stage = claim.stage;
      while (idleCores() > 0 && stage.waiting > 0 && !stage.declines && !stopped.contains(stage)) {
        boolean isLoan = round.borrows(claim);
        assertTrue(!isLoan || stage.isSmall, "only a small job may borrow a core");
        tasks.add(new Task(stage, isLoan, now + stage.taskMs));
        stage.waiting--;
        stage.borrowed += isLoan ? 1 : 0;
        stage.running += isLoan ? 0 : 1;
        stage.firstStart = stage.firstStart < 0 ? now : stage.firstStart;
        stopped.addAll(round.onTaskStart(claim));
      }
    }
    return round.needsAnotherRound();
  }
}
