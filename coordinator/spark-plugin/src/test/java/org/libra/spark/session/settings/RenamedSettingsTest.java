package org.libra.spark.session.settings;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.spark.SparkConf;
import org.apache.spark.sql.internal.SQLConf;
import org.junit.jupiter.api.Test;

class RenamedSettingsTest {
  private static final String OLD_KEY = "spark.libra.allWritersUsePlugin";

  @Test
  void aRenamedSettingIsRejectedWithAHintToItsNewName() {
    SparkConf conf = new SparkConf(false).set(OLD_KEY, "false");
    var error = assertThrows(IllegalArgumentException.class, () -> RenamedSettings.refuse(conf));
    assertTrue(error.getMessage().endsWith(OLD_KEY + "; use libra.tables.writers"));
  }

  @Test
  void theOldNameOfARenamedSettingBecomesAStaticConfig() {
    RenamedSettings.refuse(new SparkConf(false).set("spark.libra.resultCache.enabled", "false"));
    assertTrue(SQLConf.isStaticConfigKey(OLD_KEY));
  }
}
