package org.libra.spark.compat.delta;

import static org.libra.spark.compat.Reflection.callGetterChain;

import com.google.common.collect.MapMaker;
import java.lang.invoke.MethodHandles;
import java.lang.reflect.Method;
import java.util.Collections;
import java.util.Set;
import javassist.util.proxy.MethodHandler;
import javassist.util.proxy.ProxyFactory;
import javassist.util.proxy.ProxyObject;
import org.apache.spark.util.Utils;
import org.libra.spark.compat.Reflection;
import scala.Option;

/**
 * The transactions of Delta Lake that one thread has begun. A log store does not learn whose commit
 * it writes, so this class takes the place of the observer that Delta keeps for each thread.
 */
public final class DeltaTransactions implements MethodHandler {
  private static final String OBSERVER =
      DeltaLogStore.DELTA_PACKAGE + "TransactionExecutionObserver";

  private final Set<Object> begun = Collections.newSetFromMap(new MapMaker().weakKeys().makeMap());
  private final Object original;

  private DeltaTransactions(Object original) {
    this.original = original;
  }

  /** Returns the transactions of this thread, and records its later ones. Needs Delta Lake. */
  public static DeltaTransactions ofThread() {
    try {
      ClassLoader loader = Utils.getContextOrSparkClassLoader();
      Object observers = Class.forName(OBSERVER + "$", true, loader).getField("MODULE$").get(null);
      Object observer = callGetterChain(observers, "getObserver");
      if (observer instanceof ProxyObject it
          && it.getHandler() instanceof DeltaTransactions known) {
        return known;
      }
      DeltaTransactions created = new DeltaTransactions(observer);
      Reflection.call(
          observers, "setObserver", proxy(Class.forName(OBSERVER, true, loader), created));
      return created;
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException(
          "Libra's plug-in does not support this version of " + OBSERVER, error);
    }
  }

  /** A proxy of the JDK would wrap the checked exceptions that Scala does not declare. */
  private static Object proxy(Class<?> type, MethodHandler handler)
      throws ReflectiveOperationException {
    ProxyFactory factory = new ProxyFactory();
    factory.setInterfaces(new Class<?>[] {type});
    factory.setFilter(method -> method.getDeclaringClass().isInterface());
    Class<?> generated =
        factory.createClass(MethodHandles.privateLookupIn(type, MethodHandles.lookup()));
    ProxyObject proxy = (ProxyObject) generated.getDeclaredConstructor().newInstance();
    proxy.setHandler(handler);
    return proxy;
  }

  @Override
  public Object invoke(Object proxy, Method method, Method inherited, Object[] arguments) {
    if (method.getName().equals("advanceToNextThreadObserver")) {
      // Delta's observer would remove this one from the thread.
      return null;
    }
    Object result = Reflection.invoke(method, original, arguments);
    if (method.getName().equals("startingTransaction")) {
      begun.add(result);
    }
    return result;
  }

  public boolean hasBegunAny() {
    return !begun.isEmpty();
  }

  /**
   * Returns whether a commit would go into another table than the one that its transaction has
   * read, or into none. Lists the table's log.
   *
   * @param id the id of the transaction
   * @param version the version that the commit wants to create
   */
  public boolean hasLostItsTable(String id, long version) {
    for (Object transaction : begun) {
      if (id.equals(callGetterChain(transaction, "txnId"))) {
        Object present =
            Reflection.call(
                callGetterChain(transaction, "deltaLog"),
                "update",
                false,
                Option.empty(),
                callGetterChain(transaction, "catalogTable"));
        String read = callGetterChain(transaction, "snapshot", "metadata", "id");
        // If that version exists, the commit fails anyway, and Delta looks for the conflict itself.
        return Reflection.<Long>callGetterChain(present, "version") < version
            && !read.equals(callGetterChain(present, "metadata", "id"));
      }
    }
    return false;
  }
}
