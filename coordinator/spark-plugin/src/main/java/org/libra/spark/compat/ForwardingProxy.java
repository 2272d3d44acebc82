package org.libra.spark.compat;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.LinkedHashSet;
import java.util.Set;

/**
 * Creates proxies that forward all calls to another object, except those that a handler answers
 * itself.
 */
public final class ForwardingProxy {
  public interface Handler {
    /**
     * Handles a method call on the proxy. Run {@code original} to forward the call to the wrapped
     * object.
     */
    Object handle(Method method, Object[] arguments, OriginalCall original) throws Throwable;
  }

  public interface OriginalCall {
    Object run() throws Throwable;
  }

  private record Forwarder(Object target, Handler handler) implements InvocationHandler {
    @Override
    public Object invoke(Object proxy, Method method, Object[] arguments) throws Throwable {
      return handler.handle(method, arguments, () -> Reflection.invoke(method, target, arguments));
    }
  }

  private ForwardingProxy() {}

  /**
   * Returns a proxy that implements all public interfaces of {@code target}, and sends each call to
   * the handler.
   */
  @SuppressWarnings("unchecked")
  public static <T> T create(T target, Handler handler) {
    Set<Class<?>> interfaces = new LinkedHashSet<>();
    for (Class<?> type = target.getClass(); type != null; type = type.getSuperclass()) {
      for (Class<?> candidate : type.getInterfaces()) {
        if (Modifier.isPublic(candidate.getModifiers())) {
          interfaces.add(candidate);
        }
      }
    }
    return (T)
        Proxy.newProxyInstance(
            // Use the target's class loader: the plug-in's loader may not see the target's
            // interfaces.
            target.getClass().getClassLoader(),
            interfaces.toArray(Class<?>[]::new),
            new Forwarder(target, handler));
  }

  /** Returns the target of a proxy from {@link #create}. Returns any other object unchanged. */
  public static Object unwrap(Object object) {
    return isProxy(object) && Proxy.getInvocationHandler(object) instanceof Forwarder it
        ? it.target()
        : object;
  }

  /** Returns the handler of a proxy from {@link #create}; null for any other object. */
  public static Handler handlerOf(Object object) {
    return isProxy(object) && Proxy.getInvocationHandler(object) instanceof Forwarder forwarder
        ? forwarder.handler()
        : null;
  }

  /** Returns whether the object is a JDK dynamic proxy, such as one created by {@link #create}. */
  public static boolean isProxy(Object object) {
    return Proxy.isProxyClass(object.getClass());
  }
}
