package org.libra.spark.launch;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.util.List;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.RegistryResponse;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Reports a batch program's table locks to the coordinators. This runs in the program's own
 * process, because the program can outlive the {@code BatchDriver} that started it.
 */
public final class BatchLockReporter {
  private static final Logger LOG = LoggerFactory.getLogger(BatchLockReporter.class);

  /**
   * The environment variable that says how to report locks. It has four fields, separated by
   * spaces: the registry's id, a URL path, a secret and the coordinators' addresses.
   */
  private static final String VARIABLE = "SPARK_LIBRA_LOCKS";

  private static final long RETRY_PAUSE_MS = 250;

  private static boolean isStarted;

  private BatchLockReporter() {}

  /**
   * Starts the thread that reports the locks. Does nothing if the thread is already running, or if
   * no coordinator has started this program.
   */
  public static synchronized void ensureStarted() {
    if (isStarted || System.getenv(VARIABLE) == null) {
      return;
    }
    String[] words = System.getenv(VARIABLE).split(" ");
    CoordinatorClient coordinators;
    try {
      coordinators = new CoordinatorClient(List.of(words[3].split(",")), words[2]);
    } catch (GeneralSecurityException | IOException error) {
      throw new IllegalStateException("cannot read the certificates of Libra", error);
    }
    LockRegistryClient registry = LockRegistries.OF_PROCESS.withId(words[0]);
    LockRegistries.OF_PROCESS.requireForAllStatements();
    Threads.startDaemon("libra-locks", () -> send(registry, coordinators, words[1]));
    isStarted = true;
  }

  private static void send(
      LockRegistryClient registry, CoordinatorClient coordinators, String path) {
    RegistryResponse answer = null;
    boolean isCutOff = false;
    while (true) {
      try {
        ProcessReport report = registry.awaitNextReport(answer);
        if (registry.isIdle()) {
          continue;
        }
        answer = coordinators.post(path, report, RegistryResponse.class);
        if (answer == null) {
          if (!isCutOff) {
            LOG.warn("no coordinator is reachable: commits wait until one responds");
          }
          Thread.sleep(RETRY_PAUSE_MS);
        } else {
          UserCatalogs.setCoordinators(coordinators.addresses());
        }
        isCutOff = answer == null;
      } catch (InterruptedException error) {
        LOG.debug("ignoring an interrupt: writes need this thread to commit", error);
      }
    }
  }
}
