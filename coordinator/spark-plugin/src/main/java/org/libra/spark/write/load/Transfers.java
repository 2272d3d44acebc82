package org.libra.spark.write.load;

import java.nio.file.Files;
import java.nio.file.Path;
import java.security.DigestOutputStream;
import java.security.MessageDigest;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.LongConsumer;
import java.util.regex.Pattern;
import org.apache.spark.sql.connect.service.ExecuteHolder;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.MayBeAbsent;

/**
 * Fetches files from the coordinator that runs a statement. The coordinator polls for the next part
 * that the statement wants.
 */
public final class Transfers {
  /** The part of a file that an operation waits for. */
  public record Wanted(String name, long offset) {}

  /** Length and hash are those of the whole file. The hash is empty if there is no such file. */
  public record Part(String name, long offset, byte[] data, long length, byte[] sha256) {}

  /** A coordinator's poll. It carries the part that the last {@link Wanted} asked for. */
  public record Exchange(String session, String operation, @MayBeAbsent Part part) {}

  private record Request(Wanted wanted, CompletableFuture<Part> answer) {}

  /** Long enough for another coordinator to take the statement over. */
  private static final int SILENCE_SECONDS = 120;

  private static final int POLL_SECONDS = 2;

  /** Finds the end of the client type of the statements that a coordinator runs itself. */
  private static final Pattern COORDINATOR = Pattern.compile(" node/\\d+ epoch/\\d+$");

  /** By session and operation. Guarded by itself. */
  private static final Map<List<String>, Request> OPEN = new HashMap<>();

  private Transfers() {}

  /** Delivers a part unless it is outdated. Returns the next wanted part, or null after 2 s. */
  public static Wanted exchange(Exchange exchange) throws InterruptedException {
    long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(POLL_SECONDS);
    List<String> key = List.of(exchange.session(), exchange.operation());
    Part part = exchange.part();
    synchronized (OPEN) {
      if (part != null
          && OPEN.containsKey(key)
          && OPEN.get(key).wanted().equals(new Wanted(part.name(), part.offset()))) {
        OPEN.remove(key).answer().complete(part);
      }
      while (!OPEN.containsKey(key) && end - System.nanoTime() > 0) {
        TimeUnit.NANOSECONDS.timedWait(OPEN, end - System.nanoTime());
      }
      return OPEN.containsKey(key) ? OPEN.get(key).wanted() : null;
    }
  }

  /** Copies a file of this thread's statement. {@code reserve} first gets its length. */
  static void download(String name, Path target, LongConsumer reserve) throws Exception {
    if (isOperationOfClient()) {
      throw unavailable(
          "clients of Spark Connect cannot use uploaded_file(). Use libra load, or"
              + " createDataFrame");
    }
    Part first = fetch(new Wanted(name, 0));
    reserve.accept(first.length());
    MessageDigest digest = MessageDigest.getInstance("SHA-256");
    try (var out = new DigestOutputStream(Files.newOutputStream(target), digest)) {
      Part part = first;
      while (Arrays.equals(part.sha256(), first.sha256())) {
        out.write(part.data());
        long next = part.offset() + part.data().length;
        if (next >= first.length()) {
          break;
        }
        part = fetch(new Wanted(name, next));
      }
    }
    if (!Arrays.equals(digest.digest(), first.sha256())) {
      throw unavailable(name + " was replaced or damaged while Spark read it. Upload it again");
    }
  }

  /** A coordinator only forwards such an operation, and sends no files for it. */
  private static boolean isOperationOfClient() {
    // Only the analyses of clients have this property, and Spark keeps no record of most of them.
    if (DriverContext.localProperty(DriverContext.UNNAMED_OPERATION_PROPERTY) != null) {
      return true;
    }
    ExecuteHolder execution =
        DriverContext.connectExecution(
            DriverContext.localProperty(DriverContext.SESSION_USER_PROPERTY),
            DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY),
            DriverContext.operationId());
    return execution != null && !COORDINATOR.matcher(execution.request().getClientType()).find();
  }

  private static Part fetch(Wanted wanted) throws InterruptedException, ExecutionException {
    List<String> key =
        Arrays.asList(
            DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY),
            DriverContext.operationId());
    Request request = new Request(wanted, new CompletableFuture<>());
    synchronized (OPEN) {
      OPEN.put(key, request);
      OPEN.notifyAll();
    }
    try {
      Part part = request.answer().get(SILENCE_SECONDS, TimeUnit.SECONDS);
      if (part.sha256().length == 0) {
        throw unavailable("you have no uploaded file " + wanted.name() + ". It may have expired");
      }
      return part;
    } catch (TimeoutException silence) {
      throw unavailable(
          "no coordinator has sent %s for %d s".formatted(wanted.name(), SILENCE_SECONDS));
    } finally {
      synchronized (OPEN) {
        OPEN.remove(key);
      }
    }
  }

  static RuntimeException unavailable(String message) {
    return Errors.raise("LIBRA_FILE_UNAVAILABLE", "58030", message);
  }
}
