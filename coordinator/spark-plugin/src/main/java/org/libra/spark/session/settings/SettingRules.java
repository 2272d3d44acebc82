package org.libra.spark.session.settings;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.sql.internal.SQLConf$;

/**
 * Decides whether users may change a setting while authorization is on. The rules are in the
 * resource {@code rules.txt}.
 */
public final class SettingRules {
  /** Says whether users other than administrators may change a setting. */
  public enum Access {
    ALLOWED,
    /** The user may change it, but can then read no view of another owner. */
    NOT_WITH_VIEWS,
    LOCKED
  }

  /**
   * The verdict of one setting.
   *
   * @param reason completes the phrase "the setting, which …"; empty if it is allowed
   */
  public record Verdict(Access access, String reason) {}

  private record Rule(Pattern keys, Verdict verdict) {}

  static final Verdict ALLOWED = new Verdict(Access.ALLOWED, "");
  static final Verdict NOT_REVIEWED =
      new Verdict(
          Access.LOCKED,
          "is unknown to Libra's plug-in, and is not in spark.libra.allowedSettings");
  private static final Verdict OF_HADOOP =
      new Verdict(Access.LOCKED, "replaces a setting of the server's Hadoop configuration");

  /** The prefixes with which spark-submit passes a key to Hadoop. */
  private static final Pattern HADOOP_PREFIX = Pattern.compile("^spark\\.(hadoop\\.|(?=hive\\.))");

  private static final List<Rule> RULES = readRules();
  static final Set<String> REVIEWED = Set.copyOf(lines("reviewed.txt"));

  private SettingRules() {}

  /**
   * Evaluates a key of a session's settings.
   *
   * @param hadoop the server's configuration. A key that it has is not a user's own variable
   */
  static Verdict ofSetting(String key, Configuration hadoop) {
    Verdict verdict = byRule(key);
    if (verdict != null) {
      return verdict;
    }
    if (key.startsWith("spark.")) {
      boolean isOfSpark =
          key.matches("spark\\.(sql|connect)\\..*") && SQLConf$.MODULE$.containsConfigKey(key);
      return isOfSpark && !REVIEWED.contains(key) ? NOT_REVIEWED : ALLOWED;
    }
    return Configuration.isDeprecated(key.trim()) || hadoop.getRaw(key) != null
        ? OF_HADOOP
        : ALLOWED;
  }

  /** Evaluates an option of a reader, a writer or a table. Spark passes options to Hadoop too. */
  public static Verdict ofOption(String key) {
    Verdict verdict = byRule(key);
    return verdict == null ? ALLOWED : verdict;
  }

  /** Returns the verdict of the first rule that matches; null if none does. */
  static Verdict byRule(String key) {
    String name = withoutHadoopPrefix(key);
    for (Rule rule : RULES) {
      if (rule.keys().matcher(name).matches()) {
        return rule.verdict();
      }
    }
    return null;
  }

  static String withoutHadoopPrefix(String key) {
    // Hadoop trims its keys.
    return HADOOP_PREFIX.matcher(key.trim()).replaceFirst("").trim();
  }

  /** Compiles a pattern in which {@code *} matches any text, and case is ignored. */
  static Pattern glob(String pattern) {
    String regex = Pattern.quote(pattern).replace("*", "\\E.*\\Q");
    return Pattern.compile(regex, Pattern.CASE_INSENSITIVE | Pattern.DOTALL);
  }

  private static List<Rule> readRules() {
    Map<String, Access> sections =
        Map.of("allowed", Access.ALLOWED, "views", Access.NOT_WITH_VIEWS, "locked", Access.LOCKED);
    List<Rule> rules = new ArrayList<>();
    Verdict verdict = null;
    for (String line : lines("rules.txt")) {
      if (line.startsWith("[")) {
        String[] parts = line.substring(1).split("]", 2);
        verdict = new Verdict(sections.get(parts[0]), parts[1].strip());
      } else {
        rules.add(new Rule(glob(line), verdict));
      }
    }
    return rules;
  }

  /** Returns the lines of a resource, without comments and empty lines. */
  public static List<String> lines(String resource) {
    try (InputStream file = SettingRules.class.getResourceAsStream(resource)) {
      return new String(file.readAllBytes(), UTF_8)
          .lines()
          .filter(line -> !line.isEmpty() && !line.startsWith("#"))
          .toList();
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}
