package org.libra.spark.write.formats;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.BufferedReader;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.FileAlreadyExistsException;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.compat.delta.DeltaLogStore;
import org.libra.spark.protocol.CommitMessages.Lookup;
import org.libra.spark.protocol.Json;
import org.libra.spark.write.WriteAttempts;

/**
 * A try to create one commit file of a Delta table.
 *
 * @param log the directory of the table's log
 * @param txnId the id that Delta itself puts into the first line of the file
 * @param predecessor size and time of the commit file before. They tell the table from a later one
 *     in the same directory. Empty if there is no such file
 * @param inCommitTimestamp 0, unless the table needs this time in each commit
 * @param createdTable the table that the statement adds to a catalog after the commit, or empty
 */
record DeltaReceipt(
    String log,
    long version,
    String txnId,
    String predecessor,
    long inCommitTimestamp,
    List<String> createdTable)
    implements Receipt {

  /** These file systems let only one writer create a given file. */
  static final Pattern ATOMIC_FILES = Pattern.compile("(hdfs|viewfs|abfss?|gs):.*");

  /** Returns the encoded receipt. Empty if a catalog, and not the file, decides the commit. */
  static String of(Path file, String firstLine, Configuration conf) throws IOException {
    JsonNode info = commitInfo(firstLine);
    String number = file.getName().replace(".json", "");
    if (!info.hasNonNull("txnId") || number.contains(".")) {
      return "";
    }
    String log = file.getParent().toString();
    long version = Long.parseLong(number);
    return new DeltaReceipt(
            log,
            version,
            info.get("txnId").asText(),
            version == 0 ? "" : fingerprint(file.getFileSystem(conf), file(log, version - 1)),
            info.path("inCommitTimestamp").asLong(),
            WriteAttempts.createdTable())
        .encode();
  }

  @Override
  public Lookup find(SparkSession session) throws IOException {
    Path file = file(log, version);
    FileSystem fs = file.getFileSystem(session.sessionState().newHadoopConf());
    try (BufferedReader lines = new BufferedReader(new InputStreamReader(fs.open(file), UTF_8))) {
      String first = Objects.requireNonNullElse(lines.readLine(), "{}");
      if (txnId.equals(transactionOf(first))) {
        return createdTable.isEmpty() ? Lookup.FOUND : findInCatalog(session);
      }
    } catch (FileNotFoundException missing) {
      // Treat a missing file like the file of another writer.
    }
    // Delta deletes old commit files in order. So if the predecessor still exists, this commit's
    // file cannot have been cleaned up.
    boolean isSameLog =
        version == 0
            ? fs.exists(new Path(log))
                && fs.listStatus(new Path(log), it -> it.getName().matches("[0-9].*")).length == 0
            : !predecessor.isEmpty() && predecessor.equals(fingerprint(fs, file(log, version - 1)));
    return isSameLog
        ? Lookup.MISSING
        : Lookup.unknown(log + " was replaced or cleaned up since the commit began");
  }

  private Lookup findInCatalog(SparkSession session) {
    TableFormats.DeltaTable table =
        TableFormats.deltaTable(
            Receipt.load(createdTable, Catalogs.identifier(createdTable), session));
    return table != null && new Path(table.directory()).equals(new Path(log).getParent())
        ? Lookup.FOUND
        : Lookup.unknown(
            "the commit is in "
                + log
                + ", but the catalog has no entry "
                + String.join(".", createdTable)
                + " for it");
  }

  /**
   * Blocks the commit by writing an empty commit with its version. A writer that wakes up then
   * needs a new grant. Without atomic file creation the writer would overwrite that barrier, so
   * this requires the writer's termination instead.
   */
  @Override
  public boolean block(SparkSession session, Long deadForMs) throws IOException {
    // Version 0 must define the table, so it cannot be empty.
    if (version == 0 || !ATOMIC_FILES.matcher(log).matches()) {
      return Receipt.haveRequestsEnded(deadForMs, new Path(log));
    }
    Map<String, Object> info = new HashMap<>();
    info.put("timestamp", System.currentTimeMillis());
    info.put("operation", "LIBRA BARRIER");
    info.put("operationParameters", Map.of());
    info.put("isBlindAppend", true);
    if (inCommitTimestamp != 0) {
      info.put("inCommitTimestamp", inCommitTimestamp);
    }
    try {
      DeltaLogStore.create(
          file(log, version),
          Json.write(Map.of("commitInfo", info)),
          session.sessionState().newHadoopConf());
    } catch (FileAlreadyExistsException taken) {
      // The next look-up shows whose commit it is.
    }
    return true;
  }

  /** Returns the id of the transaction in the first line of a commit file; empty if it has none. */
  static String transactionOf(String firstLine) throws IOException {
    return commitInfo(firstLine).path("txnId").asText();
  }

  private static JsonNode commitInfo(String line) throws IOException {
    return Json.read(line, JsonNode.class).path("commitInfo");
  }

  private static Path file(String log, long version) {
    return new Path(log, String.format(Locale.ROOT, "%020d.json", version));
  }

  private static String fingerprint(FileSystem fs, Path file) throws IOException {
    try {
      FileStatus status = fs.getFileStatus(file);
      return status.getLen() + " " + status.getModificationTime();
    } catch (FileNotFoundException missing) {
      return "";
    }
  }
}
