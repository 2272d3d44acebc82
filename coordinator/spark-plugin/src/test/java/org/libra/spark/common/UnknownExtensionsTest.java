package org.libra.spark.common;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Set;
import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;

class UnknownExtensionsTest {
  @Test
  void anExtensionIsUnknownUntilTheOperatorAllowsIt() {
    SparkConf conf = new SparkConf(false);
    assertEquals(Set.of(), UnknownExtensions.of(conf));
    conf.set("spark.sql.extensions", "io.delta.sql.DeltaSparkSessionExtension, a.Checks,b.Shapes");
    assertEquals(Set.of("a.Checks", "b.Shapes"), UnknownExtensions.of(conf));
    conf.set(UnknownExtensions.ALLOWED_KEY, "b.Shapes");
    assertEquals(Set.of("a.Checks"), UnknownExtensions.of(conf));
  }
}
