package org.libra.spark.session;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.apache.hadoop.conf.Configuration;
import org.apache.spark.SparkConf;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Each row changes the settings of a server with a remote metastore and a warehouse. */
class CatalogIdTest {
  private static final String BASE =
      "spark.sql.catalogImplementation=hive hive.metastore.uris=thrift://a:1,thrift://b:1"
          + " spark.sql.warehouse.dir=/tables ";

  private static String id(String changes, String host) {
    SparkConf conf = new SparkConf(false);
    Configuration hadoop = new Configuration(false);
    for (String setting : (BASE + changes).split(" ")) {
      String[] pair = setting.split("=", 2);
      if (setting.startsWith("spark.")) {
        conf.set(pair[0], pair[1]);
      } else {
        hadoop.set(pair[0], pair[1]);
      }
    }
    return CatalogId.of(conf, hadoop, host);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          same    | spark.executor.memory=8g
          same    | hive.metastore.uris=thrift://b:1,thrift://a:1
          same    | spark.sql.warehouse.dir=file:/tables/
          same    | spark.sql.warehouse.dir=/other spark.libra.sharedDirectory=/tables/_libra
          same    | spark.sql.catalog.lake.cache-enabled=false
          same    | spark.sql.catalog.lake.unique-table-location=true
          other   | hive.metastore.uris=thrift://c:1
          other   | metastore.catalog.default=test
          other   | spark.sql.warehouse.dir=s3a://bucket/tables
          other   | fs.defaultFS=hdfs://cluster
          other   | spark.libra.sharedDirectory=/sessions
          other   | spark.sql.catalog.lake.uri=http://lake
          other   | spark.sql.defaultCatalog=lake
          other   | spark.sql.defaultCatalog=lake hive.metastore.uris= fs.defaultFS=hdfs://cluster
          other   | spark.sql.defaultCatalog=l hive.metastore.uris= spark.libra.sharedDirectory=/s
          other   | hive.metastore.uris= javax.jdo.option.ConnectionURL=jdbc:postgresql://db/hive
          other   | hive.metastore.uris= javax.jdo.option.ConnectionURL=jdbc:derby://db/hive
          machine | spark.sql.defaultCatalog=lake spark.sql.catalogImplementation=in-memory
          machine | hive.metastore.uris=thrift://localhost:9083
          machine | spark.sql.warehouse.dir=spark-warehouse
          private | spark.sql.catalogImplementation=in-memory
          private | hive.metastore.uris=
          private | hive.metastore.uris= javax.jdo.option.ConnectionURL=jdbc:derby:/data/hive
          private | spark.sql.defaultCatalog=db spark.sql.catalog.db.url=jdbc:h2:mem:test
          """)
  void theIdDependsOnlyOnCatalogAndStorageLocations(String expected, String changes) {
    String id = id(changes, "here");
    assertEquals(expected.equals("private"), id.isEmpty());
    assertEquals(expected.equals("same"), id.equals(id("", "here")));
    assertEquals(expected.equals("machine"), !id.equals(id(changes, "there")));
  }

  @ParameterizedTest
  @CsvSource({
    "true, jdbc:derby:;databaseName=metastore_db;create=true",
    "true, jdbc:derby:memory:hive",
    "false, jdbc:derby:;databaseName=/data/hive;create=true",
    "false, jdbc:derby:/data/hive",
    "false, jdbc:derby://db/hive",
    "false, org.apache.iceberg.inmemory.InMemoryFileIO",
    "false, thrift://a:1"
  })
  void anEmbeddedDatabaseOutlivesItsServerOnlyAtAnAbsolutePath(boolean ends, String address) {
    assertEquals(ends, CatalogId.SHORT_LIVED.matcher(address).find());
  }
}
