package org.libra.spark.grants;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class HomeDirectoriesTest {
  private static HomeDirectories at(String root, String warehouse) {
    SparkConf conf =
        new SparkConf(false)
            .set(HomeDirectories.KEY, root)
            .set("spark.sql.warehouse.dir", warehouse)
            .set("spark.sql.catalog.ice.warehouse", "s3://lake/ice")
            .set("spark.sql.catalog.aws.warehouse", "arn:aws:s3tables:a");
    return HomeDirectories.of(conf, new Configuration());
  }

  @Test
  void eachUserGetsADirectoryWithAHarmlessNameOfItsOwn() {
    List<String> users =
        List.of(
            "bob",
            "Bob",
            "bob.",
            "bob/a",
            "..",
            ".",
            "*",
            "_checkpoints",
            "a=b",
            "é",
            "è",
            "${a}",
            "b".repeat(300),
            HomeDirectories.directoryName("Bob"));
    List<String> names = users.stream().map(HomeDirectories::directoryName).distinct().toList();
    assertEquals(users.size(), names.size());
    names.forEach(it -> assertTrue(it.matches("[a-z0-9~]{1,64}"), it));
    assertTrue(at("/homes", "/tables").homeOf("").isEmpty());
  }

  @Test
  void theNamesOfDirectoriesNeverChange() {
    HomeDirectories homes = at("s3a://lake/ice2/", "/tables");
    assertEquals("s3a://lake/ice2/a.b@c.org", homes.homeOf("a.b@c.org").get());
    assertEquals("s3a://lake/ice2/bob~cd9fb1e148ccd8442e5aa74904cc73bf", homes.homeOf("Bob").get());
  }

  @Test
  void anInvalidOrOverlappingRootGivesNobodyAHome(@TempDir Path data) throws IOException {
    Path tables = Files.createDirectory(data.resolve("tables"));
    Path link = Files.createSymbolicLink(data.resolve("link"), tables);
    for (Object root :
        List.of(
            "homes",
            "/a*",
            "/",
            data,
            tables,
            "file://" + tables + "/a",
            link,
            "s3a://lake",
            "s3a://lake/ice/a")) {
      HomeDirectories homes = at(root.toString(), tables.toString());
      assertTrue(homes.homeOf("bob").isEmpty(), root.toString());
      assertEquals("off", homes.guaranteeReports(Grants.current()).get(0).state());
    }
  }
}
