package org.libra.spark.compat;

import com.google.common.base.Suppliers;
import java.lang.invoke.MethodHandles;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import javassist.util.proxy.ProxyFactory;
import javassist.util.proxy.ProxyObject;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.analysis.NoSuchDatabaseException;
import org.apache.spark.sql.catalyst.catalog.CatalogDatabase;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.hive.HiveExternalCatalog;
import org.apache.spark.sql.hive.client.HiveClient;
import org.apache.spark.sql.hive.client.IsolatedClientLoader;
import org.libra.spark.compat.ForwardingProxy.Handler;
import org.libra.spark.compat.hive.EmbeddedStore;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/**
 * Intercepts the two clients between Spark's catalog and a Hive metastore. One <i>call</i> of
 * Spark's {@code HiveClient} becomes several <i>requests</i> of Hive's Thrift client.
 *
 * <p>Load this class only if the catalog is Hive's: Spark can be built without Hive.
 */
public final class HiveClients {
  private static final String HIVE = "org.apache.hadoop.hive.ql.metadata.Hive";

  private static final String THRIFT_BASED_CLIENT =
      "org.apache.hadoop.hive.ql.metadata.SessionHiveMetaStoreClient";

  /** The methods of Spark's client that change nothing. */
  private static final Pattern READING_CALLS =
      Pattern.compile(
          "(get|list|validate).*|.*Exists|set(CurrentDatabase|Out|Info|Error)"
              + "|addJar|newSession|userName|version|withHiveState");

  /** Javassist defines a proxy class in the package of its superclass. */
  static class ProxyBase {
    HiveClient original;
    HiveClient next;
    Handler callHandler;
  }

  private final HiveExternalCatalog catalog;
  private final HiveClient client;

  /** Has the current connection. Spark holds its monitor during each call. */
  private final IsolatedClientLoader loader;

  public HiveClients(ExternalCatalog hiveCatalog) throws ReflectiveOperationException {
    catalog = (HiveExternalCatalog) hiveCatalog;
    HiveClient present = catalog.client();
    client = present instanceof ProxyBase proxy ? proxy.original : present;
    loader = (IsolatedClientLoader) field(client, "clientLoader").get(client);
  }

  /** Returns whether a method of Spark's client changes nothing. An unknown one may. */
  public static boolean onlyReads(String call) {
    return READING_CALLS.matcher(call).matches();
  }

  /**
   * Sends each later call to the handler, unless a handler of the same class gets them. A proxy of
   * the JDK cannot do that: it would wrap the checked exceptions that Scala does not declare, and
   * users would get other errors.
   */
  public void interceptCalls(Handler handler) throws ReflectiveOperationException {
    // Without a lock, a new session does not wait for a slow call of another one.
    if (hasHandler(handler.getClass())) {
      return;
    }
    ProxyFactory factory = new ProxyFactory();
    factory.setSuperclass(ProxyBase.class);
    factory.setInterfaces(new Class<?>[] {HiveClient.class});
    factory.setFilter(method -> Modifier.isAbstract(method.getModifiers()));
    Class<?> type = factory.createClass(MethodHandles.lookup());
    ProxyBase proxy = (ProxyBase) type.getDeclaredConstructor().newInstance();
    ((ProxyObject) proxy)
        .setHandler(
            (self, method, inherited, arguments) ->
                handler.handle(
                    method, arguments, () -> Reflection.invoke(method, proxy.next, arguments)));
    proxy.original = client;
    proxy.callHandler = handler;
    synchronized (catalog) {
      if (!hasHandler(handler.getClass())) {
        proxy.next = catalog.client();
        field(catalog, "client").set(catalog, proxy);
      }
    }
  }

  private boolean hasHandler(Class<?> type) {
    for (Object it = catalog.client(); it instanceof ProxyBase proxy; it = proxy.next) {
      if (proxy.callHandler.getClass() == type) {
        return true;
      }
    }
    return false;
  }

  /** Returns null if the metastore is remote. Hold {@link #connectionLock} to use the result. */
  public EmbeddedStore newEmbeddedStore() {
    boolean isRemote = !client.getConf("hive.metastore.uris", "").isBlank();
    return isRemote ? null : new EmbeddedStore(loader.classLoader());
  }

  /** Asks for a schema. No handler sees this call. */
  public Optional<CatalogDatabase> findSchema(String name) {
    try {
      return Optional.of(client.getDatabase(name));
    } catch (Exception error) {
      if (error instanceof NoSuchDatabaseException) {
        return Optional.empty();
      }
      throw error;
    }
  }

  /**
   * Asks for a table. No handler sees this call. The record is converted only on demand, because a
   * table also exists if Spark cannot read its types or find its SerDe.
   */
  public Optional<Supplier<CatalogTable>> findTable(String schema, String name) {
    return OptionConverters.toJava(client.getRawHiveTableOption(schema, name))
        .map(raw -> Suppliers.memoize(() -> client.withHiveState(raw::toCatalogTable)));
  }

  /** Asks for several tables at once. No handler sees this call. */
  public List<CatalogTable> findTables(String schema, List<String> names) {
    Seq<String> wanted = CollectionConverters.asScala(names).toSeq();
    return CollectionConverters.asJava(client.getTablesByName(schema, wanted));
  }

