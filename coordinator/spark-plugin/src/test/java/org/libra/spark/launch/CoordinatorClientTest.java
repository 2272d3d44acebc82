package org.libra.spark.launch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

final class CoordinatorsTest {
  @TempDir private Path directory;

  /**
   * Starts a coordinator that answers one request with a part of {@code hello}, and then is silent.
   * Returns its URL.
   */
  private static String coordinator(String part) throws IOException {
    ServerSocket server = new ServerSocket(0);
    Thread thread =
        new Thread(() -> answer(server, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n" + part));
    thread.setDaemon(true);
    thread.start();
    return "http://127.0.0.1:" + server.getLocalPort();
  }

  private static void answer(ServerSocket server, String text) {
    try (Socket connection = server.accept()) {
      InputStreamReader bytes =
          new InputStreamReader(connection.getInputStream(), StandardCharsets.US_ASCII);
      BufferedReader request = new BufferedReader(bytes);
      String line = request.readLine();
      while (line != null && !line.isEmpty()) {
        line = request.readLine();
      }
      connection.getOutputStream().write(text.getBytes(StandardCharsets.US_ASCII));
      // Waits until the client closes the connection.
      request.readLine();
    } catch (IOException clientIsGone) {
      // Nobody waits for this answer any more.
    }
  }

  @Test
  void aStalledDownloadFailsOverToTheNextCoordinator() throws Exception {
    Path file = directory.resolve("file");
    CoordinatorClient coordinators =
        new CoordinatorClient(List.of(coordinator("hel"), coordinator("hello")), "");
    coordinators.download("/file", file, Duration.ofSeconds(3), () -> false);
    assertEquals("hello", Files.readString(file));
  }

  @Test
  void aStalledDownloadStopsWhenCancelled() throws Exception {
    Path file = directory.resolve("file");
    CoordinatorClient coordinators = new CoordinatorClient(List.of(coordinator("hel")), "");
    long until = Threads.monotonicMillis() + 500;
    IOException error =
        assertThrows(
            IOException.class,
            () ->
                coordinators.download(
                    "/file", file, Duration.ofHours(1), () -> Threads.monotonicMillis() > until));
    assertTrue(error.getMessage().contains("stopped"), error.getMessage());
  }
}
