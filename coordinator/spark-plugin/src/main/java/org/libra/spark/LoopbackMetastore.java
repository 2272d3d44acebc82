package org.libra.spark;

import java.lang.reflect.Field;
import java.net.InetAddress;
import java.net.InetSocketAddress;

/**
 * Runs Hive's metastore so that only programs of this machine reach it. {@code libra dev} starts
 * it, with the arguments of the metastore itself.
 *
 * <p>The metastore in Spark's jars has no login, and no setting for its address: it always listens
 * on the address that means "all". So this program first makes 127.0.0.1 that address, for its own
 * process. It needs {@code --add-opens=java.base/java.net=ALL-UNNAMED}.
 */
public final class LoopbackMetastore {
  /** By name, because the plug-in must also compile with a Spark that has no Hive. */
  private static final String METASTORE = "org.apache.hadoop.hive.metastore.HiveMetaStore";

  private LoopbackMetastore() {}

  /** Runs the metastore. Fails if this version of Java would let it listen on other addresses. */
  public static void main(String[] arguments) throws Exception {
    Object addresses = field(InetAddress.class, "impl").get(null);
    field(addresses.getClass(), "anyLocalAddress")
        .set(addresses, InetAddress.getByName("127.0.0.1"));
    if (!new InetSocketAddress(0).getAddress().isLoopbackAddress()) {
      throw new IllegalStateException(
          "with this version of Java the metastore would listen on all addresses");
    }
    Class.forName(METASTORE).getMethod("main", String[].class).invoke(null, (Object) arguments);
  }

  private static Field field(Class<?> type, String name) throws NoSuchFieldException {
    Field field = type.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
