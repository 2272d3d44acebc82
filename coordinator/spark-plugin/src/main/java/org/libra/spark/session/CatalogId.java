package org.libra.spark.session;

import com.google.common.hash.Hashing;
import java.io.File;
import java.util.Arrays;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.util.Utils;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.compat.iceberg.IcebergAuth;
import org.libra.spark.protocol.Json;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Identifies the tables and the {@link SharedDirectory} of a server. Libra moves a session for load
 * only between servers with the same id.
 *
 * <p>The id comes from the settings alone. In doubt two ids differ, because a session on the wrong
 * server would read and write other tables.
 */
public final class CatalogId {

  /** Matches a database that lives inside the server's process. */
  private static final Pattern EMBEDDED = Pattern.compile("jdbc:derby:(?!//)|:mem(ory)?:|InMemory");

  /** Matches a database in memory, or in the working directory of the server. */
  static final Pattern SHORT_LIVED =
      Pattern.compile(
          "jdbc:derby:(?!(directory:|.*databaseName=)?/)|:mem(ory)?:|InMemory(Catalog)?$");

  private static final Pattern LOOPBACK = Pattern.compile("//(localhost|127\\.|\\[::1])");

  private CatalogId() {}

  /** Returns the id of this server; empty if no other server can have its default catalog. */
  public static String of(SparkContext context) {
    return of(context.conf(), context.hadoopConfiguration(), Utils.localHostName());
  }

  /** {@code hadoop} includes {@code hive-site.xml}. {@code host} names the server's machine. */
  static String of(SparkConf conf, Configuration hadoop, String host) {
    Map<String, String> parts = new TreeMap<>();
    for (Tuple2<String, String> setting : conf.getAllWithPrefix("spark.sql.catalog.")) {
      parts.put(setting._1(), setting._2());
    }
    // The plug-in adds these settings at the server's first calls.
    parts
        .keySet()
        .removeIf(key -> key.endsWith(".cache-enabled") || key.endsWith(".unique-table-location"));
    parts.values().removeIf(IcebergAuth.MANAGER_CLASS::equals);
    parts.put(Catalogs.SESSION_CATALOG + ".metastore", metastore(conf, hadoop));
    String catalog = conf.get("spark.sql.defaultCatalog", Catalogs.SESSION_CATALOG);
    for (Map.Entry<String, String> part : parts.entrySet()) {
      if ((part.getKey() + ".").startsWith(catalog + ".")
          && EMBEDDED.matcher(part.getValue()).find()) {
        return "";
      }
    }
    Path directory = directory(conf, hadoop);
    String text = Json.write(new Object[] {catalog, parts, directory.toString()});
    // Without a shared metastore, servers have no reason to share a local warehouse.
    boolean hasOwnWarehouse =
        conf.get(SharedDirectory.KEY, "").isBlank()
            && "file".equals(directory.toUri().getScheme())
            && EMBEDDED.matcher(metastore(conf, hadoop)).find();
    boolean isOnThisMachine =
        hasOwnWarehouse
            || LOOPBACK.matcher(text).find()
            || defaultWarehouse().equals(directory.getParent());
    return Hashing.sha256().hashUnencodedChars(isOnThisMachine ? text + host : text).toString();
  }

  /** Returns whether a catalog lives in this server. {@code settings} are those of a session. */
  public static boolean isEmbedded(
      String catalog, Map<String, String> settings, SparkContext context) {
    return isStoredIn(EMBEDDED, catalog, settings, context);
  }

  /** Returns whether a later server would not find the objects of a catalog. */
  public static boolean endsWithServer(String catalog, SparkSession session) {
    Map<String, String> settings =
        CollectionConverters.asJava(session.sessionState().conf().getAllConfs());
    return isStoredIn(SHORT_LIVED, catalog, settings, session.sparkContext());
  }

  private static boolean isStoredIn(
      Pattern database, String catalog, Map<String, String> settings, SparkContext context) {
    if (catalog.equals(Catalogs.SESSION_CATALOG)
        && database.matcher(metastore(context.conf(), context.hadoopConfiguration())).find()) {
      return true;
    }
    return settings.entrySet().stream()
        .filter(it -> (it.getKey() + ".").startsWith("spark.sql.catalog." + catalog + "."))
        .anyMatch(it -> database.matcher(it.getValue()).find());
  }

  /** Says where the session catalog keeps its tables. */
  private static String metastore(SparkConf conf, Configuration hadoop) {
    if (!conf.get("spark.sql.catalogImplementation", "").equals("hive")) {
      return "InMemory";
    }
    String[] uris = hadoop.getTrimmedStrings("hive.metastore.uris");
    String place =
        uris.length > 0
            ? new TreeSet<>(Arrays.asList(uris)).toString()
            : hadoop.getTrimmed("javax.jdo.option.ConnectionURL", "jdbc:derby:metastore_db");
    return place + " " + hadoop.get("metastore.catalog.default", "hive");
  }

  /**
   * Returns the shared directory. Spark qualifies its warehouse at the first session, which must
   * not change the id.
   */
  private static Path directory(SparkConf conf, Configuration hadoop) {
    String ofHive = hadoop.get("hive.metastore.warehouse.dir", defaultWarehouse().toString());
    String chosen = conf.get(SharedDirectory.KEY, "");
    Path directory =
        chosen.isBlank()
            ? new Path(conf.get("spark.sql.warehouse.dir", ofHive), "_libra")
            : new Path(chosen);
    return directory.makeQualified(
        FileSystem.getDefaultUri(hadoop), new Path(new File("").getAbsolutePath()));
  }

  private static Path defaultWarehouse() {
    return new Path("file:" + new File("spark-warehouse").getAbsolutePath());
  }
}
