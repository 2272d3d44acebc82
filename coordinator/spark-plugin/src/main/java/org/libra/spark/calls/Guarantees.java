package org.libra.spark.calls;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.common.Comet;
import org.libra.spark.common.StoreCredentials;
import org.libra.spark.common.UnknownExtensions;
import org.libra.spark.common.proof.HookProof;
import org.libra.spark.common.proof.UnprovenHooks;
import org.libra.spark.compat.delta.DeltaLogStore;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.grants.ranger.Ranger;
import org.libra.spark.protocol.GuaranteeReport;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.request.ConnectToken;
import org.libra.spark.scheduling.CoreScheduler;
import org.libra.spark.scheduling.FindPreemptibleStages;
import org.libra.spark.scheduling.diagnostics.Diagnostics;
import org.libra.spark.session.python.PythonSandbox;
import org.libra.spark.session.settings.HideCatalogSettings;
import org.libra.spark.session.settings.OperatorSession;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.files.Committers;
import scala.Tuple2;

/**
 * Checks which of Libra's guarantees hold on this server, such as "Two writers lose no rows". The
 * checks use the server's settings and its past writes.
 */
final class Guarantees {
  private static final Pattern SECRET_KEY =
      Pattern.compile(
          "(?i).*(secret|password|credential|token|authorization|(api|private)[._-]?key|sas-token[.].*|connection-string.*)");
  private static final Pattern SECRET_IN_URL =
      Pattern.compile("(?i)(password|pwd|token)=|://[^/@]+:[^/@]+@");

  /** Spark's default for the attempts of a task, and for those of a stage. */
  private static final int DEFAULT_ATTEMPTS = 4;

  static final String WRITERS = "Two writers lose no rows";
  static final String OVERWRITE = "A failed OVERWRITE keeps the old rows";
  static final String CANCEL = "A cancelled write has written nothing";
  static final String SURVIVES = "A write survives its Spark server";
  static final String FRESH = "A read sees the last write";
  static final String WHOLE = "A read sees all of a write or none";

  static final String HOOKS = "Spark calls the plug-in's hooks";
  static final String PRIVILEGES = "Privileges protect the data";

  final List<GuaranteeReport> reports = new ArrayList<>();

