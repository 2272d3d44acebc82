package org.libra.spark.catalog;

import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkEnv;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogExtension;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.execution.datasources.v2.V2SessionCatalog;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.TableFormats;
import scala.Tuple2;

/**
 * What Libra knows about one kind of catalog. A guarantee covers only what is stated here, so a
 * catalog of any other class gets {@link #NONE}.
 */
public enum CatalogAdapter {
  /** Spark's own catalog, in a Hive metastore or in memory. */
  HIVE(
      NameRules.METASTORE,
      Owners.CATALOG,
      Owners.CATALOG,
      Commits.GUARDED,
      "builtin",
      CatalogAdapter.SPARK_CATALOGS + "V2SessionCatalog"),
  DELTA(
      NameRules.METASTORE,
      Owners.CATALOG,
      Owners.CATALOG,
      Commits.GUARDED,
      "org.apache.spark.sql.delta.catalog.DeltaCatalog"),
  /** Iceberg in a Hive metastore or in Glue. */
  ICEBERG_HIVE(NameRules.METASTORE, Owners.CATALOG, Owners.CATALOG, Commits.GUARDED),
  /** A schema is only a directory here, and has no properties. */
  ICEBERG_HADOOP(NameRules.NESTED, Owners.CATALOG, Owners.LIBRA, Commits.GUARDED),
  /** Iceberg with a REST, JDBC or Nessie catalog, or with another one of the Iceberg project. */
  ICEBERG(
      NameRules.NESTED,
      Owners.CATALOG,
      Owners.CATALOG,
      Commits.GUARDED,
      "org.apache.iceberg.spark.SparkCatalog",
      "org.apache.iceberg.spark.SparkSessionCatalog"),
  /** Iceberg's REST catalog with {@code identity: user}. It decides who may do what. */
  ICEBERG_USER(NameRules.NESTED, Owners.NOBODY, Owners.NOBODY, Commits.GUARDED),
  /** The connector passes no owner on, and Spark then reports each user as the owner. */
  UNITY(
      NameRules.FLAT,
      Owners.LIBRA,
      Owners.LIBRA,
      Commits.ATOMIC,
      "io.unitycatalog.spark.UCSingleCatalog"),
  JDBC(
      NameRules.DATABASE,
      Owners.LIBRA,
      Owners.LIBRA,
      Commits.UNGUARDED,
      CatalogAdapter.SPARK_CATALOGS + "jdbc.JDBCTableCatalog"),
  /**
   * Two names may mean one table here, and any option may select other data. So only grants on the
   * whole catalog count. There are no policies, no cached results and no second attempts.
   */
  NONE(NameRules.UNKNOWN, Owners.NOBODY, Owners.NOBODY, Commits.UNGUARDED);

  /** Who stores the owner of an object. */
  public enum Owners {
    CATALOG,
    /** Libra's registry has an ownership record. */
    LIBRA,
    NOBODY
  }

  /** How a write to a table commits. */
  public enum Commits {
    /** The commit waits for Libra's grant. Libra can find it after the server is lost. */
    GUARDED,
    /** The commit is atomic, but it may leave no receipt. */
    ATOMIC,
    /** Rows may become visible at any time, also if the write fails. */
    UNGUARDED
  }

  private static final String SPARK_SETTINGS = "spark.sql.catalog.";
  private static final String SPARK_CATALOGS = "org.apache.spark.sql.execution.datasources.v2.";

  public final NameRules names;
  public final Owners tableOwners;
  public final Owners schemaOwners;
  public final Commits commits;
  private final List<String> classes;

  CatalogAdapter(
      NameRules names,
      Owners tableOwners,
      Owners schemaOwners,
      Commits commits,
      String... classes) {
    this.names = names;
    this.tableOwners = tableOwners;
    this.schemaOwners = schemaOwners;
    this.commits = commits;
    this.classes = List.of(classes);
  }

  /** Returns the adapter of a catalog. A session's settings cannot change the answer. */
  public static CatalogAdapter of(CatalogPlugin catalog) {
    if (ForwardingProxy.isProxy(catalog)) {
      return of(catalog.name(), SparkSession.active());
    }
    return choose(
        catalog.name(),
        catalog.getClass().getName(),
        () -> TableFormats.icebergCatalogClass(catalog),
        SparkEnv.get().conf());
  }

  /** Returns the adapter of a session's catalog; {@link #NONE} if there is no such catalog. */
  public static CatalogAdapter of(String catalog, SparkSession session) {
    return Catalogs.find(catalog, session).map(CatalogAdapter::of).orElse(NONE);
  }

