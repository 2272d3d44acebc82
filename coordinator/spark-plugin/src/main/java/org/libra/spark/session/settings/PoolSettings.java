package org.libra.spark.session.settings;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.internal.config.FallbackConfigEntry;
import org.apache.spark.sql.classic.RuntimeConfig;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.libra.spark.common.Errors;
import org.libra.spark.common.proof.SinglePassAnalyzer;
import org.libra.spark.protocol.SessionMessages.SettingsOfPool;
import scala.jdk.javaapi.CollectionConverters;

/**
 * One version of a pool's Spark settings and locks. The locks bind administrators too, and do not
 * depend on authorization. {@link SettingLayers} puts the values into a session.
 */
public final class PoolSettings {
  /**
   * The static setting with the id. Spark copies it into the sessions that it clones for streams
   * and pipelines, so they have the same locks.
   */
  public static final String ID_KEY = "spark.libra.poolSettings";

  static final PoolSettings NONE =
      new PoolSettings(new SettingsOfPool("none", "", Map.of(), List.of()));

  /**
   * No version is ever removed: the session of a stream has only its id, and would lose its locks.
   * Only an administrator's change of a pool adds one.
   */
  private static final Map<String, PoolSettings> BY_ID = new ConcurrentHashMap<>();

  private final SettingsOfPool pushed;
  private final List<Pattern> locked;

  /** The other keys from which Spark reads the value of a locked setting. */
  private final Set<String> aliases = new HashSet<>();

  private PoolSettings(SettingsOfPool pushed) {
    this.pushed = pushed;
    locked = pushed.locked().stream().map(SettingRules::glob).toList();
    if (!locked.isEmpty()) {
      SQLConf$.MODULE$.getConfigEntries().forEach(entry -> addAliases(entry, false));
    }
  }

  private void addAliases(ConfigEntry<?> entry, boolean isFallbackOfLocked) {
    List<String> names = new ArrayList<>(CollectionConverters.asJava(entry.alternatives()));
    names.add(entry.key());
    if (isFallbackOfLocked || names.stream().anyMatch(this::isListed)) {
      aliases.addAll(names);
      if (entry instanceof FallbackConfigEntry<?> it && !config().containsKey(entry.key())) {
        addAliases(it.fallback(), true);
      }
    }
  }

  /** Keeps the settings for later requests, unless Spark refuses some. Returns why, by key. */
  public static Map<String, String> store(SettingsOfPool pushed) {
    Map<String, String> refused = new TreeMap<>();
    if (!BY_ID.containsKey(pushed.id())) {
      pushed
          .config()
          .forEach((key, value) -> whyInvalid(key, value).ifPresent(it -> refused.put(key, it)));
      if (refused.isEmpty()) {
        BY_ID.putIfAbsent(pushed.id(), new PoolSettings(pushed));
      }
    }
    return refused;
  }

  /** Returns why Spark or the plug-in refuses this setting in any session. */
  static Optional<String> whyInvalid(String key, String value) {
    try {
      SinglePassAnalyzer.requireHarmless(key, value);
      new RuntimeConfig(new SQLConf()).set(key, value);
      return Optional.empty();
    } catch (Exception error) {
      return Optional.of(Errors.firstLine(error));
    }
  }

  /** Returns null for an unknown id. */
  static PoolSettings withId(String id) {
    return id.equals(NONE.id()) ? NONE : BY_ID.get(id);
  }

  static boolean areUnused() {
    return BY_ID.isEmpty();
  }

  /** Returns the pool settings that the session has now. They may be empty. */
  public static PoolSettings of(SparkSession session) {
    String id = session.sessionState().conf().settings().get(ID_KEY);
    return id == null ? NONE : BY_ID.getOrDefault(id, NONE);
  }

  String id() {
    return pushed.id();
  }

  /** Returns the pool's values, by key. */
  public Map<String, String> config() {
    return pushed.config();
  }

  boolean locks(String key) {
    if (locked.isEmpty()) {
      return false;
    }
    // Hadoop stores a value under all old and new names of its key.
    Configuration names = new Configuration(false);
    names.set(key, "");
    return aliases.contains(key)
        || isListed(key)
        || names.getPropsWithPrefix("").keySet().stream().anyMatch(this::isListed);
  }

  private boolean isListed(String key) {
    return locked.stream().anyMatch(it -> it.matcher(key).matches());
  }

  /** Throws {@code LIBRA_PERMISSION_DENIED} if the value would change a locked setting. */
  public static void requireUnlocked(String key, String value, SparkSession session) {
    whyLocked(key, value, session)
        .ifPresent(
            message -> {
              throw Errors.permissionDenied(message);
            });
  }

  static Optional<String> whyLocked(String key, String value, SparkSession session) {
    PoolSettings settings = of(session);
    return settings.locks(key) && !session.conf().getOption(key).contains(value)
        ? Optional.of(
            "The pool %s locks the setting %s, so this session cannot change it."
                .formatted(settings.pushed.pool(), key))
        : Optional.empty();
  }
}
