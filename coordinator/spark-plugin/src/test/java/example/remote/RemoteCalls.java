package example.remote;

import java.io.IOException;
import java.util.Map;
import java.util.TreeMap;

/** Counts the calls to {@link RemoteFileSystem} and to the metastore in this JVM. */
public final class RemoteCalls {
  /** Sees each call. It can delay the call, or make it fail. */
  public interface Observer {
    /**
     * @param call {@code file.NAME} on the driver, {@code task.NAME}, or {@code catalog.NAME}
     * @param target the path, or the destination of a rename. Empty for the catalog
     */
    void onCall(String call, String target) throws IOException;
  }

  public static final Observer NO_OBSERVER = (call, target) -> {};
  public static volatile Observer observer = NO_OBSERVER;

  /** Sees each file call after its effect. A failure here is a lost response. */
  public static volatile Observer afterEffect = NO_OBSERVER;

  private static final Map<String, Integer> COUNTS = new TreeMap<>();

  private RemoteCalls() {}

  static void record(String call, String target) throws IOException {
    synchronized (COUNTS) {
      COUNTS.merge(call, 1, Integer::sum);
    }
    observer.onCall(call, target);
  }

  /** Returns the number of calls by name, and begins to count again. */
  public static Map<String, Integer> take() {
    synchronized (COUNTS) {
      Map<String, Integer> counts = new TreeMap<>(COUNTS);
      COUNTS.clear();
      return counts;
    }
  }
}
