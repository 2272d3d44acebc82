package org.libra.spark;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import org.libra.spark.compat.JdkInternals;
import org.libra.spark.compat.SparkClasses;

/**
 * Runs Hive's metastore so that only programs of this machine reach it. {@code libra dev} starts
 * it, with the arguments of the metastore itself.
 *
 * <p>The metastore in Spark's jars has no login, and no setting for its address: it always listens
 * on the address that means "all". So this program first makes 127.0.0.1 that address, for its own
 * process. It needs {@code --add-opens=java.base/java.net=ALL-UNNAMED}.
 */
public final class LoopbackMetastore {

  private LoopbackMetastore() {}

  /** Runs the metastore. Fails if this version of Java would let it listen on other addresses. */
  public static void main(String[] arguments) throws Exception {
    JdkInternals.setWildcardAddress(InetAddress.getByName("127.0.0.1"));
    if (!new InetSocketAddress(0).getAddress().isLoopbackAddress()) {
      throw new IllegalStateException(
          "with this version of Java the metastore would listen on all addresses");
    }
    SparkClasses.runMetastore(arguments);
  }
}
