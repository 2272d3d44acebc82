package org.libra.spark;

import example.remote.MetastoreListener;
import example.remote.RemoteCalls;
import example.remote.RemoteFileSystem;
import java.nio.file.Path;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.compat.SparkVersion;

/** Spark with a Hive metastore and a file system whose calls are counted. */
final class RemoteWarehouse implements AutoCloseable {
  /** Whether the plug-in accepts this Spark with Hive. If not, the catalog is in memory. */
  static final boolean HAS_HIVE =
      !HookProofTest.REFUSED_WITH_HIVE.contains(SparkVersion.runtimeVersion());

  /** A session without the plug-in's rules and settings. */
  final SparkSession plain;

  final ConnectServer server;

  /** Remote calls by their name in {@link RemoteCalls.Observer}. */
  record Calls(Map<String, Integer> byName) {
    static Calls of(Runnable action) {
      RemoteCalls.take();
      action.run();
      return new Calls(RemoteCalls.take());
    }

    /** Counts the calls whose names begin with a prefix, such as {@code file.list}. */
    int count(String prefix) {
      return byName.keySet().stream()
          .filter(it -> it.startsWith(prefix))
          .mapToInt(byName::get)
          .sum();
    }
  }

  RemoteWarehouse(Path root, Map<String, String> settings) {
    Map<String, String> all = ConnectServer.withOwnSettings(Map.of());
    all.put("spark.sql.catalogImplementation", HAS_HIVE ? "hive" : "in-memory");
    all.put("spark.sql.warehouse.dir", "webhdfs://store" + root + "/warehouse");
    all.put("spark.hadoop.fs.webhdfs.impl", RemoteFileSystem.class.getName());
    all.put("spark.hadoop.fs.oss.impl", RemoteFileSystem.class.getName());
    all.put("spark.hadoop.hive.exec.scratchdir", root + "/scratch");
    all.put(
        "spark.hadoop.hive.metastore.end.function.listeners", MetastoreListener.class.getName());
    all.put(
        "spark.hadoop.javax.jdo.option.ConnectionURL",
        "jdbc:derby:memory:" + UUID.randomUUID() + ";create=true");
    all.putAll(settings);
    plain = LocalSpark.start(root, all).session().newSession();
    // A session takes its rules when it first needs them, and the plug-in is not installed yet.
    plain.sql("SELECT 1").collect();
    server = new ConnectServer(root, all);
  }

  @Override
  public void close() {
    RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
    server.close();
  }
}
