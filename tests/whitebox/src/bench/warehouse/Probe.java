import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import example.remote.RemoteCalls;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.spark.SparkContext;
import org.apache.spark.metrics.source.CodegenMetrics;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerTaskEnd;

/**
 * Delays the file calls of a Spark server, and tells over HTTP what the server has done since the
 * last request. Writes its port into the file {@code probe.port} of the working directory.
 */
public final class Probe extends SparkListener {
  private static final int FILE_CALL_MILLIS = 20;
  private static final ObjectMapper JSON = new ObjectMapper();

  private final Map<String, Integer> listingsByDirectory = new ConcurrentHashMap<>();
  private final AtomicLong tasks = new AtomicLong();
  private final AtomicLong lastWriteMillis = new AtomicLong();
  private final AtomicLong reportedClasses = new AtomicLong();

  public Probe() throws IOException {
    RemoteCalls.observer = this::onFileCall;
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    server.createContext("/", this::answer);
    server.start();
    Files.writeString(Path.of("probe.port"), String.valueOf(server.getAddress().getPort()));
  }

  private void onFileCall(String call, String path) throws IOException {
    if (call.endsWith(".list")) {
      listingsByDirectory.merge(path, 1, Integer::sum);
    }
    try {
      Thread.sleep(FILE_CALL_MILLIS);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(call);
    }
  }

  @Override
  public void onTaskEnd(SparkListenerTaskEnd task) {
    tasks.incrementAndGet();
    // Tasks that list files during a commit belong to that commit.
    if (task.taskMetrics() != null && task.taskMetrics().outputMetrics().recordsWritten() > 0) {
      lastWriteMillis.accumulateAndGet(task.taskInfo().finishTime(), Math::max);
    }
  }

  private void answer(HttpExchange exchange) throws IOException {
    try (exchange) {
      SparkContext.getOrCreate().listenerBus().waitUntilEmpty(60_000);
      long classes = CodegenMetrics.METRIC_COMPILATION_TIME().getCount();
      Map<String, Object> counts =
          Map.of(
              "calls", RemoteCalls.take(),
              "listings", listingsByDirectory.values().stream().reduce(0, Math::max),
              "tasks", tasks.getAndSet(0),
              "classes", classes - reportedClasses.getAndSet(classes),
              "lastWriteMillis", lastWriteMillis.getAndSet(0));
      listingsByDirectory.clear();
      exchange.sendResponseHeaders(200, 0);
      JSON.writeValue(exchange.getResponseBody(), counts);
    } catch (TimeoutException error) {
      throw new IOException(error);
    }
  }
}