  /**
   * Checks all guarantees. A guarantee that holds gets one report. Any other gets one report per
   * problem.
   */
  static List<GuaranteeReport> check(SparkContext context) {
    if (!HookProof.hasCheckedServer()) {
      return List.of(
          new GuaranteeReport(
              WRITERS,
              "limited",
              "the server has not opened a session yet, so its settings are not checked",
              "try again in a few seconds"));
    }
    UnprovenHooks unproven = HookProof.failureOfServer().orElse(null);
    if (unproven != null) {
      String reason = "the server refuses all statements, because " + unproven.reason();
      return List.of(new GuaranteeReport(HOOKS, "off", reason, unproven.remedy()));
    }
    Guarantees guarantees = new Guarantees();
    guarantees.checkCommitters(context.conf());
    guarantees.checkTableFormats(context.conf(), DeltaLogStore.notInstalledReason());
    guarantees.checkDirectWrites();
    guarantees.checkCometWriters(context.conf());
    guarantees.checkReads(context.conf());
    List<GuaranteeReport> all = new ArrayList<>();
    for (String guarantee : List.of(WRITERS, OVERWRITE, CANCEL, SURVIVES, FRESH, WHOLE)) {
      List<GuaranteeReport> limits =
          guarantees.reports.stream().filter(it -> it.guarantee().equals(guarantee)).toList();
      all.addAll(
          limits.isEmpty() ? List.of(new GuaranteeReport(guarantee, "holds", "", "")) : limits);
    }
    if (Grants.current().mode == Grants.Mode.ON) {
      all.addAll(checkPrivileges(context.conf()));
      all.addAll(PolicyReports.get());
    }
    Ranger ranger = Grants.current().ranger;
    if (ranger != null && !ranger.engineProblem().isEmpty()) {
      all.add(
          new GuaranteeReport(
              "Ranger's policies give access",
              "off",
              "access to all tables is denied, because " + ranger.engineProblem(),
              "put Ranger's jars on the driver's class path (deploy/docs/ranger.md)"));
    }
    List<String> refusals = PrivilegeCheck.reportedWithoutGrant();
    if (Grants.current().mode == Grants.Mode.REPORT && !refusals.isEmpty()) {
      all.add(
          new GuaranteeReport(
              "Report mode lists the statements that would be denied",
              "limited",
              "these actions cannot be allowed by any grant: " + String.join("; ", refusals),
              "change these statements before you set `authorization` to `on`"
                  + " (deploy/docs/privileges.md)"));
    }
    Set<String> extensions = UnknownExtensions.of(context.conf());
    if (!extensions.isEmpty()) {
      all.add(
          new GuaranteeReport(
              "Equal queries share their result",
              "limited",
              "no result is cached, because a hit would skip the checks of the extension "
                  + String.join(" and ", extensions),
              "if the extension does not check or filter queries, add it to "
                  + UnknownExtensions.ALLOWED_KEY));
    }
    if (Diagnostics.logProblem() != null) {
      all.add(
          new GuaranteeReport(
              "A statement has a log",
              "limited",
              "warnings are only in the driver's own log, because " + Diagnostics.logProblem(),
              "use Log4j 2 with synchronous loggers, as Spark does by default"
                  + " (deploy/docs/failures.md)"));
    }
    if (FindPreemptibleStages.reaperEndsExecutors(context)) {
      all.addAll(checkKillTimeout(context.conf()));
      all.addAll(checkRetries(context.conf()));
    }
    all.addAll(checkHeartbeats(context.conf()));
    all.addAll(HomeDirectories.current().guaranteeReports(Grants.current()));
    all.addAll(PythonSandbox.guaranteeReports());
    all.addAll(CoreScheduler.of(context).guaranteeReports());
    for (GuaranteeReport report : CatalogGuarantees.of(context.conf())) {
      all.remove(new GuaranteeReport(report.guarantee(), "holds", "", ""));
      all.add(report);
    }
    return all;
  }

  static List<GuaranteeReport> checkKillTimeout(SparkConf conf) {
    if (!Comet.isInstalled(conf) || conf.getTimeAsMs("spark.task.reaper.killTimeout") >= 60_000) {
      return List.of();
    }
    return List.of(
        new GuaranteeReport(
            "An ordinary cancellation costs no executor",
            "off",
            "a native task of Comet can run to its end after a cancellation, and the task reaper"
                + " kills its executor first",
            "set spark.task.reaper.killTimeout=300s (deploy/docs/comet.md)"));
  }

  /** The task reaper ends executors, and with them the tasks and shuffle files of other users. */
  static List<GuaranteeReport> checkRetries(SparkConf conf) {
    List<String> tooLow =
        Stream.of("spark.task.maxFailures", "spark.stage.maxConsecutiveAttempts")
            .filter(key -> conf.getInt(key, DEFAULT_ATTEMPTS) <= DEFAULT_ATTEMPTS)
            .toList();
    if (tooLow.isEmpty()) {
      return List.of();
    }
    return List.of(
        new GuaranteeReport(
            "A statement survives the cancellations of others",
            "limited",
            "the task reaper ends executors, and a statement fails after it has lost a few of them",
            "set "
                + String.join(" and ", tooLow)
                + " to 16, with the other settings of deploy/docs/runaways.md"));
  }

