package org.libra.spark.write.load;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.storage.BlockId;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.common.operations.StoredRows;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.request.RequestContext;
import org.libra.spark.write.load.formats.FileOptions;
import org.libra.spark.write.load.formats.FileRows;
import org.libra.spark.write.load.formats.JsonRows;
import org.libra.spark.write.load.formats.Misfit;
import org.libra.spark.write.load.formats.ParquetRows;
import org.libra.spark.write.load.sheets.SheetRows;

/** Reads the files of one operation, and keeps their rows as {@link StoredRows}. */
public final class Load {
  private static final Attachment<Load> LOAD = Attachment.whileRunning();

  /** A coordinator asks for the notes when the operation has ended. */
  private static final Attachment<Set<String>> NOTES = Attachment.keptFor(1_000);

  private static final int MAX_NOTES = 20;
  private static final int MAX_NOTE_CHARACTERS = 400;

  private record Stored(StructType schema, List<BlockId> blocks) {}

  private final SparkSession session;
  private final StoredRows disk;

  /**
   * The files already read, by name, options and column types. Spark can analyze a statement more
   * than once.
   */
  private final Map<List<?>, Stored> files = new HashMap<>();

  private Load(SparkSession session) {
    this.session = session;
    disk = StoredRows.ofThread(session.sparkContext());
  }

  static Load ofThread(SparkSession session) {
    // A probe would count the error below as a quick failure, and so its statement as small.
    JobGate.refuseProbe();
    RequestContext request = RequestContext.ownerOfThread();
    if (request == null || DriverContext.operationId().isEmpty()) {
      throw Transfers.unavailable("only a running SQL statement can use uploaded_file()");
    }
    Operation operation = Operations.ofThread();
    operation.runWhile(request::hasLiveThread);
    Load fresh = new Load(session);
    return operation.getOrAttach(LOAD, () -> fresh);
  }

  /** Returns what an operation has skipped in its files, or has kept as text. */
  public static List<String> notesOf(String session, String operation) {
    Set<String> notes = Operations.find(session, operation).get(NOTES);
    return notes == null ? List.of() : List.copyOf(notes);
  }

  /** Adds a sentence for the user of this thread's operation. */
  static void addNote(String sentence) {
    Set<String> notes = Operations.ofThread().getOrAttach(NOTES, CopyOnWriteArraySet::new);
    notes.add(
        notes.size() < MAX_NOTES
            ? StringUtils.abbreviate(sentence.replaceAll("\\p{Cc}", " "), MAX_NOTE_CHARACTERS)
            : "there are more notes");
  }

  /** Returns the rows of a file. */
  synchronized LogicalPlan relation(FileCall call, TargetColumns target) {
    List<?> key = List.of(call.name(), call.options(), target);
    if (!files.containsKey(key)) {
      Errors.orThrow(() -> LockWaits.awaitCancellably(() -> files.put(key, read(call, target))));
    }
    Stored file = files.get(key);
    RDD<InternalRow> rows = disk.rddOf(file.blocks());
    if (call.replacesAllRows()) {
      FullOverwrite.mark(rows);
    }
    return session.internalCreateDataFrame(rows, file.schema(), false).logicalPlan();
  }

  private Stored read(FileCall call, TargetColumns target) throws Exception {
    String name = call.name();
    var directories = session.sparkContext().env().blockManager().diskBlockManager();
    Path copy = directories.createTempLocalBlock()._2().toPath();
    try {
      Transfers.download(name, copy, disk::reserve);
      String shown = name.substring(name.lastIndexOf('~') + 1);
      try (FileRows rows = open(copy, shown, call.options(), target.types())) {
        if (rows.schema().isEmpty()) {
          throw FileRows.invalid(shown + " has no columns");
        }
        StructType columns = target.applyTo(rows.schema(), shown);
        StructType schema =
            CharVarcharUtils.replaceCharVarcharWithStringInSchema(columns.asNullable());
        UnaryOperator<Object[]> conversion = Conversions.ofColumns(columns, target);
        Iterator<InternalRow> converted =
            Stream.generate(() -> next(rows, conversion)).takeWhile(Objects::nonNull).iterator();
        return new Stored(schema, disk.store(converted, schema));
      }
    } finally {
      Files.deleteIfExists(copy);
    }
  }

  private FileRows open(Path file, String name, FileOptions options, Map<String, DataType> known)
      throws IOException {
    return switch (name.substring(name.lastIndexOf('.') + 1).toLowerCase(Locale.ROOT)) {
      case "csv", "tsv" -> SheetRows.ofCsv(file, name, options, known, Load::addNote);
      case "xlsx" -> SheetRows.ofWorkbook(file, name, options, known, Load::addNote);
      case "json", "jsonl", "ndjson" -> {
        options.allowOnly(name, FileOptions.ENCODING);
        yield new JsonRows(file, name, options.encoding(), known.keySet());
      }
      case "parquet" -> {
        options.allowOnly(name);
        yield new ParquetRows(file, name, session);
      }
      default ->
          throw FileRows.invalid(
              name + " must end with .csv, .tsv, .xlsx, .json, .jsonl, .ndjson or .parquet");
    };
  }

  /** Returns null at the end of the file. */
  private static InternalRow next(FileRows rows, UnaryOperator<Object[]> conversion) {
    FileRows.stopIfCancelled();
    try {
      Object[] values = rows.next();
      return values == null ? null : new GenericInternalRow(conversion.apply(values));
    } catch (Misfit misfit) {
      throw rows.invalidRow(misfit.getMessage());
    } catch (IOException error) {
      throw Errors.throwUnchecked(error);
    }
  }
}
