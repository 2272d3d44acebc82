package org.libra.spark.registry;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.UUID;

/** The id of a Spark process: a random part, the id in the operating system, and the host name. */
public final class ProcessId {
  private static final long PID = ProcessHandle.current().pid();
  private static final String HOST = hostName();
  static final String OWN = UUID.randomUUID() + " " + PID + " " + HOST;

  private ProcessId() {}

  /**
   * Returns whether an earlier process at this server's address has certainly ended. That it has
   * given up the port is no proof: a stopping JVM closes its port first, and can still commit.
   */
  public static boolean hasEnded(String process) {
    String[] parts = process.split(" ", 3);
    if (process.equals(OWN) || parts.length < 3 || !parts[2].equals(HOST)) {
      return false;
    }
    long pid = Long.parseLong(parts[1]);
    // A restarted container can get the same id. A zombie has no command line.
    return ProcessHandle.allProcesses()
        .filter(it -> it.pid() == pid && pid != PID)
        .noneMatch(it -> it.info().commandLine().orElse("").contains("java"));
  }

  private static String hostName() {
    try {
      Path ofKernel = Path.of("/proc/sys/kernel/hostname");
      return Files.exists(ofKernel)
          ? Files.readAllLines(ofKernel).get(0)
          : InetAddress.getLocalHost().getHostName();
    } catch (IOException unknown) {
      return UUID.randomUUID().toString();
    }
  }
}