  /** Only heartbeats report what a running task has read. Executors read the interval at launch. */
  static List<GuaranteeReport> checkHeartbeats(SparkConf conf) {
    String key = "spark.executor.heartbeatInterval";
    long intervalMs = conf.getTimeAsMs(key, "10s");
    if (intervalMs <= 2_000) {
      return List.of();
    }
    return List.of(
        new GuaranteeReport(
            "A statement stops at its pool's maxReadBytes",
            "limited",
            "running tasks report what they have read only every " + intervalMs / 1000 + " s",
            "if a pool has that limit, set " + key + "=2s"));
  }

  static List<GuaranteeReport> checkPrivileges(SparkConf conf) {
    GuaranteeReport keys = checkKeys(conf);
    if (!ConnectToken.isExposed(conf)) {
      return List.of(keys);
    }
    GuaranteeReport token =
        new GuaranteeReport(
            PRIVILEGES,
            "limited",
            "the Spark Connect token is in Spark's settings or environment, which all sessions"
                + " share",
            "no action is needed if a firewall lets only Libra reach Spark's port. Otherwise"
                + " choose a new token and set it only in "
                + ConnectToken.VARIABLE
                + ", which the plug-in hides");
    return keys.state().equals("holds") ? List.of(token) : List.of(keys, token);
  }

  static GuaranteeReport checkKeys(SparkConf conf) {
    if (StoreCredentials.hasKey(conf, System.getenv())) {
      return new GuaranteeReport(
          PRIVILEGES,
          "off",
          "an object store key is in Spark's settings or environment, which all sessions share",
          "use an IAM role, a managed identity or a credentials file instead"
              + " (deploy/docs/production.md)");
    }
    List<String> secrets =
        OperatorSession.catalogSettings(conf).entrySet().stream()
            .filter(
                it ->
                    SECRET_KEY.matcher(it.getKey()).matches()
                        || SECRET_IN_URL.matcher(it.getValue()).find())
            .map(it -> "spark.sql.catalog." + it.getKey())
            .filter(HideCatalogSettings::isHidden)
            .sorted()
            .toList();
    return secrets.isEmpty()
        ? new GuaranteeReport(PRIVILEGES, "holds", "", "")
        : new GuaranteeReport(
            PRIVILEGES,
            "limited",
            "a catalog's secret is in Spark's settings ("
                + String.join(", ", secrets)
                + "). Libra hides it, but a user with CODE can read it",
            "grant CODE only to users who may use the catalog's account");
  }

  private void checkCommitters(SparkConf conf) {
    if (!TableSettings.usesLibraCommitProtocol()) {
      String key = TableSettings.COMMIT_PROTOCOL_KEY;
      add(
          "off",
          "writes to file-based tables do not use the plug-in's commit protocol,"
              + " because "
              + key
              + " is "
              + conf.get(key),
          "remove that setting, or use Delta Lake or Iceberg",
          WRITERS,
          OVERWRITE,
          CANCEL,
          SURVIVES);
      return;
    }
    Set<String> unknown = new TreeSet<>(Committers.unknownCommittersUsed());
    for (String key :
        List.of("spark.sql.parquet.output.committer.class", Committers.COMMITTER_CLASS_KEY)) {
      conf.getOption(key)
          .filterNot(Committers::isKnownToHideUncommittedFiles)
          .foreach(unknown::add);
    }
    if (!unknown.isEmpty()) {
      add(
          "off",
          "writes with the committer " + String.join(" or ", unknown) + " work as in plain Spark",
          "use Hadoop's default committer, an S3A committer, Delta Lake or Iceberg",
          WRITERS,
          OVERWRITE,
          CANCEL,
          SURVIVES);
    }
    if (TableSettings.usesCloudCommitters()) {
      add(
          "limited",
          "a killed job leaves incomplete uploads in the bucket (S3A committers of"
              + " spark-hadoop-cloud). Later jobs do not abort them, to protect concurrent writes",
          "give the bucket a lifecycle rule that aborts incomplete uploads after some days",
          WRITERS);
    }
  }

