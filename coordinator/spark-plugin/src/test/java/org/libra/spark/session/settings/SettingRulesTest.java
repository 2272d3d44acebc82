package org.libra.spark.session.settings;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hive.conf.HiveConf;
import org.apache.orc.OrcConf;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.junit.jupiter.api.Test;
import org.libra.spark.session.settings.SettingRules.Access;

class SettingRulesTest {
  private static final Configuration HADOOP = new Configuration();
  private static final String OF_NEWER_SPARK = "spark.sql.ofANewerSpark";

  private static Access access(String key) {
    return SettingRules.ofSetting(key, HADOOP).access();
  }

  /** The head of {@code reviewed.txt} says what to do if this fails. */
  @Test
  void eachSettingOfSparkHasBeenReviewed() throws ClassNotFoundException {
    Class.forName("org.apache.spark.sql.hive.HiveUtils$");
    Class.forName("org.apache.spark.sql.connect.config.Connect$");
    List<String> keys = new ArrayList<>();
    for (ConfigEntry<?> entry : SQLConf$.MODULE$.getConfigEntries()) {
      keys.add(entry.key());
    }
    assertTrue(keys.size() > 600, keys.size() + " settings");
    keys.removeIf(key -> key.startsWith("spark.libra."));
    keys.removeIf(key -> SQLConf.isStaticConfigKey(key) || SettingRules.REVIEWED.contains(key));
    assertEquals(List.of(), keys);
  }

  @Test
  void anUnreviewedSparkSettingIsLocked() {
    ConfigEntry<?> entry = SQLConf.buildConf(OF_NEWER_SPARK).intConf().createOptional();
    try {
      assertEquals(Access.LOCKED, access(OF_NEWER_SPARK));
    } finally {
      SQLConf$.MODULE$.unregister(entry);
    }
  }

  /** Otherwise such a key would count as a user's own variable. */
  @Test
  void everyHadoopEcosystemSettingIsClassified() {
    Configuration defaults = new Configuration();
    List.of("hdfs", "mapred", "yarn").forEach(it -> defaults.addResource(it + "-default.xml"));
    List<String> keys = new ArrayList<>();
    defaults.forEach(it -> keys.add(it.getKey()));
    List.of(HiveConf.ConfVars.values()).forEach(it -> keys.add(it.varname));
    List.of(OrcConf.values()).forEach(it -> keys.add(it.getAttribute()));
    assertTrue(keys.size() > 2_000, keys.size() + " keys");
    // Only MapReduce's own tasks read it. It is locked once the JVM has loaded their defaults.
    keys.remove("map.sort.class");
    keys.removeIf(key -> SettingRules.byRule(key) != null || access(key) == Access.LOCKED);
    assertEquals(List.of(), keys);
  }

  @Test
  void aliasesOfALockedHadoopKeyAreLocked() {
    for (String key :
        List.of("fs.defaultFS", " fs.defaultFS", "fs.default.name", "spark.hadoop.fs.defaultFS")) {
      assertEquals(Access.LOCKED, access(key), key);
    }
  }
}
