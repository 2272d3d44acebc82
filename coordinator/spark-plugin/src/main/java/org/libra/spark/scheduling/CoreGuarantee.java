package org.libra.spark.scheduling;

import java.util.ArrayList;
import java.util.List;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.HealthTracker;
import org.apache.spark.scheduler.SchedulingMode;
import org.libra.spark.common.Comet;
import org.libra.spark.compat.HiddenTasks;
import org.libra.spark.protocol.GuaranteeReport;

/** Checks whether core reservation and preemption can work fully on this server. */
final class CoreGuarantee {
  private static final String GUARANTEE = "A short query does not wait for long ones";
  private static final String DOCUMENT = " (deploy/docs/reservations.md)";

  private CoreGuarantee() {}

  /**
   * Returns one report per problem, or a single report that there is none. {@code
   * configuredReservations} is the sum of all pools' {@code reservedCores} settings.
   */
  static List<GuaranteeReport> check(
      SparkContext context, CoreGate gate, int configuredReservations, boolean preempts) {
    if (!context.getSchedulingMode().equals(SchedulingMode.FAIR())) {
      return List.of(
          report(
              "off",
              "Spark's scheduler has no pools, so no core is reserved, and users do not get equal"
                  + " shares",
              "start Spark with spark.scheduler.mode=FAIR"));
    }
    if (!HiddenTasks.isSupported()) {
      return List.of(
          report(
              "off",
              "this build of Spark has an unsupported scheduler",
              "use a release of Apache" + " Spark"));
    }
    if (configuredReservations == 0 && !preempts) {
      return List.of(
          report(
              "limited",
              "no pool has reserved cores, so this guarantee holds only while all tasks are short",
              "add one executor core to Spark, then reserve it for a pool of this server's group:"
                  + " libra admin pools set POOL --reserved-slots 1 --reserved-cores 1"));
    }
    List<GuaranteeReport> reports = new ArrayList<>();
    int reserved = gate.reservedCores();
    if (reserved < configuredReservations) {
      reports.add(
          report(
              reserved == 0 && gate.cores() > 0 ? "off" : "limited",
              ("a server reserves at most half of its %d cores, so the reserved cores shrink from"
                      + " %d to %d")
                  .formatted(gate.cores(), configuredReservations, reserved),
              "give Spark more cores, or lower reservedCores"));
    }
    if (reserved > 0 && context.defaultParallelism() == gate.cores()) {
      reports.add(
          report(
              "limited",
              ("Spark's default parallelism is %d, but only %d cores are unreserved, so pools"
                      + " without reserved cores run slower")
                  .formatted(gate.cores(), gate.cores() - reserved),
              "set spark.default.parallelism=" + (gate.cores() - reserved)));
    }
    if (reserved > 0
        && (context.isLocal() || context.conf().getInt("spark.executor.cores", 0) != 1)) {
      reports.add(
          report(
              "limited",
              "cores are reserved, but memory is not. While large sorts use all of an executor's"
                  + " memory, a short query with an aggregation, join or sort may have to wait",
              "if that happens often, use executors with spark.executor.cores=1"));
    }
    if (reserved > 0
        && HealthTracker.isExcludeOnFailureEnabled(context.conf())
        && !context.conf().getBoolean("spark.excludeOnFailure.killExcludedExecutors", false)) {
      reports.add(
          report(
              "limited",
              "if Spark excludes an executor after failures, Libra still counts its cores as free",
              "let Spark replace it, with spark.excludeOnFailure.killExcludedExecutors=true"));
    }
    if (context.conf().getBoolean("spark.dynamicAllocation.enabled", false)
        && context.conf().getInt("spark.dynamicAllocation.minExecutors", 0) == 0) {
      reports.add(
          report(
              "limited",
              "when idle, Spark releases all executors, so the reserved cores are released too",
              "set spark.dynamicAllocation.minExecutors"));
    }
    if (preempts && Comet.isInstalled(context.conf())) {
      reports.add(
          report(
              "limited",
              "statements that run in Comet are not preempted, because a native task can ignore a"
                  + " kill",
              "reserve cores for short queries, or set spark.comet.enabled=false for long ones"));
    }
    if (preempts
        && FindPreemptibleStages.reaperEndsExecutors(context)
        && context.conf().getTimeAsMs("spark.task.reaper.killTimeout") < 60_000) {
      reports.add(
          report(
              "limited",
              "a preempted task stops only after its current batch of rows. With very large rows,"
                  + " the task reaper can kill the executor first",
              "if your rows are very large, set spark.task.reaper.killTimeout=60s"));
    }
    return reports.isEmpty() ? List.of(new GuaranteeReport(GUARANTEE, "holds", "", "")) : reports;
  }

  private static GuaranteeReport report(String state, String reason, String remedy) {
    return new GuaranteeReport(GUARANTEE, state, reason, remedy + DOCUMENT);
  }
}
