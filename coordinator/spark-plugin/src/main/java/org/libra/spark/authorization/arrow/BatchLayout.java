package org.libra.spark.authorization.arrow;

import static org.libra.spark.authorization.arrow.ValidatingStream.require;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.apache.arrow.flatbuf.Buffer;
import org.apache.arrow.flatbuf.FieldNode;
import org.apache.arrow.flatbuf.RecordBatch;
import org.apache.arrow.vector.BufferLayout;
import org.apache.arrow.vector.TypeLayout;
import org.apache.arrow.vector.types.TimeUnit;
import org.apache.arrow.vector.types.pojo.ArrowType;
import org.apache.arrow.vector.types.pojo.Field;

/**
 * Checks the header of an Arrow batch: each buffer is inside the body, and holds all values of its
 * column. Arrow's own validation needs loaded vectors, and this check comes before the load.
 */
final class BatchLayout {
  /**
   * The part of the body that has the offsets of a column's strings or arrays.
   *
   * @param width the bytes of one offset
   * @param max the greatest valid offset
   */
  record Offsets(long start, long end, int width, long max) {}

  private final RecordBatch batch;
  private final long bodyBytes;
  private final Deque<Offsets> offsets = new ArrayDeque<>();
  private int usedNodes;
  private int usedBuffers;
  private long usedBytes;

  private BatchLayout(RecordBatch batch, long bodyBytes) {
    this.batch = batch;
    this.bodyBytes = bodyBytes;
  }

  /** Checks a header. Returns the parts of the body that still need a check, in their order. */
  static Deque<Offsets> check(RecordBatch batch, long bodyBytes, List<Field> columns) {
    require(batch.compression() == null, "a batch is compressed");
    BatchLayout layout = new BatchLayout(batch, bodyBytes);
    columns.forEach(it -> layout.column(it, batch.length()));
    require(
        layout.usedNodes == batch.nodesLength() && layout.usedBuffers == batch.buffersLength(),
        "a batch has more columns than its schema");
    return layout.offsets;
  }

  private void column(Field field, long minValues) {
    ArrowType type = field.getType();
    require(
        field.getDictionary() == null && !(type instanceof ArrowType.ExtensionType),
        "a column has a dictionary or an extension type");
    require(hasUsualWidth(type), "a column has an unusual width for its type");
    FieldNode node = nextNode();
    usedNodes++;
    long values = node.length();
    require(values >= minValues && values <= Integer.MAX_VALUE, "a column has a wrong length");
    if (type instanceof ArrowType.Null) {
      return;
    }
    // A column without nulls may leave its validity buffer empty.
    boolean hasValidity = node.nullCount() != 0 || nextBuffer().length() != 0;
    takeBuffer(hasValidity ? values : 0);
    List<BufferLayout> buffers = TypeLayout.getTypeLayout(type).getBufferLayouts();
    int bits = buffers.size() > 1 ? buffers.get(1).getTypeBitWidth() : 0;
    long offsetBits = values == 0 ? 0 : (values + 1) * bits;
    switch (type.getTypeID()) {
      case Bool, Int, FloatingPoint, Decimal, Date, Time, Timestamp, Interval, Duration ->
          takeBuffer(values * bits);
      case Utf8, LargeUtf8, Binary, LargeBinary ->
          addOffsets(takeBuffer(offsetBits), offsetBits, bits, takeBuffer(0).length());
      case List, Map -> {
        addOffsets(takeBuffer(offsetBits), offsetBits, bits, nextNode().length());
        field.getChildren().forEach(it -> column(it, 0));
      }
      case Struct -> field.getChildren().forEach(it -> column(it, values));
      default -> require(false, "a column has the Arrow type " + type.getTypeID());
    }
  }

  /** Accepts a time only in the form that Spark itself sends. */
  private static boolean hasUsualWidth(ArrowType type) {
    return !(type instanceof ArrowType.Time time)
        || (time.getUnit() == TimeUnit.NANOSECOND && time.getBitWidth() == Long.SIZE);
  }

  private void addOffsets(Buffer buffer, long totalBits, int bits, long max) {
    if (totalBits > 0) {
      offsets.add(new Offsets(buffer.offset(), buffer.offset() + totalBits / 8, bits / 8, max));
    }
  }

  private FieldNode nextNode() {
    require(usedNodes < batch.nodesLength(), "a batch lacks a column");
    return batch.nodes(usedNodes);
  }

  private Buffer nextBuffer() {
    require(usedBuffers < batch.buffersLength(), "a batch lacks a buffer");
    return batch.buffers(usedBuffers);
  }

  private Buffer takeBuffer(long minBits) {
    Buffer buffer = nextBuffer();
    usedBuffers++;
    require(minBits >= 0 && buffer.length() >= (minBits + 7) / 8, "a buffer is too short");
    require(
        buffer.offset() >= usedBytes && buffer.length() <= bodyBytes - buffer.offset(),
        "a buffer is outside its part of the batch");
    usedBytes = buffer.offset() + buffer.length();
    return buffer;
  }
}
