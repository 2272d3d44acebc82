package org.libra.spark;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import org.libra.spark.compat.JdkInternals;
import org.libra.spark.compat.SparkClasses;

/**
 * Runs a Hive metastore that listens only on 127.0.0.1. {@code libra dev} starts it with the
 * metastore's usual arguments.
 *
 * <p>The metastore in Spark's jars has no authentication, and always binds to 0.0.0.0. So this
 * class first redirects that wildcard address to 127.0.0.1. It needs {@code
 * --add-opens=java.base/java.net=ALL-UNNAMED}.
 */
public final class LoopbackMetastore {

  private LoopbackMetastore() {}

  /** Runs the metastore. Fails if this version of Java would let it listen on other addresses. */
  public static void main(String[] arguments) throws Exception {
    JdkInternals.setWildcardAddress(InetAddress.getByName("127.0.0.1"));
    if (!new InetSocketAddress(0).getAddress().isLoopbackAddress()) {
      throw new IllegalStateException(
          "the metastore was not started: this version of Java cannot restrict it to 127.0.0.1");
    }
    SparkClasses.runMetastore(arguments);
  }
}
