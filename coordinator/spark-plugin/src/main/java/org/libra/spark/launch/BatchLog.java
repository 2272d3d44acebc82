package org.libra.spark.launch;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.libra.spark.protocol.BatchMessages;
import org.libra.spark.protocol.Json;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Replicates the log of a batch to the coordinator nodes that store it.
 *
 * <p>The source is always the local log file, so a node that is assigned later also gets the whole
 * log.
 */
public final class BatchLog {
  /** The prefix of the lines that Libra itself writes into a log. */
  static final String LIBRA_PREFIX = "[Libra] ";

  private static final Logger LOG = LoggerFactory.getLogger(BatchLog.class);
  private static final int MAX_CHUNK = 1 << 20;
  private static final int CONFLICT = 409;

  /**
   * How long the driver sends log data to one coordinator before it turns to the next. The limit
   * keeps a slow coordinator from delaying the others and the heartbeats.
   */
  private static final long TURN_MS = 5_000;

  /**
   * How many bytes the local log may grow beyond Libra's size limit before it is truncated. This
   * margin leaves room for the program's last error messages.
   */
  private static final long MAX_REST = 16 << 20;

  private final Path file;
  private final String path;
  private final CoordinatorClient coordinators;
  private final byte[] chunk = new byte[MAX_CHUNK];

  /** The REST URLs of the nodes that keep the log, by their ids. */
  private volatile Map<Integer, String> nodes = Map.of();

  private volatile long maxLength = Long.MAX_VALUE;

  /**
   * The largest length that the file has had. The file is shorter now if it was {@linkplain
   * #truncateIfTooLong truncated}.
   */
  private volatile long written;

  /** The number of log bytes that each coordinator node has stored, by node id. */
  private final Map<Integer, Long> stored = new HashMap<>();

  /**
   * Creates the replicator for a batch's log file.
   *
   * @param path the batch's REST path, which is the same on each node
   */
  public BatchLog(Path file, String path, CoordinatorClient coordinators) {
    this.file = file;
    this.path = path + "/log?offset=";
    this.coordinators = coordinators;
  }

  /** Updates the log's replica nodes and size limit from a coordinator's response. */
  public void updateReplicasAndSizeLimit(BatchMessages.Response answer) {
    Map<Integer, String> named = new HashMap<>();
    answer.logReplicas().forEach(node -> named.put(node.id(), node.url()));
    if (!named.isEmpty()) {
      nodes = named;
    }
    maxLength = answer.maxLogBytes();
  }

  /** Returns how many bytes to replicate: the log's length, capped at Libra's size limit. */
  public long bytesToReplicate() {
    return Math.min(file.toFile().length(), maxLength);
  }

  /** Returns how many bytes the program has written. */
  public long bytesWritten() {
    written = Math.max(written, file.toFile().length());
    return written;
  }

  /** Returns the ids of the nodes that have the whole log. */
  public synchronized List<Integer> replicasWithFullLog() {
    long length = bytesToReplicate();
    return nodes.keySet().stream()
        .filter(node -> stored.getOrDefault(node, 0L) >= length)
        .sorted()
        .toList();
  }

  /**
   * Sends new log output to the coordinator nodes that store the log. Returns whether all these
   * nodes now have the whole log.
   */
  public synchronized boolean tryReplicateAll() {
    Map<Integer, String> receivers = nodes;
    for (Map.Entry<Integer, String> node : receivers.entrySet()) {
      try {
        send(node.getKey(), node.getValue());
      } catch (IOException | InterruptedException | RuntimeException error) {
        LOG.debug("cannot send the log to node {}", node.getKey(), error);
      }
    }
    return replicasWithFullLog().size() == receivers.size() && !receivers.isEmpty();
  }

  private void send(int node, String url) throws IOException, InterruptedException {
    long since = Threads.monotonicMillis();
    try (RandomAccessFile log = new RandomAccessFile(file.toFile(), "r")) {
      while (Threads.monotonicMillis() - since < TURN_MS) {
        long offset = stored.getOrDefault(node, 0L);
        int length = (int) Math.min(chunk.length, bytesToReplicate() - offset);
        if (length <= 0) {
          return;
        }
        log.seek(offset);
        log.readFully(chunk, 0, length);
        CoordinatorClient.Stored answer = coordinators.put(url + path + offset, chunk, length);
        // HTTP 409 means that the node lacks earlier bytes. The body gives the offset to resume
        // from.
        if (answer.status() != 200 && answer.status() != CONFLICT) {
          throw new IOException("HTTP status " + answer.status());
        }
        long has = Json.read(answer.body(), BatchMessages.LogUploadResponse.class).length();
        stored.put(node, has);
        if (has == offset) {
          throw new IOException("it has taken none of " + length + " bytes");
        }
      }
    }
  }

  /**
   * Truncates the log to Libra's size limit if it has grown far beyond that limit. This keeps the
   * disk from filling up.
   */
  public void truncateIfTooLong() {
    if (file.toFile().length() - maxLength > MAX_REST) {
      try (RandomAccessFile log = new RandomAccessFile(file.toFile(), "rw")) {
        log.setLength(maxLength);
      } catch (IOException error) {
        LOG.warn("cannot shorten {}", file, error);
      }
    }
  }

  /** Returns the last lines of the output. A first line that is incomplete is left out. */
  public List<String> lastLines(int maxBytes) {
    try (RandomAccessFile log = new RandomAccessFile(file.toFile(), "r")) {
      long start = Math.max(0, log.length() - maxBytes);
      byte[] end = new byte[(int) (log.length() - start)];
      log.seek(start);
      log.readFully(end);
      List<String> lines =
          new ArrayList<>(new String(end, StandardCharsets.UTF_8).lines().toList());
      return start > 0 && lines.size() > 1 ? lines.subList(1, lines.size()) : lines;
    } catch (IOException error) {
      LOG.warn("cannot read {}", file, error);
      return List.of();
    }
  }
}
