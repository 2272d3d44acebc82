package org.libra.spark.calls;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.libra.spark.authorization.policies.rules.PolicyChecks;
import org.libra.spark.common.Errors;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.policies.Bindings;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.protocol.GuaranteeReport;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;

/** Reports the policies that no longer work. */
final class PolicyReports {
  private static final String GUARANTEE = "Policies keep their meaning";
  private static final int MAX_REPORTS = 20;

  /** Must be below the coordinator's request timeout of 3 s. */
  private static final long WAIT_MS = 1_500;

  /** How long a late result waits for the next call. */
  private static final long MAX_AGE_NANOS = TimeUnit.MINUTES.toNanos(2);

  /** The check whose result nobody has got yet. It loads each protected table, which takes time. */
  private static FutureTask<List<GuaranteeReport>> pending;

  private static long askedAt;

  private PolicyReports() {}

  /**
   * Returns the reports. If the check is slow, reports that instead, and a later call gets the
   * result.
   */
  static synchronized List<GuaranteeReport> get() {
    if (Grants.current().allPolicies.isEmpty()) {
      pending = null;
      return List.of();
    }
    if (pending == null || (pending.isDone() && System.nanoTime() - askedAt > MAX_AGE_NANOS)) {
      pending = new FutureTask<>(PolicyReports::checkAll);
      RequestContext context = new RequestContext(Caller.ANONYMOUS, null, Map.of());
      Runnable check = pending;
      Thread thread = new Thread(() -> context.serve(check), "libra-policy-check");
      thread.setDaemon(true);
      thread.start();
    }
    askedAt = System.nanoTime();
    try {
      List<GuaranteeReport> reports = pending.get(WAIT_MS, TimeUnit.MILLISECONDS);
      pending = null;
      return reports;
    } catch (ExecutionException error) {
      pending = null;
      return unknown("the check has failed: " + Errors.firstLine(error));
    } catch (InterruptedException stopped) {
      Thread.currentThread().interrupt();
      return unknown("the check was interrupted");
    } catch (TimeoutException late) {
      return unknown("the server is still checking the policies");
    }
  }

  private static List<GuaranteeReport> unknown(String reason) {
    return List.of(
        new GuaranteeReport(
            GUARANTEE, "limited", reason, "try again in a few seconds, or run SHOW POLICIES"));
  }

  private static List<GuaranteeReport> checkAll() {
    List<GuaranteeReport> broken =
        Grants.current().allPolicies.stream()
            .flatMap(it -> check(it).stream())
            .distinct()
            .limit(MAX_REPORTS)
            .toList();
    return broken.isEmpty() ? List.of(new GuaranteeReport(GUARANTEE, "holds", "", "")) : broken;
  }

  private static Optional<GuaranteeReport> check(Policy policy) {
    if (policy.isInUserCatalog() || readsUserCatalog(policy)) {
      return Optional.of(
          new GuaranteeReport(
              GUARANTEE,
              "limited",
              "policies that use a catalog with identity: user are checked only when a user needs"
                  + " them",
              "run SHOW POLICIES as a user who may read their tables"));
    }
    return PolicyChecks.problemOf(policy, true)
        .map(
            it ->
                new GuaranteeReport(
                    GUARANTEE,
                    "off",
                    "the policy " + policy.label() + " refuses the users whom it restricts: " + it,
                    "undo the change, or run CREATE OR REPLACE POLICY. SHOW POLICIES lists all"
                        + " problems (deploy/docs/policies.md)"));
  }

  private static boolean readsUserCatalog(Policy policy) {
    try {
      return Bindings.of(policy).stream()
          .flatMap(it -> it.tables().stream())
          .anyMatch(Bindings.Table::isInUserCatalog);
    } catch (IllegalArgumentException reportedByCheck) {
      return false;
    }
  }
}
