package org.libra.spark.session;

import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.spark.JobArtifactState;
import org.apache.spark.SparkContext;
import org.apache.spark.internal.config.package$;
import org.apache.spark.sql.artifact.ArtifactManager;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.StaticSQLConf;
import org.apache.spark.util.ChildFirstURLClassLoader;
import org.apache.spark.util.StubClassLoader;
import org.libra.spark.compat.PrivateMembers;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Lets sessions share the code that Spark generates for queries.
 *
 * <p>Spark caches that code by class loader, and Spark Connect gives each session its own loaders.
 * So the sessions without artifacts get one common loader on the driver, and one on each executor.
 *
 * <p>Nothing is ever added to these loaders. A session keeps its id and its directories, and Spark
 * stores its artifacts there as usual. From then on it uses its own loaders. So do the sessions
 * that Spark makes for itself, such as that of a streaming query.
 */
public final class SharedCode {
  private static final Logger LOG = LoggerFactory.getLogger(SharedCode.class);

  /**
   * Selects the common loader of an executor. With a class directory, the executor would ask the
   * driver for each name that the compiler tries.
   */
  private static final JobArtifactState NO_ARTIFACTS =
      new JobArtifactState("libra-shared", Option.empty());

  private static ClassLoader serverLoader;
  private static ClassLoader sharedLoader;

  private SharedCode() {}

  /**
   * Sizes Spark's code cache, unless the operator has. Its default of 100 classes holds only a few
   * queries. The driver and the executors all use this size, so the smaller heap decides.
   */
  public static void enlargeCache(SparkContext context) {
    long megabytes = Runtime.getRuntime().maxMemory() >> 20;
    if (!context.isLocal()) {
      megabytes = Math.min(megabytes, context.executorMemory());
    }
    long classes = Math.max(100, Math.min(2000, megabytes / 2));
    context
        .conf()
        .setIfMissing(StaticSQLConf.CODEGEN_CACHE_MAX_ENTRIES().key(), String.valueOf(classes));
  }

  /**
   * Gives a session the common loaders, unless it was cloned or restored with artifacts. Call this
   * once, before a client can use the session.
   */
  static void join(SparkSession session) {
    try {
      ArtifactManager artifacts = session.artifactManager();
      // There is no state if the operator has switched the isolation of sessions off.
      if (artifacts.state() == null || hasArtifacts(session)) {
        return;
      }
      PrivateMembers.setJobState(artifacts, new SharedUntilUsed(artifacts));
      // Spark itself drops this loader when the session uploads a jar or a class.
      artifacts.cachedClassLoader_$eq(Option.apply(driverLoader(session)));
    } catch (RuntimeException | LinkageError error) {
      LOG.warn("a session cannot share generated code", error);
    }
  }

  private static boolean hasArtifacts(SparkSession session) {
    SparkContext context = session.sparkContext();
    String id = session.sessionUUID();
    return !Files.notExists(session.artifactManager().artifactPath())
        || context.addedJars().contains(id)
        || context.addedFiles().contains(id)
        || context.addedArchives().contains(id);
  }

  /** Returns a loader with the same classes as Spark's loader for a session without artifacts. */
  private static synchronized ClassLoader driverLoader(SparkSession session) {
    URLClassLoader ofServer = session.sharedState().jarClassLoader();
    if (serverLoader != ofServer) {
      var prefixes = package$.MODULE$.CONNECT_SCALA_UDF_STUB_PREFIXES();
      ClassLoader stubs = StubClassLoader.apply(null, session.sparkContext().conf().get(prefixes));
      sharedLoader =
          new SharedLoader(new ChildFirstURLClassLoader(new URL[0], stubs, ofServer), ofServer);
      serverLoader = ofServer;
    }
    return sharedLoader;
  }

  /**
   * A session's artifact state, whose jobs run with {@link #NO_ARTIFACTS} until the session needs
   * its own state. Spark copies the state for each job, so this can change within a statement.
   */
  private static final class SharedUntilUsed extends JobArtifactState {
    private static final long serialVersionUID = 1;

    private final JobArtifactState own;
    private final AtomicBoolean hasUploadedClasses;
    private volatile boolean isIdUsed;

    SharedUntilUsed(ArtifactManager artifacts) {
      super(artifacts.state().uuid(), artifacts.state().replClassDirUri());
      own = artifacts.state();
      hasUploadedClasses = artifacts.sessionArtifactAdded();
    }

    /**
     * Spark needs the id to add a jar, a file or an archive, and to start a Python worker. So any
     * use of it ends the sharing, whichever command or extension has caused it.
     */
    @Override
    public String uuid() {
      isIdUsed = true;
      return own.uuid();
    }

    /**
     * Scala's default for the first argument of {@link #copy}. Reading the id here does not end the
     * sharing.
     */
    @Override
    public String copy$default$1() {
      return own.uuid();
    }

    @Override
    public JobArtifactState copy(String uuid, Option<String> classDirectory) {
      return isIdUsed || hasUploadedClasses.get() ? own.copy(uuid, classDirectory) : NO_ARTIFACTS;
    }

    /** Executors do not have this class. */
    private Object writeReplace() {
      return own;
    }
  }
}
