package org.libra.spark.calls;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.common.Errors;
import org.libra.spark.storage.TableSettings;

/**
 * Checks whether this server can use its remote Hive metastore.
 *
 * <p>A frequent connection attempt finds a dead metastore. A rarer request finds one that hangs or
 * has lost its database. The request shares Spark's only Hive client with all statements, so it is
 * not sent while the port is closed.
 */
final class MetastoreProbe {
  private static final int CONNECT_TIMEOUT_MS = 2_000;
  private static final long REQUEST_EVERY_NANOS = TimeUnit.SECONDS.toNanos(15);

  /** How long a coordinator waits for a running check, before it gets the previous result. */
  private static final long WAIT_MS = 200;

  private static final BackgroundCheck CHECK = new BackgroundCheck(Duration.ofSeconds(2));

  private static volatile long requestDueAt = System.nanoTime();

  private MetastoreProbe() {}

  /**
   * Returns why the metastore cannot be used: an empty text if it can, and null if this server has
   * no remote metastore. The result can be some seconds old.
   */
  static String problem(SparkContext context) throws InterruptedException {
    if (!TableSettings.usesRemoteMetastore()) {
      return null;
    }
    String[] uris = context.hadoopConfiguration().getTrimmedStrings("hive.metastore.uris");
    return CHECK.problem(String.join(",", uris), () -> run(uris), WAIT_MS);
  }

  private static String run(String[] uris) {
    String problem = "";
    for (String uri : uris) {
      problem = connect(uri);
      if (problem.isEmpty()) {
        break;
      }
    }
    if (problem.isEmpty() && System.nanoTime() - requestDueAt >= 0) {
      SparkSession session = SparkSession.getDefaultSession().get();
      session.withActive(() -> session.sharedState().externalCatalog().getDatabase("default"));
      // After a failure, the next check repeats the request.
      requestDueAt = System.nanoTime() + REQUEST_EVERY_NANOS;
    }
    return problem;
  }

  private static String connect(String text) {
    URI uri = URI.create(text);
    // With service discovery, the address is that of ZooKeeper. Then only the request decides.
    if (!"thrift".equals(uri.getScheme()) || uri.getHost() == null || uri.getPort() < 0) {
      return "";
    }
    try (Socket socket = new Socket()) {
      socket.connect(new InetSocketAddress(uri.getHost(), uri.getPort()), CONNECT_TIMEOUT_MS);
      return "";
    } catch (IOException error) {
      return text + " takes no connection (" + Errors.firstLine(error) + ")";
    }
  }
}
