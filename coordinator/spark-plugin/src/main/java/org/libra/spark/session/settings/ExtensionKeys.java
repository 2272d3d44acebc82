package org.libra.spark.session.settings;

import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.spark.SparkConf;
import org.libra.spark.compat.ExtensionClasses;

/**
 * Tells the settings of extensions from users' own variables. Most extensions do not register their
 * settings with Spark, so this class derives them from package names and from the texts in the
 * jars.
 */
final class ExtensionKeys {
  /** Matches the classes whose settings are in {@code rules.txt}. */
  private static final Pattern KNOWN =
      Pattern.compile("(io[.]delta|org[.]libra|org[.]apache[.](iceberg|spark[.]sql[.]delta))[.].*");

  /**
   * Matches a key or its start. In a concatenation, Java's compiler writes U+0001 for a variable.
   */
  private static final Pattern KEY =
      Pattern.compile("([a-z][\\w-]*+(?:[.][\\w-]++)++)[.]?(\\x01.*)?");

  /** Matches the namespaces of Spark outside SQL. Extensions read them, and clients send them. */
  private static final Pattern OF_SPARK_CORE =
      Pattern.compile(
          "spark[.](api|app|archives|cores|default|driver|dynamicallocation|executor|files|hadoop|io"
              + "|jars|job|kryo|kryoserializer|kubernetes|local|log|master|memory|network|pyspark|python|rdd|remote"
              + "|rpc|scheduler|serializer|shuffle|speculation|storage|streaming|submit|task|ui|yarn)([.].*)?");

  /** The parts of package names that name no product. */
  private static final Set<String> COMMON_WORDS =
      Set.of(
          "apache",
          "catalog",
          "connector",
          "datasources",
          "extensions",
          "github",
          "source",
          "sources",
          "spark",
          "sql",
          "table");

  /** Bounds the work for a key that a user has made up. */
  private static final int MAX_PARTS = 12;

  /** The keys of Spark SQL and all their prefixes. */
  private static final Set<String> OF_SPARK_SQL =
      SettingRules.REVIEWED.stream()
          .flatMap(key -> prefixes(key).stream())
          .collect(Collectors.toUnmodifiableSet());

  /** The namespaces of the extensions, in lower case. Each covers a key and all keys below it. */
  private final Set<String> namespaces = new HashSet<>();

  /** Reads the jars of the server's extensions. */
  ExtensionKeys(SparkConf server, ClassLoader loader) throws IOException {
    Set<String> classes = ExtensionClasses.of(server, loader);
    classes.removeIf(KNOWN.asMatchPredicate());
    classes.forEach(this::addPackageOf);
    ExtensionClasses.forEachConstant(classes, loader, this::addConstant);
  }

  private void addPackageOf(String className) {
    String[] words = className.toLowerCase(Locale.ROOT).split("[.]");
    for (int i = 1; i < words.length - 1; i++) {
      if (!COMMON_WORDS.contains(words[i])) {
        namespaces.add(words[i]);
        addConstant("spark." + words[i]);
        addConstant("spark.sql." + words[i]);
      }
    }
  }

  private void addConstant(String text) {
    Matcher key = KEY.matcher(text);
    if (!key.matches()) {
      return;
    }
    List<String> prefixes = prefixes(key.group(1));
    if (text.startsWith("spark.")) {
      prefixes.stream().filter(it -> !OF_SPARK_SQL.contains(it)).limit(1).forEach(namespaces::add);
    } else if (prefixes.size() > 2) {
      // Shorter texts, such as table.name, are likely to be a user's variable too.
      namespaces.add(prefixes.get(prefixes.size() - 1));
    }
  }

  /** Returns whether an extension may read this key. A name without a dot is always a variable. */
  boolean contains(String key) {
    return key.contains(".")
        && !OF_SPARK_CORE.matcher(key.toLowerCase(Locale.ROOT)).matches()
        && prefixes(key).stream().anyMatch(namespaces::contains);
  }

  /** Returns {@code a}, {@code a.b} and {@code a.b.c} for {@code a.B.c}. */
  private static List<String> prefixes(String key) {
    String name = key.toLowerCase(Locale.ROOT) + ".";
    return IntStream.range(0, name.length())
        .filter(i -> name.charAt(i) == '.')
        .limit(MAX_PARTS)
        .mapToObj(i -> name.substring(0, i))
        .toList();
  }
}
