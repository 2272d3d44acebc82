package org.libra.spark.calls;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.common.Comet;
import org.libra.spark.protocol.GuaranteeReport;

class GuaranteesTest {
  private static final String CATALOG = "spark.sql.catalog.ice";

  @Test
  void theAuthorizationGuaranteeIsLimitedIfSparkConfContainsTheToken() {
    SparkConf conf = new SparkConf(false).set("spark.connect.authenticate.token", "sesame");
    assertTrue(
        Guarantees.checkPrivileges(conf).stream().anyMatch(it -> it.reason().contains("token")));
  }

  @ParameterizedTest
  @CsvSource({"true, 5s, true, 1", "true, 300s, false, 0", "false, 5s, true, 0"})
  void aShortKillTimeoutAndANativeWriterAreReportedOnlyWithComet(
      boolean hasComet, String timeout, String writes, int reports) {
    SparkConf conf =
        new SparkConf(false)
            .set("spark.sql.extensions", hasComet ? "a.B," + Comet.EXTENSION : "a.B")
            .set("spark.task.reaper.killTimeout", timeout)
            .set("spark.comet.write.iceberg.enabled", writes);
    assertEquals(reports, Guarantees.checkKillTimeout(conf).size());
    Guarantees guarantees = new Guarantees();
    guarantees.checkCometWriters(conf);
    assertEquals(reports, guarantees.reports.size());
  }

  @Test
  void whatLibrasImageSetsIsRecommendedToOtherServers() {
    SparkConf conf = new SparkConf(false).set("spark.task.maxFailures", "16");
    assertTrue(Guarantees.checkHeartbeats(conf).get(0).reason().endsWith("every 10 s"));
    String remedy = Guarantees.checkRetries(conf).get(0).remedy();
    assertTrue(remedy.startsWith("set spark.stage.maxConsecutiveAttempts to 16"), remedy);

    conf.set("spark.executor.heartbeatInterval", "2s");
    conf.set("spark.stage.maxConsecutiveAttempts", "16");
    assertEquals(List.of(), Guarantees.checkHeartbeats(conf));
    assertEquals(List.of(), Guarantees.checkRetries(conf));
  }

  /** A setting that begins with a dot belongs to an Iceberg catalog. */
  @ParameterizedTest
  @CsvSource({
    ".type=hive .cache-enabled=false, , '', ''",
    ".type=hive, it is OtherStore, limited limited limited, OtherStore",
    ".cache-enabled=true, , off, sees the last write",
    ".type=REST, , limited, pauses past the lock timeout",
    ".catalog-impl=org.apache.iceberg.rest.RESTCatalog, , limited, REST catalog ice",
    ".type=hadoop .warehouse=s3a://lake, , off, renaming",
    ".catalog-impl=org.apache.iceberg.hadoop.HadoopCatalog, , off, renaming",
    ".type=hadoop .warehouse=hdfs://lake, , '', ''",
    ".type=hadoop .lock-impl=a.Lock, , '', ''",
    "spark.sql.catalog.other=a.Catalog spark.sql.catalog.other.type=hadoop, , '', ''",
    "spark.hadoop.fs.s3a.secret.key=x, , off, Privileges",
    "spark.hadoop.fs.azure.account.key.lake=x, , off, Privileges",
    ".credential=x, , limited, ice.credential",
    ".uri=jdbc:mysql://ann:x@host/db, , limited, ice.uri",
    ".token-refresh-enabled=true, , '', ''",
    ".s3.secret-access-key=x, , off, Privileges",
  })
  void guaranteesAreDowngradedIfASettingIsUnsafe(
      String settings, String logStoreProblem, String states, String words) {
    SparkConf conf = new SparkConf(false).set(CATALOG, "org.apache.iceberg.spark.SparkCatalog");
    for (String setting : settings.split(" ")) {
      String[] pair = setting.split("=");
      conf.set(setting.startsWith(".") ? CATALOG + pair[0] : pair[0], pair[1]);
    }
    Guarantees guarantees = new Guarantees();
    guarantees.checkTableFormats(conf, logStoreProblem);
    List<GuaranteeReport> limits = guarantees.reports;
    assertTrue(System.getenv("AWS_SECRET_ACCESS_KEY") == null, "unset AWS_SECRET_ACCESS_KEY");
    limits.add(Guarantees.checkKeys(conf));
    limits.removeIf(it -> it.state().equals("holds"));
    assertEquals(states, String.join(" ", limits.stream().map(GuaranteeReport::state).toList()));
    assertTrue(limits.toString().contains(words), limits.toString());
  }
}
