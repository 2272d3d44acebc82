package org.libra.spark;

import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.grants.HomeDirectories;
import org.libra.spark.authorization.grants.HomeDirectoryOfCaller;
import org.libra.spark.authorization.owners.RecordUserInTableFormats;
import org.libra.spark.authorization.policies.IsMember;
import org.libra.spark.authorization.python.RestrictPython;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.tables.ReadsInAnalysis;
import org.libra.spark.common.StoreCredentials;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.compat.DeltaLogStore;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.scheduling.diagnostics.Diagnostics;
import org.libra.spark.scheduling.usage.OperationTracker;
import org.libra.spark.scheduling.usage.ProfileCollector;
import org.libra.spark.session.SharedCode;
import org.libra.spark.session.python.PythonSandbox;
import org.libra.spark.session.settings.HideCatalogSettings;
import org.libra.spark.session.settings.RenamedSettings;
import org.libra.spark.session.settings.SessionSettings;
import org.libra.spark.write.files.TableSettings;
import org.libra.spark.write.formats.DeltaCommits;
import scala.Option;

/** Installs the plug-in's analyzer rules, listeners and static settings in Spark. */
final class LibraExtensions {

  /**
   * The setting for Parquet's vectored reads. The plug-in turns them off, because Spark's metrics
   * do not count their bytes. Libra needs that count to enforce read limits.
   */
  private static final String VECTORED_READS = "parquet.hadoop.vectored.io.enabled";

  /**
   * The SparkSessionExtensions into which the plug-in's rules were installed. All sessions of a
   * server share this object.
   */
  private static SparkSessionExtensions last;

  private LibraExtensions() {}

  /**
   * Installs the rules and settings, once for each server. Call this before any request creates a
   * session, because a session copies its rules and settings when it is created.
   *
   * @return whether the rules are installed. Without them, no privileges can be checked
   */
  static synchronized boolean install() {
    Option<SparkSession> first = SparkSession.getDefaultSession();
    if (first.isDefined() && first.get().extensions() != last) {
      installForServer(first.get().extensions(), first.get().sparkContext());
      // Remember the extensions only after the installation has succeeded, so that a failed
      // installation is retried.
      last = first.get().extensions();
    }
    return first.isDefined();
  }

  private static void installForServer(SparkSessionExtensions extensions, SparkContext context) {
    configure(context);
    keepSentResponses(context.conf());
    PythonSandbox.install(context);
    SharedCode.enlargeCache(context);
    RestrictPython.useArrowByDefault(context.conf());
    SessionSettings.findExtensions(context);
    HideCatalogSettings.redactUrls(context.conf());
    JobGate.install(context);
    OperationTracker.startListening(context);
    ProfileCollector.startListening(context);
    Diagnostics.collectLogs(context);
    SparkThreads.startNewThreadForEachFlow();
    IsMember.install();
    HomeDirectoryOfCaller.install();
    HookOrder.ofServer().forEach(hook -> hook.installer().accept(extensions));
  }

  static synchronized void installForBatch(
      SparkSessionExtensions extensions, SparkContext context) {
    RenamedSettings.refuse(context.conf());
    configure(context);
    HookOrder.ofBatch(context.conf().get(BatchExtensions.USER, null))
        .forEach(hook -> hook.installer().accept(extensions));
  }

  /**
   * Enlarges the buffer of sent responses that Spark Connect replays when a client reattaches.
   *
   * <p>When a coordinator dies, all responses in gRPC's flow-control window are lost, and that
   * window can exceed Spark's default buffer of 10 MB. Each running query has its own buffer, so
   * the size depends on the driver's heap.
   */
  private static void keepSentResponses(SparkConf conf) {
    long megabytes = Math.max(10, Math.min(64, (Runtime.getRuntime().maxMemory() >> 20) / 32));
    conf.setIfMissing(
        "spark.connect.execute.reattachable.observerRetryBufferSize", megabytes + "m");
  }

  private static void configure(SparkContext context) {
    TableSettings.configure(context, JobDirectoryCommitProtocol.class, StreamCommitProtocol.class);
    HomeDirectories.configure(context);
    StoreCredentials.redact(context.conf());
    ListingHook.install(context.conf(), ReadsInAnalysis::list);
    DeltaLogStore.install(context.conf(), DeltaCommits::beginLogFileWrite);
    context.hadoopConfiguration().setIfUnset(VECTORED_READS, "false");
    RecordUserInTableFormats.configureDeltaUserMetadata(context.conf());
  }
}
