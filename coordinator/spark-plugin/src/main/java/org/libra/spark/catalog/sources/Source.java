package org.libra.spark.catalog.sources;

import java.net.URLClassLoader;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.ServiceLoader;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.DataSource;
import org.apache.spark.sql.execution.datasources.FileFormat;
import org.apache.spark.sql.execution.datasources.v2.FileDataSourceV2;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.sources.DataSourceRegister;
import org.apache.spark.util.Utils;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.compat.SparkClasses;
import scala.Option;

/**
 * A data source. Finding it reads no data, starts no Python, and creates no object of a class that
 * a user has named.
 *
 * @param name its one name in grants, for batches and streams: the short name in lower case, or the
 *     package of a source that has none
 */
public record Source(String name, SourceAdapter adapter) {
  /**
   * The sources with their own adapter. Avro is here because its jar is optional, and ORC because
   * its class is not registered under a short name.
   */
  private static final Map<String, SourceAdapter> ADAPTERS =
      Map.ofEntries(
          Map.entry("orc", SourceAdapter.FILES),
          Map.entry("avro", SourceAdapter.FILES),
          Map.entry("delta", SourceAdapter.DELTA),
          Map.entry("iceberg", SourceAdapter.ICEBERG),
          Map.entry("jdbc", SourceAdapter.JDBC),
          Map.entry("kafka", SourceAdapter.KAFKA),
          Map.entry("console", SourceAdapter.WITHOUT_DATA),
          Map.entry("memory", SourceAdapter.WITHOUT_DATA),
          Map.entry("noop", SourceAdapter.WITHOUT_DATA),
          Map.entry("rate", SourceAdapter.WITHOUT_DATA),
          Map.entry("rate-micro-batch", SourceAdapter.WITHOUT_DATA));

  /** The formats without an adapter whose tables keep their data in the table's directory. */
  private static final Set<String> OTHER_TABLE_FORMATS = Set.of("hive", "hudi", "paimon");

  /** A lookup searches all jars, and each schema name in a query needs one. */
  private static final Map<List<Object>, Source> FOUND = BoundedMaps.withMaxSize(5_000);

  /** Returns the source for a short name, a class name or one of Spark's aliases. */
  public static Source named(String format, SparkSession session) {
    String name = format.toLowerCase(Locale.ROOT);
    if (ADAPTERS.containsKey(name)) {
      return new Source(name, ADAPTERS.get(name));
    }
    URLClassLoader jars = session.sharedState().jarClassLoader();
    // ADD JAR can bring a new source.
    return FOUND.computeIfAbsent(
        List.of(format, jars.getURLs().length), key -> lookUp(format, jars));
  }

  /** Returns whether a name certainly means a file format, Delta Lake or Iceberg. */
  public static boolean readsOnlyFiles(String format, SparkSession session) {
    SourceAdapter adapter = named(format, session).adapter();
    boolean hasFiles =
        adapter == SourceAdapter.FILES
            || adapter == SourceAdapter.DELTA
            || adapter == SourceAdapter.ICEBERG;
    // A source in Python can take the name of a format whose jar is not installed.
    return hasFiles && !session.sessionState().dataSourceManager().dataSourceExists(format);
  }

  private static Source lookUp(String format, ClassLoader jars) {
    // With an active session, Spark would start Python to look for an unknown name.
    Option<SparkSession> active = SparkSession.getActiveSession();
    SparkSession.clearActiveSession();
    try {
      return ofProvider(
          Utils.withContextClassLoader(
              jars, () -> DataSource.lookupDataSource(format, new SQLConf())));
    } catch (Exception notFound) {
      return new Source(format.toLowerCase(Locale.ROOT), SourceAdapter.NOT_INSTALLED);
    } finally {
      if (active.isDefined()) {
        SparkSession.setActiveSession(active.get());
      }
    }
  }

  /** Returns the source that this class provides. */
  public static Source ofProvider(Class<?> provider) {
    String name =
        registered(provider)
            .filter(it -> it.type() == provider)
            .map(it -> it.get().shortName())
            .findFirst()
            .orElse(provider.getPackageName())
            .toLowerCase(Locale.ROOT);
    boolean isFiles =
        FileFormat.class.isAssignableFrom(provider)
            || FileDataSourceV2.class.isAssignableFrom(provider);
    return new Source(
        name, ADAPTERS.getOrDefault(name, isFiles ? SourceAdapter.FILES : SourceAdapter.UNKNOWN));
  }

  /**
   * Returns the source that has made a relation, table or sink. Plans do not keep the provider, so
   * this takes the one from the same jar whose class name is most alike.
   */
  public static Source thatMade(Object relation) {
    Class<?> type = relation.getClass();
    return FOUND.computeIfAbsent(
        List.of(type.getName()),
        key ->
            ofProvider(
                registered(type)
                    .<Class<?>>map(ServiceLoader.Provider::type)
                    .filter(it -> belongTogether(it, type))
                    .max(
                        Comparator.comparingInt(
                            it ->
                                StringUtils.getCommonPrefix(it.getName(), type.getName()).length()))
                    .orElse(type)));
  }

  private static boolean belongTogether(Class<?> provider, Class<?> relation) {
    // One jar of Spark has many sources.
    return SparkClasses.isBuiltIn(relation)
        ? provider.getPackageName().equals(relation.getPackageName())
        : provider.getProtectionDomain() == relation.getProtectionDomain();
  }

  private static Stream<ServiceLoader.Provider<DataSourceRegister>> registered(Class<?> beside) {
    return ServiceLoader.load(DataSourceRegister.class, beside.getClassLoader()).stream();
  }

  /** Returns the object of a grant on the whole source. */
  public Securable securable() {
    return new Securable(Securable.Kind.PATH, List.of("source:" + name), "");
  }

  /**
   * Returns whether a table of this source has its data in its directory, or at a URL in its
   * options.
   */
  public boolean hasKnownLocation() {
    return switch (adapter) {
      case FILES, DELTA, ICEBERG, JDBC -> true;
      default -> OTHER_TABLE_FORMATS.contains(name);
    };
  }
}
