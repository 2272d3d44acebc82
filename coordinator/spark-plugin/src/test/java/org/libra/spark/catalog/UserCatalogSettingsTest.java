package org.libra.spark.catalog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.spark.SparkConf;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate.CatalogIdentity;

class UserCatalogSettingsTest {
  private static final Map<String, String> REST =
      Map.of(
          "lake",
          "org.apache.iceberg.spark.SparkCatalog",
          "lake.type",
          "rest",
          "lake.cache-enabled",
          "false");

  @BeforeEach
  void useIdentity() {
    UserCatalogs.update(new CatalogIdentity(List.of("lake", "spark_catalog"), List.of(), ""));
  }

  @AfterEach
  void forget() {
    UserCatalogs.clear();
  }

  @ParameterizedTest
  @CsvSource({
    "lake, io.unitycatalog.spark.UCSingleCatalog, identity to service",
    "lake.type, hive, lake.type=rest",
    "lake.TOKEN, x, lake.token",
    "lake.credential, x, lake.credential",
    "lake.header.authorization, x, lake.header.Authorization",
    "lake.rest.auth.type, oauth2, lake.rest.auth.type",
    "lake.rest.sigv4-enabled, true, lake.rest.sigv4-enabled",
    "lake.cache-enabled, true, lake.cache-enabled",
    "lake.Cache-Enabled, true, lake.cache-enabled",
    "lake.io-impl, org.apache.iceberg.hadoop.HadoopFileIO, lake.io-impl"
  })
  void aSettingThatDoesNotFitIsNamedInTheRemedy(String key, String value, String expected) {
    Map<String, String> settings = new HashMap<>(REST);
    settings.put(key, value);
    String remedy = UserCatalogSettings.of("lake", settings).problem().orElseThrow().remedy();
    assertTrue(remedy.contains(expected), remedy);
  }

  @Test
  void aRestCatalogFitsButSparksOwnDoesNot() {
    assertEquals(Optional.empty(), UserCatalogSettings.of("lake", REST).problem());
    assertTrue(UserCatalogSettings.of("spark_catalog", REST).problem().isPresent());
  }

  @Test
  void noSettingCanChooseTheAdapterThatSkipsGrants() {
    SparkConf server =
        new SparkConf(false)
            .set("spark.sql.catalog.other", "any.Class")
            .set(CatalogAdapter.adapterKey("other"), "iceberg-user");
    assertEquals(CatalogAdapter.NONE, CatalogAdapter.configured(server).get("other"));
  }
}
