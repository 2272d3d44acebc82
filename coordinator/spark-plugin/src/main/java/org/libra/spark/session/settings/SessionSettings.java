package org.libra.spark.session.settings;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.SparkContext;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.KeyValue;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.session.settings.SettingRules.Access;
import org.libra.spark.session.settings.SettingRules.Verdict;
import org.sparkproject.connect.grpc.Metadata;

/**
 * Finds the restricted settings in which a session differs from what the operator has configured.
 *
 * <p>It is not enough to refuse SET. A session can have a setting from before authorization was
 * turned on, from a restore on another server, or from an administrator who shares the session.
 */
public final class SessionSettings {

  /** The keys and values of the coordinators' {@code spark.config}. */
  private static final Set<List<String>> DEFAULTS = ConcurrentHashMap.newKeySet();

  /** Matches the catalogs that Iceberg defines in a session that uses {@code format("iceberg")}. */
  private static final Pattern OF_ICEBERG =
      Pattern.compile(
          "spark\\.sql\\.catalog\\.default_(iceberg|cache_iceberg|rewrite_catalog)"
              + "(=org\\.apache\\.iceberg\\.spark\\.\\w+|\\.type=hive|\\.default-namespace=default"
              + "|\\.cache-enabled=false)");

  private SessionSettings() {}

  /** Call this for each Spark Connect request. It records the defaults that a coordinator sets. */
  public static void onRequest(Object message, Metadata headers) {
    if (message instanceof ConfigRequest request
        && headers.containsKey(Protocol.DEFAULT_SETTINGS_HEADER)) {
      OperatorSession.recordDefaults(request.getOperation().getSet().getPairsList());
      for (KeyValue pair : request.getOperation().getSet().getPairsList()) {
        DEFAULTS.add(List.of(pair.getKey(), pair.getValue()));
      }
    }
  }

  /**
   * Evaluates a value for a key. The operator's own value is always allowed. So is a key that no
   * session can change, because Spark has its own answer for that.
   */
  public static Verdict evaluate(String key, String value, SparkSession session) {
    Verdict verdict = ServerRules.of(session.sparkContext()).evaluate(key);
    return verdict.access() != Access.ALLOWED
            && (isOfServer(key) || isConfigured(key, value, session))
        ? new Verdict(Access.ALLOWED, "")
        : verdict;
  }

  /** Call this before the first session exists, so that no uploaded jar counts as an extension. */
  public static void findExtensions(SparkContext server) {
    ServerRules.of(server);
  }

  /**
   * Evaluates a request to change a setting. A locked key may only get the value that a new session
   * has.
   *
   * @param value null to unset the key
   */
  public static Verdict evaluateChange(String written, String value, SparkSession session) {
    String key = keyOfSet(written);
    Verdict verdict = ServerRules.of(session.sparkContext()).evaluate(key);
    if (verdict.access() != Access.LOCKED || isOfServer(key)) {
      return SettingRules.ALLOWED;
    }
    boolean changesNothing;
    if (DEFAULTS.stream().anyMatch(it -> it.get(0).equals(key))) {
      changesNothing = value != null && DEFAULTS.contains(List.of(key, value));
    } else {
      changesNothing =
          value == null
              ? !session.sparkContext().conf().contains(key)
              : isConfigured(key, value, session);
    }
    return changesNothing ? SettingRules.ALLOWED : verdict;
  }

  /** Returns the key that Spark's SET really changes. */
  static String keyOfSet(String written) {
    return switch (written) {
      case "mapred.reduce.tasks", "mapreduce.job.reduces" -> SQLConf.SHUFFLE_PARTITIONS().key();
      default -> written.replaceFirst("^hivevar:", "");
    };
  }

  static boolean isLockedDefault(String key, String value, SparkSession session) {
    return DEFAULTS.contains(List.of(key, value))
        && ServerRules.of(session.sparkContext()).evaluate(key).access() == Access.LOCKED;
  }

  /**
   * Returns the locked keys that a session has put into the configuration of its exclusive server.
   */
  public static List<String> lockedKeysOfLaunch(SparkSession session) {
    return ServerRules.of(session.sparkContext()).lockedKeysOfLaunch();
  }

  /** Returns the session's settings that are locked or that block views, by key. */
  public static Map<String, Verdict> restricted(SparkSession session) {
    Map<String, Verdict> restricted = new TreeMap<>();
    Map<String, String> settings = session.sessionState().conf().settings();
    synchronized (settings) {
      settings.forEach(
          (key, value) -> {
            Verdict verdict = evaluate(key, value, session);
            if (verdict.access() != Access.ALLOWED
                && !OF_ICEBERG.matcher(key + "=" + value).matches()) {
              restricted.put(key, verdict);
            }
          });
    }
    return restricted;
  }

  /** Returns whether the operator has chosen this value in {@code spark.config}. */
  public static boolean isDefaultOfCoordinator(String key, String value) {
    return DEFAULTS.contains(List.of(key, value));
  }

  static boolean isOfServer(String key) {
    return SQLConf.isStaticConfigKey(key)
        || (ConfigEntry.findEntry(key) != null && !SQLConf$.MODULE$.containsConfigKey(key));
  }

  /** Returns whether this value is the operator's choice, or Spark's default. */
  public static boolean isConfigured(String key, String value, SparkSession session) {
    if (DEFAULTS.contains(List.of(key, value))
        || value.equals(PoolSettings.of(session).config().get(key))) {
      return true;
    }
    String ofServer = session.sparkContext().conf().get(key, null);
    if (ofServer != null) {
      return ofServer.equals(value);
    }
    // An administrator's RESET restores this value, even if a coordinator's default was another.
    ConfigEntry<?> entry = SQLConf$.MODULE$.getConfigEntry(key);
    Configuration hadoop = session.sparkContext().hadoopConfiguration();
    return value.equals(entry == null ? hadoop.getRaw(key) : entry.defaultValueString());
  }
}
