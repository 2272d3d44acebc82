package org.libra.spark.common.operations;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import org.apache.spark.SparkContext;
import org.apache.spark.rdd.BlockRDD;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.storage.BlockId;
import org.apache.spark.storage.BlockManager;
import org.apache.spark.storage.StorageLevel;
import org.apache.spark.storage.TempLocalBlockId;
import org.libra.spark.common.Errors;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag;

/**
 * The rows that one operation keeps on the driver: those of uploaded files and of system tables.
 * Those on the disk count against a limit of their user, and are deleted at the operation's end.
 */
public final class StoredRows {
  private static final String MAX_BYTES = "spark.libra.load.maxBytes";

  /** One task reads one block. */
  private static final long BLOCK_BYTES = 32 << 20;

  /** The user's other operations are counted each time that this one has added so many bytes. */
  private static final long CHECK_BYTES = 1 << 16;

  /** The rows of system tables that all scans of an operation together may keep on the heap. */
  private static final long MAX_BYTES_ON_HEAP = 2 << 20;

  private static final ClassTag<InternalRow> ROW = ClassTag.apply(InternalRow.class);
  private static final Attachment<StoredRows> OF_OPERATION = Attachment.whileRunning();

  private final SparkContext context;
  private final String user;
  private final long maxBytes;
  private final AtomicLong bytes = new AtomicLong();

  private final AtomicLong bytesOnHeap = new AtomicLong();
  private final Lock fetching = new ReentrantLock();

  /** Guarded by this object. */
  private final List<BlockId> blocks = new ArrayList<>();

  private volatile boolean isDeleted;

  private StoredRows(SparkContext context, String user) {
    this.context = context;
    this.user = user;
    maxBytes = context.conf().getSizeAsBytes(MAX_BYTES, "10g");
  }

  /** Returns the rows of this thread's operation, which the thread must have. */
  public static StoredRows ofThread(SparkContext context) {
    Operation operation = Operations.ofThread();
    StoredRows fresh = new StoredRows(context, operation.user());
    StoredRows rows = operation.getOrAttach(OF_OPERATION, () -> fresh);
    if (rows == fresh) {
      operation.atEnd(rows::delete);
    }
    return rows;
  }

  /** Returns the bytes that a stored row takes. Even a row without columns takes some. */
  public static int sizeOf(UnsafeRow row) {
    return Math.max(Long.BYTES, row.getSizeInBytes());
  }

  /** Counts a row that the operation keeps on the heap. */
  public void addToHeap(UnsafeRow row) {
    bytesOnHeap.addAndGet(sizeOf(row));
  }

  /** Returns whether the operation may keep more rows on the heap. */
  public boolean hasRoomOnHeap() {
    return bytesOnHeap.get() < MAX_BYTES_ON_HEAP;
  }

  /**
   * Runs one fetch of the operation at a time. Spark starts hundreds of scans at once, and each
   * fetch holds a page of rows, and delays the pages of other users.
   */
  public <T> T inTurn(Callable<T> fetch) throws Exception {
    fetching.lockInterruptibly();
    try {
      if (isDeleted) {
        throw Errors.raise("OPERATION_CANCELED", "HY008", "The statement has ended.");
      }
      return fetch.call();
    } finally {
      fetching.unlock();
    }
  }

  /** Stores rows, and returns their blocks. Fails if they exceed the user's limit. */
  public List<BlockId> store(Iterator<InternalRow> rows, StructType columns) throws IOException {
    UnsafeProjection compact = UnsafeProjection.create(columns);
    var block =
        new Iterator<InternalRow>() {
          long size;

          @Override
          public boolean hasNext() {
            return size < BLOCK_BYTES && rows.hasNext();
          }

          @Override
          public InternalRow next() {
            UnsafeRow row = compact.apply(rows.next()).copy();
            size += sizeOf(row);
            reserve(sizeOf(row));
            return row;
          }
        };
    BlockManager disk = context.env().blockManager();
    List<BlockId> added = new ArrayList<>();
    while (rows.hasNext()) {
      block.size = 0;
      BlockId id = new TempLocalBlockId(UUID.randomUUID());
      if (!disk.putIterator(
          id, CollectionConverters.asScala(block), StorageLevel.DISK_ONLY(), true, ROW)) {
        throw new IOException("the driver cannot store the rows on its disk");
      }
      keep(id);
      added.add(id);
    }
    return added;
  }

  /** A thread of a cancelled query can store a block after the operation's end. */
  private synchronized void keep(BlockId block) {
    blocks.add(block);
    if (isDeleted) {
      delete();
    }
  }

  private synchronized void delete() {
    isDeleted = true;
    blocks.forEach(block -> context.env().blockManager().removeBlock(block, true));
    blocks.clear();
  }

  /** Returns a new RDD with a partition for each block. */
  public RDD<InternalRow> rddOf(List<BlockId> stored) {
    return new BlockRDD<>(context, stored.toArray(BlockId[]::new), ROW);
  }

  /** Counts more bytes for the operation. Fails if they exceed the user's limit. */
  public void reserve(long more) {
    long before = bytes.getAndAdd(more);
    boolean isDue = before / CHECK_BYTES != (before + more) / CHECK_BYTES;
    if (before + more > maxBytes || (isDue && bytesOfUser() > maxBytes)) {
      throw Errors.raise(
          "LIBRA_LIMIT_EXCEEDED",
          "54000",
          ("the uploaded files and system tables that your running statements read take more than"
                  + " %d bytes (%s)")
              .formatted(maxBytes, MAX_BYTES));
    }
  }

  private long bytesOfUser() {
    return Operations.allWith(OF_OPERATION).stream()
        .map(operation -> operation.get(OF_OPERATION))
        .filter(rows -> rows != null && Objects.equals(rows.user, user))
        .mapToLong(rows -> rows.bytes.get())
        .sum();
  }
}
