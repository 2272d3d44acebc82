package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.turbo.TurboExtension;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.session.settings.SessionSettings;
import org.sparkproject.connect.grpc.Metadata;

/** What a user can change and read of the settings and of the cache that all users share. */
class ExtensionSettingsTest {
  private static final String SECRET_KEY = "spark.sql.catalog.pg.sesame";
  private static ServerWithAuthorization server;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                "spark.sql.extensions",
                TurboExtension.class.getName(),
                "spark.libra.allowedSettings",
                "spark.afterburner.batch.*, spark.sql.catalog.*",
                "spark.libra.lockedSettings",
                "spark.afterburner.batch.unsafe, spark.sql.shuffle.*, team.*",
                "spark.turbo.checks",
                "on",
                SECRET_KEY,
                "MARKED"));
    server
        .session("admin")
        .run("CREATE TABLE a (id INT) USING csv", "CREATE TABLE b LIKE a", "CREATE TABLE c LIKE a");
    server.grant("SELECT", "default", "ann");
    server.grant("SELECT", "default.b", "bob");
    server.grant("SELECT", "default.c", "bob");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static void assertDenied(String outcome, String words) {
    assertTrue(
        outcome.contains(ServerWithAuthorization.DENIED) && outcome.contains(words), outcome);
  }

  @Test
  void onlyAnAdministratorMayChangeRestrictedSettings() {
    Session bob = server.session("bob");
    Session admin = server.session("admin");
    List<String> keys = new ArrayList<>(TurboExtension.OTHER_KEYS);
    keys.addAll(
        List.of(
            TurboExtension.RULE_KEY,
            "hivevar:" + TurboExtension.RULE_KEY,
            "spark.afterburner.other",
            "spark.afterburner.batch.unsafe",
            "spark.turbo.checks",
            "turbo.mode",
            "spark.hadoop.turbo.mode",
            "team.name",
            "mapred.reduce.tasks",
            "spark.sql.catalog.mine",
            "spark.libra.allowedSettings"));
    for (String key : keys) {
      assertDenied(bob.attempt("SET " + key + " = 2"), key);
      admin.run("SET " + key + " = 2");
    }
  }

  @Test
  void aSettingBecomesAdminOnlyAfterAnExtensionRegistersIt() {
    Session bob = server.session("bob");
    bob.run("SET spark.late.key = 1");
    var entry = SQLConf.buildConf("spark.late.key").intConf().createOptional();
    try {
      assertDenied(bob.attempt("SET spark.late.key = 2"), "spark.libra.allowedSettings");
    } finally {
      SQLConf$.MODULE$.unregister(entry);
    }
  }

  @Test
  void aRegularUserMayChangeHarmlessSettings() {
    Session bob = server.session("bob");
    for (String key :
        List.of(
            "spark.myapp.x",
            "spark.sql.mine",
            "turbo",
            "my.day",
            "spark.app.name",
            "spark.afterburner.batch.size",
            "spark.sql.adaptive.enabled",
            "spark.databricks.delta.schema.autoMerge.enabled",
            "spark.sql.iceberg.merge-schema",
            "spark.libra.resultCache.enabled")) {
      bob.run("SET `" + key + "` = true");
    }
    assertEquals("", bob.run("SET spark.turbo.checks = on", "SELECT * FROM b"));
  }

  @Test
  void aSessionCannotReadTablesIfItStartedWithAnAdminOnlySetting() {
    Session bob = server.session("bob");
    bob.spark().conf().set(TurboExtension.RULE_KEY, "v2");
    assertDenied(bob.attempt("SELECT * FROM b"), TurboExtension.RULE_KEY);
    assertEquals("", bob.run("RESET", "SELECT * FROM b"));

    var launch = bob.spark().sparkContext().conf();
    launch.set("spark.libra.settingsOfSession", "spark.executor.memory,spark.turbo.checks");
    try {
      assertDenied(bob.attempt("SELECT * FROM b"), "spark.turbo.checks");
    } finally {
      launch.remove("spark.libra.settingsOfSession");
    }
  }

  @Test
  void theResetCommandKeepsTheCoordinatorsAdminOnlyDefaults() {
    var request = ConfigRequest.newBuilder();
    request
        .getOperationBuilder()
        .getSetBuilder()
        .addPairsBuilder()
        .setKey("turbo.audit")
        .setValue("on");
    Metadata headers = new Metadata();
    headers.put(Protocol.DEFAULT_SETTINGS_HEADER, "1");
    SessionSettings.onRequest(request.build(), headers);
    Session bob = server.session("bob");
    bob.run("SET turbo.audit = on", "SET my.day = 1", "RESET turbo.audit", "RESET");
    assertEquals("[turbo.audit,on]", bob.run("SET turbo.audit"));
    assertEquals("[my.day,<undefined>]", bob.run("SET my.day"));
  }

  @Test
  void onlyAnAdministratorReadsTheOptionsOfACatalog() {
    Session bob = server.session("bob");
    Session admin = server.session("admin");
    for (String sql :
        List.of(
            "SET",
            "SET KEY",
            "EXECUTE IMMEDIATE 'SET KEY'",
            "SELECT '${KEY}'",
            "SELECT '${hiveconf:KEY}'")) {
      assertTrue(admin.run(sql.replace("KEY", SECRET_KEY)).contains("MARKED"), sql);
      assertFalse(bob.attempt(sql.replace("KEY", SECRET_KEY)).contains("MARKED"), sql);
    }
    assertTrue(bob.run("SET").contains("[spark.turbo.checks,on]"));
  }

  @Test
  void clearCacheKeepsTheCachedTablesOfOtherUsers() {
    Session ann = server.session("ann");
    Session bob = server.session("bob");
    ann.run("CACHE LAZY TABLE a", "CACHE LAZY TABLE b");
    bob.run("CACHE LAZY TABLE b", "CACHE LAZY TABLE c", "CLEAR CACHE", "CLEAR CACHE");
    assertEquals(List.of("a", "b"), cachedTables(ann));
    ann.run("SELECT * FROM a", "CLEAR CACHE");
    assertEquals(List.of(), cachedTables(ann));
  }

  private static List<String> cachedTables(Session session) {
    return session.as(
        () -> Stream.of("a", "b", "c").filter(session.spark().catalog()::isCached).toList());
  }
}