  void checkTableFormats(SparkConf conf, String logStoreProblem) {
    if (logStoreProblem != null) {
      String reason =
          "the plug-in does not see the commits of Delta tables, because " + logStoreProblem;
      add(
          "limited",
          reason,
          "make sure that this log store is safe with several drivers, or remove the setting",
          WRITERS);
      add(
          "limited",
          reason,
          "look at the table's history if a write ends with LIBRA_OUTCOME_UNKNOWN",
          CANCEL,
          SURVIVES);
    }
    for (Tuple2<String, String> setting : conf.getAllWithPrefix("spark.sql.catalog.")) {
      if (!setting._2().startsWith(TableSettings.ICEBERG_PACKAGE)) {
        continue;
      }
      String key = "spark.sql.catalog." + setting._1();
      if (conf.get(key + ".cache-enabled", "").equalsIgnoreCase("true")) {
        add(
            "off",
            "sessions cache the tables of the Iceberg catalog " + setting._1(),
            "remove " + key + ".cache-enabled",
            FRESH);
      }
      if (isCatalog(conf, key, "rest", "org.apache.iceberg.rest.RESTCatalog")) {
        add(
            "limited",
            "the plug-in's lock does not cover a commit whose server pauses past the lock timeout."
                + " Only the REST catalog "
                + setting._1()
                + " protects such an Iceberg commit from conflicts",
            "no action is needed if the catalog commits atomically. The catalog of SeaweedFS 4.18"
                + " does not",
            WRITERS);
      }
      if (isCatalog(conf, key, "hadoop", "org.apache.iceberg.hadoop.HadoopCatalog")
          && !conf.get(key + ".warehouse", "").startsWith("hdfs:")
          && !conf.contains(key + ".lock-impl")) {
        add(
            "off",
            "the Iceberg catalog "
                + setting._1()
                + " commits by renaming a file. With several servers, that is safe only on HDFS",
            "set " + key + ".type to rest, hive or jdbc, and leave catalog-impl unset",
            WRITERS);
      }
    }
  }

  /**
   * Returns whether an Iceberg catalog has the given type, configured by short name or by class
   * name.
   */
  private static boolean isCatalog(SparkConf conf, String key, String type, String className) {
    return conf.get(key + ".type", "").equalsIgnoreCase(type)
        || conf.get(key + ".catalog-impl", "").equals(className);
  }

  void checkCometWriters(SparkConf conf) {
    for (String writer : List.of("parquet", "iceberg", "iceberg.splitOperator")) {
      String key = "spark.comet.write." + writer + ".enabled";
      if (Comet.isInstalled(conf) && conf.get(key, "").strip().equalsIgnoreCase("true")) {
        add(
            "limited",
            "a write that Comet commits itself gets no second attempt",
            "remove " + key + " (deploy/docs/comet.md)",
            SURVIVES);
      }
    }
  }

  private void checkDirectWrites() {
    if (LockRegistries.OF_PROCESS.hasUnregisteredWrites()) {
      add(
          "limited",
          "a client has written directly through Spark's port. Other servers and batches do not see"
              + " the locks of such writes",
          "send all writes through Libra (deploy/docs/locks.md)",
          WRITERS);
    }
  }

  private void checkReads(SparkConf conf) {
    if (TableSettings.cachesFileLists()) {
      add(
          "limited",
          "tables.writers is not `any`, so queries do not see files that programs"
              + " outside this cluster add to managed tables",
          "if such programs exist, run REFRESH TABLE after they write",
          FRESH);
    }
    add(
        "limited",
        "a commit to a file-based table, such as Parquet, is not atomic. A concurrent"
            + " query can miss rows. On an object store, such a commit can take minutes",
        "use Delta Lake or Iceberg for tables that are read while they are written"
            + " (deploy/docs/lake.md)",
        WHOLE);
  }

  private void add(String state, String reason, String remedy, String... guarantees) {
    for (String guarantee : guarantees) {
      reports.add(new GuaranteeReport(guarantee, state, reason, remedy));
    }
  }
}
