package org.libra.spark.compat.iceberg;

import java.lang.invoke.MethodHandles;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.util.Utils;
import org.codehaus.commons.compiler.CompileException;
import org.codehaus.janino.SimpleCompiler;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;
import org.slf4j.LoggerFactory;

/**
 * Gives Iceberg an {@code AuthManager} that asks the plug-in for the token of each request.
 *
 * <p>The plug-in is built without Iceberg, and its class loader may not see Iceberg. So Janino
 * compiles the class at run time, and it is defined in Iceberg's own loader.
 *
 * <p>Iceberg signs storage requests and refreshes storage keys on executors and on shared thread
 * pools. There only the properties of a table's {@code FileIO} can tell the user. So each loaded
 * table gets a <i>handle</i> in these properties: a secret that stands for the user and catalog.
 */
public final class IcebergAuth {
  /** The catalog option that selects the manager. */
  public static final String TYPE_OPTION = "rest.auth.type";

  /** The value of {@link #TYPE_OPTION}. */
  public static final String MANAGER_CLASS = "org.apache.iceberg.rest.auth.LibraAuthManager";

  private static final String PARENT_CLASS = "org.apache.iceberg.rest.auth.NoopAuthManager";
  private static final String SIGNER_CLASS =
      "org.apache.iceberg.aws.s3.signer.S3V4RestSignerClient";
  private static final String HANDLE_PROPERTY = "libra.user-secret";

  private static final String SOURCE =
      """
      package org.apache.iceberg.rest.auth;

      import java.util.Map;
      import java.util.function.*;
      import org.apache.iceberg.catalog.TableIdentifier;
      import org.apache.iceberg.exceptions.NotAuthorizedException;
      import org.apache.iceberg.rest.*;

      public class LibraAuthManager extends NoopAuthManager {
        public static BiConsumer open, putHandle;
        public static Function handleOfThread, handleIn, token;

        private final String name;
        private boolean isOfCatalog;
        private AuthManager ofServiceCatalogs;

        public LibraAuthManager(String name) {
          super(name);
          this.name = name;
        }

        public AuthSession initSession(RESTClient client, Map properties) {
          open.accept(name, properties);
          isOfCatalog = true;
          return new LibraAuthSession(name, null);
        }

        // The providers of storage keys call this too, with the properties of a FileIO.
        public AuthSession catalogSession(RESTClient client, Map properties) {
          return new LibraAuthSession(name, isOfCatalog ? null : handleIn.apply(properties));
        }

        public AuthSession tableSession(TableIdentifier table, Map config, AuthSession parent) {
          Object handle = handleOfThread.apply(name);
          putHandle.accept(config, handle);
          return new LibraAuthSession(name, handle);
        }

        // The S3 signer calls this, for all catalogs of the JVM.
        public AuthSession tableSession(RESTClient client, Map properties) {
          if (getClass().getName().equals(properties.get(AuthProperties.AUTH_TYPE))) {
            return catalogSession(client, properties);
          }
          return serviceManager(properties).tableSession(client, properties);
        }

        private synchronized AuthManager serviceManager(Map properties) {
          if (ofServiceCatalogs == null) {
            ofServiceCatalogs = AuthManagers.loadAuthManager(name, properties);
          }
          return ofServiceCatalogs;
        }
      }

      class LibraAuthSession implements AuthSession {
        private final String catalog;
        private final Object handle;

        // Without a handle, each request has the user of its thread.
        LibraAuthSession(String catalog, Object handle) {
          this.catalog = catalog;
          this.handle = handle;
        }

        public HTTPRequest authenticate(HTTPRequest request) {
          ImmutableHTTPHeaders.Builder headers = ImmutableHTTPHeaders.builder();
          for (Object entry : request.headers().entries()) {
            HTTPHeaders.HTTPHeader header = (HTTPHeaders.HTTPHeader) entry;
            // After "304 Not Modified", Iceberg would reuse an earlier handle and storage keys.
            if (!header.name().equalsIgnoreCase("If-None-Match")
                && !header.name().equalsIgnoreCase("Authorization")) {
              headers.addEntry(header);
            }
          }
          headers.addEntry(
              ImmutableHTTPHeader.builder().name("Authorization").value(bearer()).build());
          return ImmutableHTTPRequest.builder().from(request).headers(headers.build()).build();
        }

        private String bearer() {
          try {
            Object user = handle != null ? handle : LibraAuthManager.handleOfThread.apply(catalog);
            return "Bearer " + LibraAuthManager.token.apply(user);
          } catch (SecurityException noToken) {
            // This class of error proves that a commit has not happened.
            throw new NotAuthorizedException("%s", new Object[] {noToken.getMessage()});
          }
        }

        public void close() {}
      }
      """;

