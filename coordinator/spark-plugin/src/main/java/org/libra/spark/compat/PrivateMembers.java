package org.libra.spark.compat;

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.JobArtifactState;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.connect.proto.CommonInlineUserDefinedFunction;
import org.apache.spark.connect.proto.CommonInlineUserDefinedTableFunction;
import org.apache.spark.internal.config.ConfigReader;
import org.apache.spark.scheduler.AsyncEventQueue;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.artifact.ArtifactManager;
import org.apache.spark.sql.catalyst.QualifiedTableName;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.catalyst.catalog.FunctionExpressionBuilder;
import org.apache.spark.sql.catalyst.catalog.FunctionResourceLoader;
import org.apache.spark.sql.catalyst.catalog.GlobalTempViewManager;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.catalog.VariableDefinition;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.connect.planner.SparkConnectPlanner;
import org.apache.spark.sql.connector.catalog.CatalogManager;
import org.apache.spark.sql.execution.CacheManager;
import org.apache.spark.sql.execution.CachedData;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.datasources.FileStatusCache;
import org.apache.spark.sql.execution.datasources.FileStatusCache$;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.PartitioningAwareFileIndex;
import org.apache.spark.sql.execution.datasources.SharedInMemoryCache;
import org.apache.spark.sql.execution.python.UserDefinedPythonTableFunction;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.apache.spark.sql.internal.SharedState;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;
import org.sparkproject.guava.cache.Cache;
import org.sparkproject.guava.cache.CacheBuilder;
import org.sparkproject.guava.cache.ForwardingCache.SimpleForwardingCache;
import scala.Function0;
import scala.Function1;
import scala.Function2;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.collection.mutable.Buffer;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Accesses private fields and methods of Spark by reflection. A unit test checks that each one
 * exists.
 */
public final class PrivateMembers {
  private PrivateMembers() {}

  /** Returns the catalog that USE has chosen, without loading it. */
  public static Option<String> chosenCatalog(CatalogManager catalogs) {
    return Reflection.read(catalogs, "_currentCatalogName");
  }

  /** Returns the namespace that USE has chosen, without loading its catalog. */
  public static Option<String[]> chosenNamespace(CatalogManager catalogs) {
    return Reflection.read(catalogs, "_currentNamespace");
  }

  /** Returns what resolves references in the values of these settings. A copy has its own. */
  public static ConfigReader reader(SparkConf conf) throws ReflectiveOperationException {
    return (ConfigReader) Reflection.method(SparkConf.class, "reader").invoke(conf);
  }

  /** Removes the metadata that Spark does not store with a table. Spark 4.3 has added a flag. */
  public static StructType withoutInternalMetadata(StructType schema) {
    Object functions = org.apache.spark.sql.catalyst.util.package$.MODULE$;
    boolean hasFlag = !SparkVersion.runtimeVersion().matches("4[.][12][.].*");
    Object[] arguments = hasFlag ? new Object[] {schema, false} : new Object[] {schema};
    return (StructType) Reflection.call(functions, "removeInternalMetadata", arguments);
  }

  /** Returns the directory that a streaming query writes files to, as the user has given it. */
  public static String directoryOf(FileStreamSink sink) {
    return Reflection.read(sink, "path");
  }

  /** Returns the mutable list of columnar rules. Spark's API can only append to it. */
  public static Buffer<Function1<SparkSession, ColumnarRule>> columnarRules(
      SparkSessionExtensions extensions) {
    return Reflection.read(extensions, "columnarRuleBuilders");
  }

  /** Returns Spark's own list of the builders of parsers. The first one wraps Spark's parser. */
  public static Buffer<Function2<SparkSession, ParserInterface, ParserInterface>> parsers(
      SparkSessionExtensions extensions) {
    return Reflection.read(extensions, "parserBuilders");
  }

  /** Replaces the state by which a session's jobs find their artifacts and class loader. */
  public static void setJobState(ArtifactManager artifacts, JobArtifactState state) {
    try {
      Reflection.field(ArtifactManager.class, "state").set(artifacts, state);
    } catch (ReflectiveOperationException error) {
      throw Reflection.unknownVersion(ArtifactManager.class, error);
    }
  }

  /** Returns what loads the jars and files of a session's functions. */
  public static FunctionResourceLoader functionLoader(SessionCatalog catalog) {
    return Reflection.read(catalog, "functionResourceLoader");
  }

  /** Returns what makes an expression from the class of a function. */
  public static FunctionExpressionBuilder functionBuilder(SessionCatalog catalog) {
    return Reflection.read(catalog, "functionExpressionBuilder");
  }

  /** Replaces {@link #functionLoader} and {@link #functionBuilder}. */
  public static void setFunctionLoaderAndBuilder(
      SessionCatalog catalog, FunctionResourceLoader loader, FunctionExpressionBuilder builder) {
    Reflection.write(catalog, "functionExpressionBuilder", builder);
    Reflection.write(catalog, "functionResourceLoader", loader);
  }

