package org.libra.spark;

import example.remote.RemoteCalls;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicBoolean;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.common.Errors;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;

/** Makes queries meet a commit, on the file system of {@link RemoteWarehouse}. */
final class CommitRace {
  private CommitRace() {}

  static Client withHeaders(Client client, Metadata headers) {
    return new Client(
        ClientInterceptors.intercept(
            client.channel(), MetadataUtils.newAttachHeadersInterceptor(headers)),
        client.session());
  }

  /**
   * Runs a write, and pauses it for a query before each step that moves or deletes a file. Returns
   * the answers of these queries. While one waits, the write goes on.
   */
  static List<String> readAtEachStep(Runnable write, Callable<String> query) {
    List<Overlap.Background> readers = new ArrayList<>();
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.rename") || call.equals("file.delete")) {
            synchronized (readers) {
              if (readers.stream().allMatch(Overlap.Background::isDone)) {
                readers.add(new Overlap.Background(query));
                while (!readers.get(readers.size() - 1).isDone() && !isReaderWaiting()) {
                  Errors.orThrow(() -> Thread.sleep(20));
                }
              }
            }
          }
        };
    try {
      write.run();
    } finally {
      RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
    }
    return readers.stream().map(Overlap.Background::result).toList();
  }

  /** Hive's client moves files while it holds the monitor that all calls of the catalog need. */
  private static boolean isReaderWaiting() {
    return Thread.getAllStackTraces().entrySet().stream()
        .anyMatch(
            it ->
                Arrays.toString(it.getValue()).contains(".awaitNewVersion(")
                    || (it.getKey().getState() == Thread.State.BLOCKED
                        && it.getValue().length > 0
                        && it.getValue()[0].getClassName().contains("HiveExternalCatalog")));
  }

  /** Runs a whole write just before the first listing of a directory whose path has this end. */
  static void writeBeforeListing(String directory, Runnable write) {
    AtomicBoolean isFirst = new AtomicBoolean(true);
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.list") && target.endsWith(directory) && isFirst.getAndSet(false)) {
            write.run();
          }
        };
  }
}
