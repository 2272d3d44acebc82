package org.libra.spark.resultcache;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.DelegatingCatalogExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.request.Caller;

class UnknownCatalogTest {
  /** A catalog without an adapter. Its tables are ordinary files. */
  public static final class OwnCatalog extends DelegatingCatalogExtension {}

  private static void computeKey(SparkSession spark) {
    ResultKey.of(
        "",
        spark.table("t").queryExecution().normalized(),
        Caller.ANONYMOUS,
        spark,
        null,
        0,
        new CoordinatorCacheCheck());
  }

  @Test
  void aQueryIsNotCacheableIfItsCatalogHasNoAdapter(@TempDir Path warehouse) {
    try (SparkSession spark = LocalSpark.start(warehouse).session()) {
      spark.sql("CREATE TABLE t (id INT) USING csv");
      computeKey(spark);
      spark.conf().set("spark.sql.catalog.spark_catalog", OwnCatalog.class.getName());
      assertTrue(
          assertThrows(NotCacheable.class, () -> computeKey(spark))
              .getMessage()
              .contains("no adapter"));
    }
  }
}