  /**
   * Searches a schema for the tables and views that have this owner, in their field or in the
   * property that Iceberg uses. The result can have further names.
   *
   * @return empty if the metastore cannot search, as with AWS Glue
   */
  public static Optional<Set<String>> tablesThatMayBelongTo(
      String user, String schema, ExternalCatalog hiveCatalog) {
    // A filter has no escapes, and ".*" matches any text. Derby and Oracle cannot compare a
    // property with "=".
    String like = " LIKE \"" + user.replaceAll("[^A-Za-z0-9]+", ".*") + "\"";
    String equals = user.matches("[\\w.@-]+") ? " = \"" + user + "\"" : like;
    HiveClient client = ((HiveExternalCatalog) hiveCatalog).client();
    return client.withHiveState(
        () -> {
          try {
            // Spark has just given this thread its connection and Hive's class loader.
            Class<?> hive =
                Class.forName(HIVE, true, Thread.currentThread().getContextClassLoader());
            Object metastore =
                Reflection.callGetterChain(
                    ((ThreadLocal<?>) Reflection.field(hive, "hiveDB").get(null)).get(), "getMSC");
            Method search =
                metastore
                    .getClass()
                    .getMethod("listTableNamesByFilter", String.class, String.class, short.class);
            Set<String> names = new HashSet<>();
            for (String filter :
                List.of(
                    "hive_filter_field_params__owner" + like,
                    "hive_filter_field_owner__" + equals)) {
              ((List<?>) search.invoke(metastore, schema, filter, (short) -1))
                  .forEach(it -> names.add((String) it));
            }
            return Optional.of(names);
          } catch (Exception unsupported) {
            return Optional.empty();
          }
        });
  }

  /**
   * Returns the locations of the partitions with names such as {@code a=1/b=2}, by their values.
   * Spark's API would need one call for each, or a filter, which not all types support.
   */
  public Map<List<String>, Path> partitionLocations(CatalogTable table, List<String> names) {
    return client.withHiveState(
        () -> {
          Object raw =
              client.getRawHiveTable(table.database(), table.identifier().table()).rawTable();
          Map<List<String>, Path> locations = new HashMap<>();
          for (Object partition :
              (List<?>) Reflection.call(loader.cachedHive(), "getPartitionsByNames", raw, names)) {
            String location = Reflection.callGetterChain(partition, "getLocation");
            locations.put(Reflection.callGetterChain(partition, "getValues"), new Path(location));
          }
          return locations;
        });
  }

  /** Removes a table from the metastore. Spark's own call would delete a managed table's files. */
  public void dropKeepingFiles(CatalogTable table) {
    boolean deletesData = false;
    boolean ignoresMissingTable = false;
    client.withHiveState(
        () ->
            Reflection.call(
                loader.cachedHive(),
                "dropTable",
                table.database(),
                table.identifier().table(),
                deletesData,
                ignoresMissingTable));
  }

  /** Returns the object whose monitor keeps other threads from using the connection. */
  public Object connectionLock() {
    return loader;
  }

  /**
   * Sends each later request of the current connection to the handler, also after a reconnect. A
   * connection keeps its first handler. The caller must hold {@link #connectionLock}.
   *
   * @return tells after a call whether the handler has seen all its requests. It has not if Hive
   *     has replaced its client, or if the client is a vendor's, such as that of AWS Glue
   */
  public BooleanSupplier interceptRequests(Handler handler) {
    Object hive = loader.cachedHive();
    Object retrying = metastoreClientOf(hive);
    if (retrying == null || !ForwardingProxy.isProxy(retrying)) {
      return () -> false;
    }
    try {
      Object retries = Proxy.getInvocationHandler(retrying);
      if (retries.getClass().getSimpleName().equals("SynchronizedHandler")) {
        // For a remote metastore, Hive adds a synchronizing proxy. Unwrap it.
        retries = Proxy.getInvocationHandler(field(retries, "client").get(retries));
      }
      Field base = field(retries, "base");
      Object inner = base.get(retries);
      if (inner.getClass().getName().equals(THRIFT_BASED_CLIENT)) {
        base.set(retries, withInterceptedThriftClient(inner, handler));
      } else if (!ForwardingProxy.isProxy(inner)) {
        return () -> false;
      }
      return () -> metastoreClientOf(hive) == retrying;
    } catch (ReflectiveOperationException | IllegalArgumentException otherHive) {
      return () -> false;
    }
  }

  /** Hive creates a new Thrift client at each reconnect, so each method looks for one first. */
  private static Object withInterceptedThriftClient(Object metastoreClient, Handler handler)
      throws NoSuchFieldException {
    Field thrift = field(metastoreClient, "client");
    Object[] intercepted = {null};
    return ForwardingProxy.create(
        metastoreClient,
        (method, arguments, original) -> {
          Object current = thrift.get(metastoreClient);
          if (current != null && current != intercepted[0]) {
            intercepted[0] = ForwardingProxy.create(current, handler);
            thrift.set(metastoreClient, intercepted[0]);
          }
          return original.run();
        });
  }

  private static Object metastoreClientOf(Object hive) {
    try {
      return hive == null ? null : field(hive, "metaStoreClient").get(hive);
    } catch (ReflectiveOperationException otherHive) {
      return null;
    }
  }

  private static Field field(Object owner, String name) throws NoSuchFieldException {
    return Reflection.field(owner.getClass(), name);
  }

  /** Returns the directory into which the job of an {@code InsertIntoHiveTable} commits. */
  public static Path stagingDirectoryOf(LogicalPlan insert) {
    return Reflection.callGetterChain(insert, "hiveTmpPath", "externalTempPath");
  }
}
