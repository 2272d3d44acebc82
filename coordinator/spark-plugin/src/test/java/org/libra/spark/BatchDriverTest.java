package org.libra.spark;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs a driver as a process. The test plays the coordinator, and a script plays spark-submit. */
final class BatchDriverTest {
  private static final String EMPTY_SHA256 =
      "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
  private static final String ADMISSION =
      """
      {"wanted": true, "stop": false, "coordinators": [], "logNodes": [], "maxLogBytes": 1000,
       "submit": {"command": [], "conf": {}, "environment": {},
                  "notes": [], "files": [{"name": "job.py", "url": "/job.py", "sha256": "%s"}]}}
      """
          .formatted(EMPTY_SHA256);

  /** More than the number of failed downloads after which a driver gives up. */
  private static final int DOWNLOADS_IN_OUTAGE = 11;

  @TempDir private Path directory;
  private final AtomicInteger downloads = new AtomicInteger();
  private final CompletableFuture<JsonNode> end = new CompletableFuture<>();

  /**
   * Admits the driver. Then answers 503 until {@link #DOWNLOADS_IN_OUTAGE} downloads have failed.
   */
  private void answer(HttpExchange exchange) throws IOException {
    boolean isDownload = exchange.getRequestMethod().equals("GET");
    JsonNode report = new ObjectMapper().readTree(exchange.getRequestBody());
    String phase = report.path("phase").asText();
    boolean isAway =
        (isDownload ? downloads.incrementAndGet() : downloads.get()) <= DOWNLOADS_IN_OUTAGE;
    String body =
        isDownload ? "" : phase.equals("ended") ? ADMISSION.replace("true", "false") : ADMISSION;
    if (phase.equals("ended")) {
      end.complete(report);
    }
    exchange.sendResponseHeaders(isAway && !phase.equals("starting") ? 503 : 200, 0);
    exchange.getResponseBody().write(body.getBytes(UTF_8));
    exchange.close();
  }

  @Test
  void anOutageOfAllCoordinatorsDoesNotFailAnAdmittedBatch() throws Exception {
    Path submit = Files.createDirectories(directory.resolve("spark/bin")).resolve("spark-submit");
    Files.writeString(submit, "#!/bin/sh\ntest -f job.py && exit 7\n").toFile().setExecutable(true);
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    server.createContext("/", this::answer);
    server.start();
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    String url = "http://127.0.0.1:" + server.getAddress().getPort();
    // With a name as its last argument, the driver has no guard that could outlive the test.
    ProcessBuilder builder =
        new ProcessBuilder(
            java,
            "-XX:TieredStopAtLevel=1",
            "-cp",
            System.getProperty("java.class.path"),
            BatchDriver.class.getName(),
            "batch-1",
            url,
            "a");
    builder.directory(Files.createDirectory(directory.resolve("driver")).toFile());
    builder.redirectErrorStream(true).redirectOutput(directory.resolve("output").toFile());
    builder.environment().put("SPARK_HOME", directory.resolve("spark").toString());
    Process driver = builder.start();
    try {
      JsonNode report = end.get(2, TimeUnit.MINUTES);
      assertEquals(7, report.path("exitCode").asInt(), report.toString());
    } finally {
      driver.destroyForcibly().waitFor();
      server.stop(0);
    }
  }
}
