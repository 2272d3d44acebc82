package org.libra.spark.session.settings;

import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.function.Predicate;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SessionKey;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.protocol.SessionMessages.SettingsOfPool;
import scala.Tuple2;

/**
 * Lays the values of a pool over the settings of one session. The first of these counts: a lock,
 * the user's choice, the pool's value, the operator's value.
 *
 * <p><b>Invariant:</b> the settings follow from {@link #withoutPool} and the pool alone, whatever
 * the pool had earlier. A restored session and the coordinator cache rely on that.
 */
public final class SettingLayers {
  /** A coordinator sets this in the sessions in which it reads the schemas of queries. */
  private static final String OF_DESCRIBER = "spark.sql.debug.maxToStringFields";

  private static final Map<SparkSession, SettingLayers> OF_SESSION =
      Collections.synchronizedMap(new WeakHashMap<>());

  /** A copy of the original's layers for each session that is being cloned. */
  private static final Map<SessionKey, SettingLayers> OF_CLONE = BoundedMaps.withMaxSize(1_000);

  /** Spark's own map. Its monitor guards all fields, so no statement sees half of a change. */
  private final Map<String, String> settings;

  /** The values of the server and of {@code spark.config}. */
  private final Map<String, String> ofOperator = new HashMap<>();

  /** The keys that the user has set, and not reset since. */
  private final Set<String> chosen = new HashSet<>();

  /** The session's values that the pool's values have replaced; null if a key was unset. */
  private final Map<String, String> covered = new HashMap<>();

  /** The values that the pool has put in place of {@link #covered}. */
  private final Map<String, String> covering = new HashMap<>();

  private PoolSettings pool = PoolSettings.NONE;

  /**
   * A setting as the session would have it without a pool.
   *
   * @param isInherited whether the user has not chosen the value, so that a pool's counts before it
   */
  public record Value(String text, boolean isInherited) {}

  private SettingLayers(Map<String, String> settings) {
    this.settings = settings;
  }

  /** Returns the layers of a session. */
  public static SettingLayers of(SparkSession session) {
    SettingLayers known = OF_SESSION.get(session);
    if (known != null) {
      return known;
    }
    SettingLayers layers = new SettingLayers(session.sessionState().conf().settings());
    for (Tuple2<String, String> it : session.sparkContext().conf().getAll()) {
      layers.ofOperator.put(it._1(), it._2());
    }
    ServerRules.of(session.sparkContext()).keysOfLaunch().forEach(layers.chosen::add);
    layers.ofOperator.keySet().removeAll(layers.chosen);
    layers.pool = PoolSettings.of(session);
    return OF_SESSION.computeIfAbsent(session, it -> layers);
  }

  /** Like {@link #of(SparkSession)}. A clone continues with the layers of its original. */
  static SettingLayers of(SessionHolder holder) {
    SettingLayers layers = of(holder.session());
    SettingLayers original = OF_CLONE.remove(holder.key());
    if (original != null) {
      synchronized (layers.settings) {
        original.copyTo(layers);
        layers.belowPool(() -> {});
      }
    }
    return layers;
  }

  /** Call this before the state of a session is restored. {@code pushed} may be null. */
  public static void open(SessionHolder holder, SettingsOfPool pushed) {
    SettingLayers layers = of(holder);
    if (pushed != null && PoolSettings.store(pushed).isEmpty()) {
      layers.use(PoolSettings.withId(pushed.id()));
    }
  }

  void beforeClone(SessionKey clone) {
    SettingLayers copy = new SettingLayers(new HashMap<>());
    synchronized (settings) {
      copyTo(copy);
    }
    OF_CLONE.put(clone, copy);
  }

  private void copyTo(SettingLayers other) {
    other.ofOperator.putAll(ofOperator);
    other.chosen.clear();
    other.chosen.addAll(chosen);
    other.covered.putAll(covered);
    other.covering.putAll(covering);
    other.pool = pool;
  }

  /** Gives the session these settings. Returns whether it had others. */
  boolean use(PoolSettings wanted) {
    synchronized (settings) {
      boolean isCovered = !covering.isEmpty() && settings.containsKey(PoolSettings.ID_KEY);
      if (wanted == pool && (pool == PoolSettings.NONE || isCovered)) {
        // Restore the locked values, because a SET may have passed its check just before the lock.
        chosen.stream().filter(covering::containsKey).forEach(it -> put(it, covering.get(it)));
        return false;
      }
      belowPool(() -> pool = wanted);
      return true;
    }
  }

  void recordDefault(String key, String value) {
    synchronized (settings) {
      ofOperator.put(key, value);
    }
  }

  /** Call this before Spark sets a value for the user. */
  void beforeSet(String key, String value) {
    if (PoolSettings.whyInvalid(key, value).isPresent()) {
      return;
    }
    synchronized (settings) {
      if (!pool.locks(key)) {
        chosen.add(key);
        covered.remove(key);
        covering.remove(key);
      }
    }
  }

  /**
   * Call this before Spark runs its own RESET. Keys that RESET would remove stay in {@link
   * #chosen}, because the command may only be explained. A chosen key without a value has no
   * effect.
   */
  void beforePlainReset(Predicate<String> keys) {
    synchronized (settings) {
      chosen.removeIf(keys.and(ofOperator::containsKey));
    }
  }

  /** Runs an action that removes the user's values of the matching keys. */
  void reset(Predicate<String> keys, Runnable action) {
    belowPool(
        () -> {
          action.run();
          chosen.removeIf(keys);
        });
  }

  /** Runs an action that restores one setting of {@link #withoutPool}. */
  public void restore(String key, boolean isChosen, Runnable action) {
    belowPool(
        () -> {
          action.run();
          if (isChosen) {
            chosen.add(key);
          } else {
            chosen.remove(key);
          }
        });
  }

  /** Returns the settings that the session would have without a pool. */
  public Map<String, Value> withoutPool() {
    Map<String, Value> values = new HashMap<>();
    synchronized (settings) {
      Map<String, String> below = new HashMap<>(settings);
      below.putAll(covered);
      below.forEach(
          (key, text) -> {
            if (text != null) {
              values.put(key, new Value(text, !chosen.contains(key)));
            }
          });
    }
    return values;
  }

  private void belowPool(Runnable action) {
    synchronized (settings) {
      covered.forEach(this::put);
      covered.clear();
      covering.clear();
      try {
        action.run();
      } finally {
        cover();
      }
    }
  }

  private void cover() {
    if (pool == PoolSettings.NONE) {
      return;
    }
    // Other keys stay, because extensions such as Delta Lake need the values that they have set.
    for (Set<String> keys : List.of(chosen, ofOperator.keySet())) {
      keys.stream()
          .filter(key -> !SessionSettings.isOfServer(key) && pool.locks(key))
          .forEach(key -> covering.put(key, ofOperator.get(key)));
    }
    covering.remove(OF_DESCRIBER);
    pool.config()
        .forEach(
            (key, value) -> {
              if (!chosen.contains(key) || !settings.containsKey(key) || pool.locks(key)) {
                covering.put(key, value);
              }
            });
    covering.put(PoolSettings.ID_KEY, pool.id());
    covering.forEach((key, value) -> covered.put(key, put(key, value)));
  }

  private String put(String key, String value) {
    return value == null ? settings.remove(key) : settings.put(key, value);
  }
}
