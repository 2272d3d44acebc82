package org.libra.spark.session.settings;

import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkEnv;
import org.apache.spark.connect.proto.KeyValue;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.storage.TableSettings;
import scala.Tuple2;

/**
 * A session with all catalogs of the operator, for the plug-in's own look-ups. Spark's default
 * session lacks those of the coordinators' {@code spark.config}. They are known once a coordinator
 * has opened a session.
 */
public final class OperatorSession {
  private static final String DEFAULT_CATALOG = "spark.sql.defaultCatalog";

  private static Map<String, String> settings = Map.of();
  private static List<String> userCatalogs = List.of();
  private static SparkSession session;

  private OperatorSession() {}

  /** Records the catalogs among the defaults that a coordinator sets in a session. */
  static synchronized void recordDefaults(List<KeyValue> defaults) {
    Map<String, String> latest = new HashMap<>();
    for (KeyValue pair : defaults) {
      String key = pair.getKey();
      if (key.equals(DEFAULT_CATALOG)
          || (key.startsWith("spark.sql.catalog.") && !SessionSettings.isOfServer(key))) {
        latest.put(key, pair.getValue());
      }
    }
    // Ignore a missing default catalog in the comparison: coordinators omit it for a session that
    // has chosen its own.
    Map<String, String> known = new HashMap<>(settings);
    if (!latest.containsKey(DEFAULT_CATALOG)) {
      known.remove(DEFAULT_CATALOG);
    }
    if (!latest.equals(known)) {
      settings = latest;
      session = null;
      SparkEnv server = SparkEnv.get();
      if (server != null) {
        SparkConf all = server.conf().clone();
        latest.forEach(all::set);
        TableSettings.addIcebergDefaults(all, server.conf());
      }
    }
  }

  /** Returns the shared session. It is replaced when the settings of the catalogs change. */
  public static synchronized SparkSession get() {
    SparkSession first = SparkSession.getDefaultSession().get();
    List<String> latest = UserCatalogs.names();
    if (settings.isEmpty() && latest.isEmpty()) {
      return first;
    }
    if (session == null
        || session.sparkContext() != first.sparkContext()
        || !latest.equals(userCatalogs)) {
      userCatalogs = latest;
      session = create();
    }
    return session;
  }

  /** Returns a new session with the same catalogs. It opens its own connections to them. */
  public static synchronized SparkSession create() {
    SparkSession created = SparkSession.getDefaultSession().get().newSession();
    settings.forEach(created.sessionState().conf()::setConfString);
    return created;
  }

  /**
   * Returns the catalogs' settings without the prefix {@code spark.sql.catalog.}. Needs no session.
   */
  public static synchronized Map<String, String> catalogSettings(SparkConf ofServer) {
    SparkConf all = ofServer.clone();
    settings.forEach(all::set);
    return Arrays.stream(all.getAllWithPrefix("spark.sql.catalog."))
        .collect(Collectors.toMap(Tuple2::_1, Tuple2::_2));
  }
}
