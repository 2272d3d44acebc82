package org.libra.spark.compat.delta;

import java.util.concurrent.Callable;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.util.Utils;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.Reflection;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.Tuple2;

/** The Guava cache in which Delta Lake keeps the loaded logs for all sessions of a JVM. */
public final class DeltaLogCache {
  private static final Logger LOG = LoggerFactory.getLogger(DeltaLogCache.class);

  private static final String OWNER = "org.apache.spark.sql.delta.DeltaLog$";

  /** Guava's {@code Cache.get} for one table. */
  public interface Lookup {
    /** Returns the cached log, or waits for another thread's load, or else calls the loader. */
    Object get(Callable<?> loader) throws Throwable;
  }

  /** Runs in place of each look-up. */
  public interface Interceptor {
    Object get(Callable<?> loader, Lookup original) throws Throwable;
  }

  private DeltaLogCache() {}

  /**
   * Installs an interceptor, unless there is one or this Spark has no Delta Lake.
   *
   * @param server has the size and the retention of the cache, if Delta has not yet created it
   */
  public static void intercept(SparkConf server, Interceptor interceptor) {
    SQLConf settings = new SQLConf();
    for (Tuple2<String, String> setting : server.getAll()) {
      settings.settings().put(setting._1(), setting._2());
    }
    try {
      Class<?> type = Class.forName(OWNER, true, Utils.getContextOrSparkClassLoader());
      Object owner = type.getField("MODULE$").get(null);
      synchronized (owner) {
        Object cache = Reflection.call(owner, "getOrCreateCache", settings);
        if (!ForwardingProxy.isProxy(cache)) {
          Reflection.write(owner, "deltaLogCache", Option.apply(wrap(cache, interceptor)));
        }
      }
    } catch (ClassNotFoundException noDelta) {
      LOG.debug("this Spark has no Delta Lake");
    } catch (ReflectiveOperationException | RuntimeException | LinkageError error) {
      LOG.warn("Libra's plug-in cannot intercept the loads of Delta tables", error);
    }
  }

  private static Object wrap(Object cache, Interceptor interceptor) {
    return ForwardingProxy.create(
        cache,
        (method, arguments, original) ->
            method.getName().equals("get")
                ? interceptor.get(
                    (Callable<?>) arguments[1],
                    loader -> Reflection.invoke(method, cache, arguments[0], loader))
                : original.run());
  }
}
