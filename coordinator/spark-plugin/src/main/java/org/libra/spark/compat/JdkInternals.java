package org.libra.spark.compat;

import java.lang.reflect.Field;
import java.net.InetAddress;
import java.util.Map;

/** Changes private state of the JDK. The JVM must open the package that each method names. */
public final class JdkInternals {
  private JdkInternals() {}

  /** Adds a variable to what {@link System#getenv} returns. Needs {@code java.base/java.util}. */
  @SuppressWarnings("unchecked")
  public static void setEnvironmentVariable(String name, String value)
      throws ReflectiveOperationException {
    Map<String, String> environment = System.getenv();
    ((Map<String, String>) field(environment.getClass(), "m").get(environment)).put(name, value);
  }

  /**
   * Lets sockets that ask for all addresses listen on this one. Needs {@code java.base/java.net}.
   */
  public static void setWildcardAddress(InetAddress address) throws ReflectiveOperationException {
    Object addresses = field(InetAddress.class, "impl").get(null);
    field(addresses.getClass(), "anyLocalAddress").set(addresses, address);
  }

  private static Field field(Class<?> type, String name) throws NoSuchFieldException {
    Field field = type.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