  /** Returns the adapter of the catalog that a table's record names, in the active session. */
  public static CatalogAdapter of(CatalogTable table) {
    String catalog = table.identifier().catalog().getOrElse(() -> Catalogs.SESSION_CATALOG);
    return of(catalog, SparkSession.active());
  }

  /** Returns the adapter that a session's settings give a catalog. Runs no code of the catalog. */
  public static CatalogAdapter withoutLoading(String catalog, SparkSession session) {
    String key = SPARK_SETTINGS + catalog;
    String type = session.conf().get(key + ".type", "hive").toLowerCase(Locale.ROOT);
    return choose(
        catalog,
        session.conf().get(key, "builtin"),
        () -> session.conf().get(key + ".catalog-impl", type),
        SparkEnv.get().conf());
  }

  /** Returns the adapters of the catalogs in a server's settings, by name. Connects to none. */
  public static SortedMap<String, CatalogAdapter> configured(SparkConf server) {
    SortedMap<String, CatalogAdapter> all = new TreeMap<>(Map.of(Catalogs.SESSION_CATALOG, HIVE));
    for (Tuple2<String, String> setting : server.getAllWithPrefix(SPARK_SETTINGS)) {
      String name = setting._1();
      String key = SPARK_SETTINGS + name;
      if (!name.contains(".")) {
        String type = server.get(key + ".type", "hive").toLowerCase(Locale.ROOT);
        all.put(
            name,
            choose(name, setting._2(), () -> server.get(key + ".catalog-impl", type), server));
      }
    }
    return all;
  }

  private static CatalogAdapter choose(
      String name, String className, Supplier<String> icebergType, SparkConf server) {
    if (UserCatalogs.isUserCatalog(name)) {
      return ICEBERG_USER;
    }
    String declared = server.get(adapterKey(name), "");
    if (!declared.isEmpty()) {
      return declarable().filter(it -> it.label().equals(declared)).findFirst().orElse(NONE);
    }
    CatalogAdapter adapter =
        Arrays.stream(values()).filter(it -> it.classes.contains(className)).findAny().orElse(NONE);
    return adapter == ICEBERG ? ofIceberg(icebergType.get()) : adapter;
  }

  /** Returns the adapters that {@link #adapterKey} can name. */
  public static Stream<CatalogAdapter> declarable() {
    return Stream.of(values()).filter(it -> it != ICEBERG_USER);
  }

  /** Returns the adapter for an Iceberg catalog type, given as a short name or a class name. */
  private static CatalogAdapter ofIceberg(String type) {
    return switch (type) {
      case "hive",
          "glue",
          "org.apache.iceberg.hive.HiveCatalog",
          "org.apache.iceberg.aws.glue.GlueCatalog" ->
          ICEBERG_HIVE;
      case "hadoop", "org.apache.iceberg.hadoop.HadoopCatalog" -> ICEBERG_HADOOP;
      default -> !type.contains(".") || type.startsWith("org.apache.iceberg.") ? ICEBERG : NONE;
    };
  }

  /** Returns the server setting with which an operator chooses the adapter of a catalog. */
  public static String adapterKey(String catalog) {
    return "spark.libra.catalogs.NAME.adapter".replace("NAME", catalog);
  }

  /** Returns the server setting with which an operator allows more options in a catalog. */
  public static String allowedOptionsKey(String catalog) {
    return "spark.libra.catalogs.NAME.allowedOptions".replace("NAME", catalog);
  }

  /** Returns whether a catalog keeps its schemas, and at least some tables, in Spark's own. */
  public static boolean extendsMetastore(CatalogPlugin catalog) {
    return catalog instanceof V2SessionCatalog
        || (catalog instanceof CatalogExtension && catalog.name().equals(Catalogs.SESSION_CATALOG));
  }

  /** Returns whether a catalog keeps all its schemas, tables and views in Spark's own. */
  public static boolean isOnlyMetastore(CatalogPlugin catalog) {
    return extendsMetastore(catalog) && (of(catalog) == HIVE || of(catalog) == DELTA);
  }

  /** Returns the name of the adapter in settings and messages. */
  public String label() {
    return name().toLowerCase(Locale.ROOT).replace('_', '-');
  }

  /**
   * Returns whether tables and views are Iceberg's. Its views appear without a {@code View} node.
   */
  public boolean isIceberg() {
    return this == ICEBERG
        || this == ICEBERG_HIVE
        || this == ICEBERG_HADOOP
        || this == ICEBERG_USER;
  }
}