  /** Returns the entries of Spark's cache. */
  public static List<CachedData> cachedData(CacheManager cache) {
    Seq<CachedData> entries = Reflection.read(cache, "cachedData");
    return CollectionConverters.asJava(entries);
  }

  /** Removes entries from Spark's cache. Spark's API would plan each again, as the caller. */
  public static void uncache(CacheManager cache, Predicate<CachedData> isRemoved) {
    synchronized (cache) {
      Map<Boolean, List<CachedData>> entries =
          cachedData(cache).stream().collect(Collectors.partitioningBy(isRemoved));
      try {
        Reflection.field(CacheManager.class, "cachedData")
            .set(cache, CollectionConverters.asScala(entries.get(false)).toIndexedSeq());
      } catch (ReflectiveOperationException error) {
        throw Reflection.unknownVersion(CacheManager.class, error);
      }
      entries.get(true).forEach(it -> it.cachedRepresentation().cacheBuilder().clearCache(false));
    }
  }

  /** Returns the names of the tables in a session's relation cache. */
  public static List<QualifiedTableName> cachedTableNames(SessionCatalog catalog) {
    return List.copyOf(relationCacheOf(catalog).asMap().keySet());
  }

  /** Returns a session's relation cache, or the substitute that it has now. */
  @SuppressWarnings("unchecked")
  public static Cache<QualifiedTableName, ?> relationCacheOf(SessionCatalog catalog) {
    try {
      return (Cache<QualifiedTableName, ?>) relationCache().get(catalog);
    } catch (ReflectiveOperationException error) {
      throw Reflection.unknownVersion(SessionCatalog.class, error);
    }
  }

  /** Stands in for a relation cache that is switched off. By itself, it keeps nothing. */
  public static class SubstituteCache
      extends SimpleForwardingCache<QualifiedTableName, LogicalPlan> {
    private Cache<?, ?> original;

    public SubstituteCache() {
      super(CacheBuilder.newBuilder().maximumSize(0).build());
    }
  }

  /**
   * Turns a session's relation cache on or off. Spark's setting for its size cannot change at run
   * time.
   *
   * @param substitute creates the cache that Spark uses while its own is off
   */
  public static synchronized void enableRelationCache(
      SessionCatalog catalog, boolean isEnabled, Supplier<SubstituteCache> substitute) {
    try {
      Cache<?, ?> present = (Cache<?, ?>) relationCache().get(catalog);
      if (isEnabled && present instanceof SubstituteCache inUse) {
        // A concurrent analysis may have filled Spark's cache just after it was switched off.
        inUse.original.invalidateAll();
        relationCache().set(catalog, inUse.original);
      } else if (!isEnabled && !(present instanceof SubstituteCache)) {
        SubstituteCache next = substitute.get();
        next.original = present;
        relationCache().set(catalog, next);
        present.invalidateAll();
      }
    } catch (ReflectiveOperationException error) {
      throw Reflection.unknownVersion(SessionCatalog.class, error);
    }
  }

  static Field relationCache() throws NoSuchFieldException {
    return Reflection.field(SessionCatalog.class, "tableRelationCache");
  }

  /** Returns a copy of the variables in a session's {@code TempVariableManager}, sorted by name. */
  @SuppressWarnings("unchecked")
  public static Map<String, VariableDefinition> tempVariables(Object manager) {
    try {
      Method variables = Reflection.method(manager.getClass(), "variables");
      synchronized (manager) {
        Object all = variables.invoke(manager);
        return new TreeMap<>(
            CollectionConverters.asJava(
                (scala.collection.mutable.Map<String, VariableDefinition>) all));
      }
    } catch (ReflectiveOperationException error) {
      throw Reflection.unknownVersion(manager.getClass(), error);
    }
  }

  /**
   * Registers a client's UDF in the planner's session. Spark's public API can do that only during a
   * client's request.
   */
  public static void registerFunction(
      SparkConnectPlanner planner, CommonInlineUserDefinedFunction function)
      throws ReflectiveOperationException {
    registration(function.getFunctionCase()).invoke(planner, function);
  }

  /**
   * Converts a client's Python table function from its protobuf message to the object that Spark
   * registers.
   */
  public static UserDefinedPythonTableFunction toPythonTableFunction(
      SparkConnectPlanner planner, CommonInlineUserDefinedTableFunction function)
      throws ReflectiveOperationException {
    return (UserDefinedPythonTableFunction) tableFunctionFactory().invoke(planner, function);
  }

  static Method registration(CommonInlineUserDefinedFunction.FunctionCase language)
      throws NoSuchMethodException {
    String name =
        switch (language) {
          case PYTHON_UDF -> "handleRegisterPythonUDF";
          case JAVA_UDF -> "handleRegisterJavaUDF";
          default -> "handleRegisterScalaUDF";
        };
    return Reflection.method(
        SparkConnectPlanner.class, name, CommonInlineUserDefinedFunction.class);
  }

  static Method tableFunctionFactory() throws NoSuchMethodException {
    return Reflection.method(
        SparkConnectPlanner.class,
        "createPythonUserDefinedTableFunction",
        CommonInlineUserDefinedTableFunction.class);
  }

