package org.libra.spark.compat;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import java.util.List;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.catalyst.QualifiedTableName;
import org.apache.spark.sql.catalyst.catalog.InMemoryCatalog;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.OneRowRelation;
import org.junit.jupiter.api.Test;

class PrivateMembersTest {
  @Test
  void relationCacheKeepsTablesOnlyWhileItIsEnabled() {
    var catalog = new SessionCatalog(new InMemoryCatalog(new SparkConf(), new Configuration()));
    var name = new QualifiedTableName("spark_catalog", "default", "t");
    boolean wasCached = false;
    for (boolean isEnabled : List.of(true, false, false, true, true)) {
      PrivateMembers.enableRelationCache(catalog, isEnabled, PrivateMembers.SubstituteCache::new);
      assertEquals(wasCached && isEnabled, catalog.getCachedTable(name) != null);
      catalog.cacheTable(name, new OneRowRelation());
      wasCached = catalog.getCachedTable(name) != null;
      assertEquals(isEnabled, wasCached);
    }
  }

  @Test
  void aCatalogHasALoaderAndABuilderForFunctions() {
    var catalog = new SessionCatalog(new InMemoryCatalog(new SparkConf(), new Configuration()));
    assertNotNull(PrivateMembers.functionLoader(catalog));
    assertNotNull(PrivateMembers.functionBuilder(catalog));
  }
}
