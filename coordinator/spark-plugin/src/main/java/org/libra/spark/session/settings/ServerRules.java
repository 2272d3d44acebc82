package org.libra.spark.session.settings;

import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.apache.spark.util.Utils;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.Errors;
import org.libra.spark.session.settings.SettingRules.Access;
import org.libra.spark.session.settings.SettingRules.Verdict;
import org.sparkproject.guava.base.Suppliers;

/**
 * Extends {@link SettingRules} by what differs between servers: extensions and the operator's
 * lists.
 */
final class ServerRules {
  private static final String ALLOWED_KEY = "spark.libra.allowedSettings";
  private static final String LOCKED_KEY = "spark.libra.lockedSettings";

  /** On an exclusive server, the keys of its configuration that its session has chosen. */
  private static final String OF_SESSION_KEY = "spark.libra.settingsOfSession";

  private static final Verdict OF_EXTENSION =
      new Verdict(Access.LOCKED, "belongs to an extension of Spark, and is not in " + ALLOWED_KEY);
  private static final Verdict BY_OPERATOR = new Verdict(Access.LOCKED, "is in " + LOCKED_KEY);

  private static ServerRules last;

  private record Choice(Pattern keys, int length, Verdict verdict) {}

  private final SparkContext server;
  private final Supplier<ExtensionKeys> extensions;

  /** The operator's patterns. The longest comes first, and of two equally long ones the lock. */
  private final List<Choice> choices;

  /** Each statement looks up all keys of its session. An extension can register a key late. */
  private final Map<List<Object>, Verdict> verdicts = BoundedMaps.withMaxSize(5_000);

  private ServerRules(SparkContext server) {
    this.server = server;
    ClassLoader loader = Utils.getContextOrSparkClassLoader();
    // With authorization off, no jar is read.
    extensions =
        Suppliers.memoize(() -> Errors.orThrow(() -> new ExtensionKeys(server.conf(), loader)));
    choices =
        Stream.concat(choices(LOCKED_KEY, BY_OPERATOR), choices(ALLOWED_KEY, SettingRules.ALLOWED))
            .sorted(Comparator.comparingInt(Choice::length).reversed())
            .toList();
  }

  /**
   * Returns the rules of a server. The first call decides which class loader has its extensions.
   */
  static synchronized ServerRules of(SparkContext server) {
    if (last == null || last.server != server) {
      last = new ServerRules(server);
    }
    return last;
  }

  private Stream<Choice> choices(String key, Verdict verdict) {
    return list(key).map(it -> new Choice(SettingRules.glob(it), it.length(), verdict));
  }

  private Stream<String> list(String key) {
    return Arrays.stream(server.conf().get(key, "").split(","))
        .map(String::strip)
        .filter(it -> !it.isEmpty());
  }

  Verdict evaluate(String key) {
    boolean isRegistered = SQLConf$.MODULE$.containsConfigKey(key);
    return verdicts.computeIfAbsent(List.of(key, isRegistered), it -> evaluate(key, isRegistered));
  }

  private Verdict evaluate(String key, boolean isRegistered) {
    Verdict ofLibra = SettingRules.ofSetting(key, server.hadoopConfiguration());
    boolean hasRule = SettingRules.byRule(key) != null;
    String name = SettingRules.withoutHadoopPrefix(key);
    for (Choice choice : choices) {
      if (choice.keys().matcher(key).matches() || choice.keys().matcher(name).matches()) {
        // The operator's lists cannot lift a lock of rules.txt, because privileges depend on those.
        return hasRule && choice.verdict() != BY_OPERATOR ? ofLibra : choice.verdict();
      }
    }
    boolean isUnknown =
        ofLibra.access() == Access.ALLOWED && !hasRule && !SettingRules.REVIEWED.contains(key);
    return isUnknown
            && ((isRegistered && !SQLConf.isStaticConfigKey(key))
                || extensions.get().contains(name))
        ? OF_EXTENSION
        : ofLibra;
  }

  /** Returns the keys with which a session has launched this server. */
  Stream<String> keysOfLaunch() {
    return list(OF_SESSION_KEY);
  }

  /**
   * Returns the locked keys with which a session has launched this server. The coordinator has
   * checked only those of {@code rules.txt}.
   */
  List<String> lockedKeysOfLaunch() {
    return keysOfLaunch()
        .filter(
            key ->
                evaluate(key) == BY_OPERATOR
                    || evaluate(key) == OF_EXTENSION
                    || (evaluate(key) == SettingRules.NOT_REVIEWED
                        && !SQLConf.isStaticConfigKey(key)))
        .toList();
  }
}
