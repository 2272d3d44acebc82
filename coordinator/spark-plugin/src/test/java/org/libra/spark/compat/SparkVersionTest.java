package org.libra.spark.compat;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class SparkVersionTest {
  @Test
  void thisBuildIsCompatibleWithTheSparkUnderTest() {
    assertEquals(Optional.empty(), SparkVersion.mismatchMessage());
  }

  @ParameterizedTest
  @ValueSource(strings = {"4.1.0", "4.1.14", "4.1.0-amzn-0", "4.1.1.7.3.2.0-17", "4.1.0-preview2"})
  void patchReleasesAndVendorBuildsAreCompatible(String running) {
    assertEquals(Optional.empty(), SparkVersion.mismatchMessage("4.1", running));
  }

  @ParameterizedTest
  @ValueSource(strings = {"4.0.1", "4.2.0", "4.10.0", "14.1.0", "5.1.0", "<unknown>"})
  void aVersionMismatchIsReportedWithBothVersions(String running) {
    String sentence = SparkVersion.mismatchMessage("4.1", running).orElseThrow();
    assertTrue(
        sentence.contains("built for Spark 4.1, but this is Spark " + running + ":"), sentence);
  }
}