  /**
   * Returns the zero of a type, such as 0 or ''. Java cannot name Spark's method {@code default}.
   */
  public static Literal defaultLiteral(DataType type) {
    try {
      return (Literal)
          Reflection.invoke(
              Reflection.method(Literal.class, "default", DataType.class), null, type);
    } catch (NoSuchMethodException error) {
      throw Reflection.unknownVersion(Literal.class, error);
    }
  }

  /** Wraps the metastore of one session. Does not connect to it. */
  public static void wrapExternalCatalog(
      SessionCatalog catalog, UnaryOperator<ExternalCatalog> wrapper) {
    // Scala holds this monitor while it initializes the lazy field.
    synchronized (catalog) {
      try {
        Field value = Reflection.field(SessionCatalog.class, "externalCatalog");
        Field builder = Reflection.field(SessionCatalog.class, "externalCatalogBuilder");
        if (value.get(catalog) instanceof ExternalCatalog present) {
          value.set(catalog, wrapper.apply(present));
        } else {
          Function0<?> original = (Function0<?>) builder.get(catalog);
          Function0<?> wrapping = () -> wrapper.apply((ExternalCatalog) original.apply());
          builder.set(catalog, wrapping);
        }
      } catch (ReflectiveOperationException error) {
        throw Reflection.unknownVersion(SessionCatalog.class, error);
      }
    }
  }

  /**
   * Makes a Hadoop configuration forget which file each default is from. Each job serializes a
   * copy, and compresses each of these thousand names separately. That is a seventh of a small
   * INSERT. Hadoop adds the names again whenever it reloads its files.
   */
  public static void forgetSourcesOfDefaults(Configuration hadoop) {
    Map<String, String[]> sources = Reflection.read(hadoop, "updatingResource");
    if (sources != null) {
      sources.values().removeIf(PrivateMembers::isSourceOfDefault);
    }
  }

  /** Returns whether a result of {@code getPropertySources} means that a key has its default. */
  public static boolean isSourceOfDefault(String[] sources) {
    return sources == null || (sources.length == 1 && sources[0].endsWith("-default.xml"));
  }

  /** Posts an event to only one queue of Spark's listeners. */
  public static void postToQueue(SparkContext context, String queue, SparkListenerEvent event) {
    List<AsyncEventQueue> queues = Reflection.read(context.listenerBus(), "queues");
    queues.stream().filter(it -> it.name().equals(queue)).forEach(it -> it.post(event));
  }

  /** Returns a server's store of global temporary views, or null if Spark has not created it. */
  public static GlobalTempViewManager globalTempViews(SharedState server) {
    return Reflection.read(server, "globalTempViewManager");
  }

  /** Replaces {@link #globalTempViews}. Spark's getter would first connect to the metastore. */
  public static void setGlobalTempViews(SharedState server, GlobalTempViewManager views) {
    // Scala holds this monitor while it initializes a lazy field, and then sets the field's bit.
    synchronized (server) {
      Reflection.write(server, "globalTempViewManager", views);
      byte initialized = Reflection.<Byte>read(server, "bitmap$0");
      Reflection.write(server, "bitmap$0", (byte) (initialized | 4));
      if (server.globalTempViewManager() != views) {
        throw Reflection.unknownVersion(
            SharedState.class, new NoSuchFieldException("the bit of globalTempViewManager"));
      }
    }
  }

  /** Moves the resolution rule that was injected last before those of all other extensions. */
  public static void runLastResolutionRuleFirst(SparkSessionExtensions extensions) {
    scala.collection.mutable.Buffer<Object> rules =
        Reflection.read(extensions, "resolutionRuleBuilders");
    rules.prepend(rules.remove(rules.size() - 1));
  }

  /** Replaces the object from which each new file index gets its cache. */
  public static void setSharedStatusCache(SharedInMemoryCache cache) {
    synchronized (FileStatusCache$.MODULE$) {
      try {
        Reflection.field(FileStatusCache$.class, "sharedCache")
            .set(FileStatusCache$.MODULE$, cache);
      } catch (ReflectiveOperationException error) {
        throw Reflection.unknownVersion(FileStatusCache.class, error);
      }
    }
  }

  /** Returns the cache that an index asks before it lists a directory. */
  public static FileStatusCache statusCacheOf(InMemoryFileIndex index) {
    return Reflection.read(index, "fileStatusCache");
  }

  /** Returns the options with which an index selects its files. */
  public static scala.collection.Map<String, String> optionsOf(PartitioningAwareFileIndex index) {
    try {
      @SuppressWarnings("unchecked")
      var options = (scala.collection.Map<String, String>) optionsOfIndex().get(index);
      return options;
    } catch (ReflectiveOperationException error) {
      throw Reflection.unknownVersion(PartitioningAwareFileIndex.class, error);
    }
  }

  static Field optionsOfIndex() throws NoSuchFieldException {
    return Reflection.field(PartitioningAwareFileIndex.class, "caseInsensitiveMap");
  }
}
