package org.libra.spark.compat;

import java.net.InetAddress;
import java.util.Map;

/**
 * Changes private state of the JDK by reflection. Each method needs an {@code --add-opens} option.
 */
public final class JdkInternals {
  private JdkInternals() {}

  /**
   * Adds a variable to what {@link System#getenv} returns. Needs {@code --add-opens} for {@code
   * java.base/java.util}.
   */
  public static void setEnvironmentVariable(String name, String value)
      throws ReflectiveOperationException {
    environment().put(name, value);
  }

  /** Removes a variable from what {@link System#getenv} returns, and what new processes inherit. */
  public static void removeEnvironmentVariable(String name) throws ReflectiveOperationException {
    environment().remove(name);
  }

  @SuppressWarnings("unchecked")
  private static Map<String, String> environment() throws ReflectiveOperationException {
    Map<String, String> environment = System.getenv();
    return (Map<String, String>) Reflection.field(environment.getClass(), "m").get(environment);
  }

  /**
   * Replaces the wildcard address, so that sockets bind to the given address instead of 0.0.0.0.
   * Needs {@code --add-opens} for {@code java.base/java.net}.
   */
  public static void setWildcardAddress(InetAddress address) throws ReflectiveOperationException {
    Object addresses = Reflection.field(InetAddress.class, "impl").get(null);
    Reflection.field(addresses.getClass(), "anyLocalAddress").set(addresses, address);
  }
}
