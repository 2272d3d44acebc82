package org.libra.spark.cache.iceberg;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.zip.GZIPInputStream;
import org.apache.commons.lang3.function.FailableBooleanSupplier;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.compat.iceberg.TableMetadata;

/**
 * Checks the version of an Iceberg table in a Hadoop catalog, where only the files tell it. Iceberg
 * makes six calls one after the other. With a known version, the calls are independent.
 */
final class HadoopTableVersion {
  private static final JsonFactory JSON = new JsonFactory();

  /** Iceberg looks for a version under each of these endings. */
  private static final List<String> FILE_ENDINGS =
      List.of(".metadata.json", ".gz.metadata.json", ".metadata.json.gz");

  private static final int MAX_HINT_BYTES = 32;

  private HadoopTableVersion() {}

  /**
   * Returns whether Iceberg would load this metadata now.
   *
   * @throws IOException also if the table is gone
   */
  static boolean isPresentOne(TableMetadata known) throws IOException {
    Path file = new Path(known.location());
    Path directory = file.getParent();
    FileSystem files = file.getFileSystem(known.hadoopConfiguration().orElseThrow());
    List<FailableBooleanSupplier<IOException>> conditions = new ArrayList<>();
    // A table that was dropped and created again can have reached the same version.
    conditions.add(() -> isFromSameCommit(files, file, known));
    // Compare the version hint too, because the next version's file may already have been cleaned
    // up.
    conditions.add(() -> hintIn(files, directory).equals(String.valueOf(known.version())));
    // A commit writes the hint last, and succeeds without it.
    for (String ending : FILE_ENDINGS) {
      conditions.add(
          () -> !files.exists(new Path(directory, "v" + (known.version() + 1) + ending)));
    }
    return !ParallelCalls.map(conditions, FailableBooleanSupplier::getAsBoolean).contains(false);
  }

  private static String hintIn(FileSystem files, Path directory) throws IOException {
    try (InputStream hint = files.open(new Path(directory, "version-hint.text"))) {
      return new String(hint.readNBytes(MAX_HINT_BYTES), StandardCharsets.UTF_8).strip();
    }
  }

  /** Reads only the beginning of the file. Its time and size would not tell two tables apart. */
  private static boolean isFromSameCommit(FileSystem files, Path file, TableMetadata known)
      throws IOException {
    Map<String, String> expected =
        Map.of("table-uuid", known.uuid(), "last-updated-ms", "" + known.lastUpdatedMs());
    Map<String, String> found = new HashMap<>();
    try (InputStream stored = files.open(file);
        JsonParser json =
            JSON.createParser(
                file.getName().contains(".gz") ? new GZIPInputStream(stored) : stored)) {
      json.nextToken();
      while (found.size() < expected.size() && json.nextToken() == JsonToken.FIELD_NAME) {
        String field = json.currentName();
        json.nextToken();
        if (expected.containsKey(field)) {
          found.put(field, json.getText());
        }
        json.skipChildren();
      }
    }
    return found.equals(expected);
  }
}
