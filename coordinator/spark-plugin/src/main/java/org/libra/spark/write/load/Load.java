package org.libra.spark.write.load;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.apache.spark.rdd.BlockRDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.storage.BlockId;
import org.apache.spark.storage.BlockManager;
import org.apache.spark.storage.StorageLevel;
import org.apache.spark.storage.TempLocalBlockId;
import org.libra.spark.authorization.RequestContext;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.write.locks.registry.LockWaits;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag;

/** The rows of one operation's files, on the driver's disk. They are deleted at its end. */
final class Load {
  private static final String MAX_BYTES = "spark.libra.load.maxBytes";

  /** One task reads one block. */
  private static final long BLOCK_BYTES = 32 << 20;

  private static final ClassTag<InternalRow> ROW = ClassTag.apply(InternalRow.class);
  private static final Attachment<Load> LOAD = Attachment.whileRunning();
  private static final Map<String, AtomicLong> BYTES_BY_USER = new ConcurrentHashMap<>();

  private record Stored(StructType schema, BlockId[] blocks) {}

  private final SparkSession session;
  private final BlockManager store;
  private final long maxBytes;
  private final AtomicLong bytesOfUser;
  private final List<BlockId> blocks = new ArrayList<>();

  /** By name and types, because Spark can analyze a statement more than once. */
  private final Map<List<?>, Stored> files = new HashMap<>();

  private long bytes;

  private Load(SparkSession session, String user) {
    this.session = session;
    store = session.sparkContext().env().blockManager();
    maxBytes = session.sparkContext().conf().getSizeAsBytes(MAX_BYTES, "10g");
    bytesOfUser = BYTES_BY_USER.computeIfAbsent(user, it -> new AtomicLong());
  }

  static Load ofThread(SparkSession session) {
    RequestContext request = RequestContext.ownerOfThread();
    if (request == null || DriverContext.operationId().isEmpty()) {
      throw Transfers.unavailable("only a running SQL statement can use uploaded_file()");
    }
    Operation operation = Operations.ofThread();
    operation.runWhile(request::hasLiveThread);
    Load fresh = new Load(session, request.caller().name());
    Load load = operation.getOrAttach(LOAD, () -> fresh);
    if (load == fresh) {
      operation.atEnd(load::delete);
    }
    return load;
  }

  private synchronized void delete() {
    bytesOfUser.addAndGet(-bytes);
    blocks.forEach(it -> store.removeBlock(it, true));
  }

  /** Returns the rows of a file. See {@link FullOverwrite} for {@code replacesAllRows}. */
  synchronized LogicalPlan relation(String name, TargetColumns target, boolean replacesAllRows) {
    List<?> key = List.of(name, target);
    if (!files.containsKey(key)) {
      Errors.orThrow(() -> LockWaits.awaitCancellably(() -> files.put(key, read(name, target))));
    }
    Stored file = files.get(key);
    var rows = new BlockRDD<>(session.sparkContext(), file.blocks(), ROW);
    if (replacesAllRows) {
      FullOverwrite.mark(rows);
    }
    return session.internalCreateDataFrame(rows, file.schema(), false).logicalPlan();
  }

  private Stored read(String name, TargetColumns target) throws Exception {
    Path copy = store.diskBlockManager().createTempLocalBlock()._2().toPath();
    try {
      Transfers.download(name, copy, this::reserve);
      String shown = name.substring(name.lastIndexOf('~') + 1);
      try (FileRows rows = open(copy, shown, target.names())) {
        if (rows.schema().isEmpty()) {
          throw FileRows.invalid(shown + " has no columns");
        }
        StructType columns = target.applyTo(rows.schema(), shown);
        StructType schema =
            CharVarcharUtils.replaceCharVarcharWithStringInSchema(columns.asNullable());
        UnaryOperator<Object[]> conversion = new Conversions(target.limits()).toFields(columns);
        return new Stored(schema, storeAll(() -> next(rows, conversion), schema));
      }
    } finally {
      Files.deleteIfExists(copy);
    }
  }

  private FileRows open(Path file, String name, Set<String> known) throws IOException {
    return switch (name.substring(name.lastIndexOf('.') + 1).toLowerCase(Locale.ROOT)) {
      case "csv", "tsv" -> new CsvRows(file, name, known);
      case "json", "jsonl", "ndjson" -> new JsonRows(file, name, known);
      case "parquet" -> new ParquetRows(file, name, session);
      default ->
          throw FileRows.invalid(
              name + " must end with .csv, .tsv, .json, .jsonl, .ndjson or .parquet");
    };
  }

  /** Returns null at the end of the file. */
  private static InternalRow next(FileRows rows, UnaryOperator<Object[]> conversion) {
    try {
      Object[] values = rows.next();
      return values == null ? null : new GenericInternalRow(conversion.apply(values));
    } catch (Misfit misfit) {
      throw rows.invalidRow(misfit.getMessage());
    } catch (IOException error) {
      throw Errors.throwUnchecked(error);
    }
  }

  private BlockId[] storeAll(Supplier<InternalRow> rows, StructType schema) throws IOException {
    UnsafeProjection compact = UnsafeProjection.create(schema);
    var block =
        new Iterator<InternalRow>() {
          InternalRow next = rows.get();
          long end;

          @Override
          public boolean hasNext() {
            return next != null && bytes < end;
          }

          @Override
          public InternalRow next() {
            FileRows.stopIfCancelled();
            UnsafeRow row = compact.apply(next).copy();
            reserve(row.getSizeInBytes());
            next = rows.get();
            return row;
          }
        };
    int first = blocks.size();
    while (block.next != null) {
      block.end = bytes + BLOCK_BYTES;
      BlockId id = new TempLocalBlockId(UUID.randomUUID());
      if (!store.putIterator(
          id, CollectionConverters.asScala(block), StorageLevel.DISK_ONLY(), true, ROW)) {
        throw new IOException("the driver cannot store the rows of the file");
      }
      blocks.add(id);
    }
    return blocks.subList(first, blocks.size()).toArray(BlockId[]::new);
  }

  private void reserve(long more) {
    bytes += more;
    if (bytesOfUser.addAndGet(more) > maxBytes) {
      throw Errors.raise(
          "LIBRA_LIMIT_EXCEEDED",
          "54000",
          "the files and rows of your running loads take more than %d bytes (%s)"
              .formatted(maxBytes, MAX_BYTES));
    }
  }
}
