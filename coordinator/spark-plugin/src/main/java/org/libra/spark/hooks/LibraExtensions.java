package org.libra.spark.hooks;

import java.util.Optional;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.owners.RecordUserInTableFormats;
import org.libra.spark.authorization.python.RestrictPython;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.tables.ReadsInAnalysis;
import org.libra.spark.cache.tables.SharedDeltaLoads;
import org.libra.spark.common.Errors;
import org.libra.spark.common.StoreCredentials;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.proof.HookProof;
import org.libra.spark.common.proof.UnprovenHooks;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.grants.HomeDirectoryOfCaller;
import org.libra.spark.grants.policies.IsMember;
import org.libra.spark.scheduling.CoreScheduler;
import org.libra.spark.scheduling.diagnostics.Diagnostics;
import org.libra.spark.scheduling.diagnostics.FatalTaskErrors;
import org.libra.spark.scheduling.diagnostics.OversizedResults;
import org.libra.spark.session.SharedCode;
import org.libra.spark.session.python.PythonSandbox;
import org.libra.spark.session.settings.HideCatalogSettings;
import org.libra.spark.session.settings.PluginKeys;
import org.libra.spark.session.settings.SessionSettings;
import org.libra.spark.smallqueries.SchemaJobs;
import org.libra.spark.storage.LocalFiles;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.ProfileCollector;
import org.libra.spark.write.formats.DeltaCommits;
import org.libra.spark.write.layout.RebalanceWrites;
import org.libra.spark.write.reruns.RerunAfterConflict;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;
import scala.Option;

/** Installs the plug-in's analyzer rules, listeners and static settings in Spark. */
public final class LibraExtensions {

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

  /** The proof of the hooks in {@link #last}. */
  private static HookProof proof;

  private LibraExtensions() {}

  /**
   * Prepares the server for a request, or fails the request's call if Spark would not call the
   * plug-in's hooks. Returns whether it has failed the call.
   */
  public static boolean failCallUnlessProven(ServerCall<?, ?> call) {
    Optional<String> refusal;
    try {
      refusal =
          defaultSession().isEmpty()
              ? Optional.of("Libra's rules are not in Spark yet")
              : install().map(it -> UnprovenHooks.ERROR_CLASS + ": " + it.message());
    } catch (LinkageError error) {
      Errors.failCallWithLinkageError(call, error);
      return true;
    }
    // With this status, coordinators treat the whole server as unusable, not only one statement.
    refusal.ifPresent(
        it -> call.close(Status.FAILED_PRECONDITION.withDescription(it), new Metadata()));
    return refusal.isPresent();
  }

  /**
   * Returns the session from which Spark Connect derives all others; empty while Spark starts.
   * Spark would create a missing one during the request, and so before it could have any hooks.
   */
  private static Option<SparkSession> defaultSession() {
    Option<SparkSession> known = SparkSession.getDefaultSession();
    return known.isDefined()
        ? known
        : SparkContext$.MODULE$
            .getActive()
            .map(context -> SparkSession.builder().sparkContext(context).getOrCreate());
  }

  /**
   * Installs the rules and settings in the default session's extensions, once for each server. Call
   * this before any request creates a session, because a session copies its rules and settings when
   * it is created.
   *
   * @return why the server must refuse all requests; empty if its hooks are proven
   */
  public static synchronized Optional<UnprovenHooks> install() {
    SparkSession first = SparkSession.getDefaultSession().get();
    if (first.extensions() != last) {
      proof = installForServer(first.extensions(), first.sparkContext());
      // Remember the extensions only after the installation has succeeded, so that a failed
      // installation is retried.
      last = first.extensions();
    }
    return proof.checkServer(first);
  }

  private static HookProof installForServer(
      SparkSessionExtensions extensions, SparkContext context) {
    configure(context);
    keepSentResponses(context.conf());
    PythonSandbox.install(context);
    SharedCode.enlargeCache(context);
    RestrictPython.useArrowByDefault(context.conf());
    SessionSettings.findExtensions(context);
    HideCatalogSettings.redactUrls(context.conf());
    JobGate.install(context);
    SharedDeltaLoads.install(context.conf());
    JobGate.offerJobs(context, SchemaJobs::runIfSmall);
    OperationTracker.startListening(context);
    ProfileCollector.startListening(context);
    CoreScheduler.of(context).watchSharedWork();
    Diagnostics.collectLogs(context);
    FatalTaskErrors.install(context);
    OversizedResults.install(context);
    SparkThreads.startNewThreadForEachFlow();
    IsMember.install();
    HomeDirectoryOfCaller.install();
    return HookProof.install(HookOrder.ofServer(), extensions);
  }

  public static synchronized void installForBatch(
      SparkSessionExtensions extensions, SparkContext context) {
    PluginKeys.refuseUnknown(context.conf());
    configure(context);
    HookProof.install(
        HookOrder.ofBatch(context.conf().get(RecordUserInTableFormats.BATCH_USER_KEY, null)),
        extensions);
  }

  /** Wraps the parsers of a batch program's extensions. Call this after all of these. */
  public static void installParsersForBatch(SparkSessionExtensions extensions) {
    HookProof.install(HookOrder.forParameters(), extensions);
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
    TableSettings.configure(context);
    Errors.orThrow(() -> LocalFiles.install(context.hadoopConfiguration(), context.isLocal()));
    RebalanceWrites.registerSetting();
    RerunAfterConflict.registerSetting();
    HomeDirectories.configure(context);
    StoreCredentials.redact(context.conf());
    ListingHook.install(context.conf(), ReadsInAnalysis.SOURCE);
    DeltaCommits.install(context.conf());
    context.hadoopConfiguration().setIfUnset(VECTORED_READS, "false");
    RecordUserInTableFormats.configureDeltaUserMetadata(context.conf());
  }
}