  private IcebergAuth() {}

  /**
   * Runs the action if this thread sees an Iceberg that lacks the manager. Other threads wait until
   * the action has ended.
   */
  public static void ifMissing(Runnable action) {
    Class<?> parent = find(PARENT_CLASS, Utils.getContextOrSparkClassLoader());
    if (parent != null) {
      // An executor has a copy of this class for each session, but only one Iceberg.
      synchronized (parent) {
        if (find(MANAGER_CLASS, parent.getClassLoader()) == null) {
          action.run();
        }
      }
    }
  }

  /**
   * Defines the manager, once. The functions fail with a {@link SecurityException}.
   *
   * @param open gets the name and the options of each catalog that is loaded
   * @param handleOfThread takes a catalog's name, and returns the handle of the thread's user
   * @param token takes a handle, and returns an access token
   */
  public static void install(
      BiConsumer<String, Map<String, String>> open,
      UnaryOperator<String> handleOfThread,
      UnaryOperator<String> token) {
    BiConsumer<Map<String, String>, String> putHandle = IcebergAuth::putHandle;
    Function<Map<String, String>, String> handleIn = it -> it.getOrDefault(HANDLE_PROPERTY, "");
    ifMissing(
        () -> {
          try {
            Class<?> manager = define();
            takeOverSigner(manager);
            manager.getField("open").set(null, open);
            manager.getField("putHandle").set(null, putHandle);
            manager.getField("handleOfThread").set(null, handleOfThread);
            manager.getField("handleIn").set(null, handleIn);
            manager.getField("token").set(null, token);
          } catch (CompileException | ReflectiveOperationException | RuntimeException error) {
            // Only log the error, so that just the catalogs that need the manager fail.
            LoggerFactory.getLogger(IcebergAuth.class)
                .error("`identity: user` does not support this version of Iceberg", error);
          }
        });
  }

  /** Returns whether a loaded catalog is a REST catalog of Iceberg with the manager. */
  public static boolean isUsedBy(CatalogPlugin catalog) {
    try {
      Object rest = TableFormats.icebergClientOf(catalog);
      Object manager = Reflection.read(Reflection.read(rest, "sessionCatalog"), "authManager");
      return manager.getClass().getName().equals(MANAGER_CLASS);
    } catch (IllegalStateException otherKind) {
      return false;
    }
  }

  /**
   * Adds the handle to the config from which Iceberg creates a table's FileIO. A view has no
   * FileIO, and its config is immutable.
   */
  private static void putHandle(Map<String, String> config, String handle) {
    if (config instanceof HashMap) {
      config.put(HANDLE_PROPERTY, handle);
      config.put(TYPE_OPTION, MANAGER_CLASS);
      // Iceberg 1.12 no longer reads the names that Nessie 0.99 sends. Nessie cannot renew a
      // vended key either, so long statements depend on its signer.
      for (String key : List.of("signer.uri", "signer.endpoint")) {
        config.computeIfAbsent(key, it -> config.get("s3." + it));
      }
    }
  }

  private static Class<?> define() throws CompileException, ReflectiveOperationException {
    Class<?> parent = find(PARENT_CLASS, Utils.getContextOrSparkClassLoader());
    SimpleCompiler compiler = new SimpleCompiler();
    compiler.setParentClassLoader(parent.getClassLoader());
    compiler.cook(SOURCE);
    for (byte[] code : compiler.getBytecodes().values()) {
      MethodHandles.privateLookupIn(parent, MethodHandles.lookup()).defineClass(code);
    }
    return find(MANAGER_CLASS, parent.getClassLoader());
  }

  /**
   * Iceberg's S3 signer assumes one identity for each JVM. It keeps the manager of the first
   * catalog that signs, and has one cache of signatures. This turns the cache off.
   */
  private static void takeOverSigner(Class<?> manager) throws ReflectiveOperationException {
    Class<?> signer = find(SIGNER_CLASS, manager.getClassLoader());
    if (signer == null) {
      return;
    }
    Object instance = manager.getConstructor(String.class).newInstance("s3-signer");
    FieldUtils.writeStaticField(signer, "authManager", instance, true);
    Object cache = FieldUtils.readStaticField(signer, "SIGNED_COMPONENT_CACHE", true);
    Object expiry = Reflection.callGetterChain(cache, "policy", "expireAfterWrite", "get");
    MethodUtils.invokeMethod(expiry, "setExpiresAfter", Duration.ZERO);
  }

  /** Returns null if the class is missing, or one that it needs, such as those of AWS's SDK. */
  private static Class<?> find(String name, ClassLoader loader) {
    try {
      return Class.forName(name, false, loader);
    } catch (ClassNotFoundException | NoClassDefFoundError missing) {
      return null;
    }
  }
}
