package org.libra.spark.common;

import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.sql.classic.SparkSession;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the catalogs of a session. */
public final class Catalogs {
  public static final String SESSION_CATALOG = "spark_catalog";

  private static final Pattern SETTING = Pattern.compile("spark[.]sql[.]catalog[.]([^.]+)");

  private Catalogs() {}

  /** Returns all names. SHOW CATALOGS would list only those that the session has used. */
  public static Set<String> names(SparkSession session) {
    Set<String> names = new TreeSet<>(Set.of(SESSION_CATALOG));
    for (String key : CollectionConverters.asJava(session.conf().getAll()).keySet()) {
      Matcher setting = SETTING.matcher(key);
      if (setting.matches()) {
        names.add(setting.group(1));
      }
    }
    return names;
  }
}
