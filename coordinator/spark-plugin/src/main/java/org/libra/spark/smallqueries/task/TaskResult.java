package org.libra.spark.smallqueries.task;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.unsafe.Platform;
import org.libra.spark.smallqueries.task.GiveUp.Reason;

/**
 * What a small task returns. It travels as a plain array of bytes, which needs no registration with
 * Kryo: the reason for giving up, the used budget, and then each row after its length.
 */
final class TaskResult {
  private static final int MAX_BYTES = 8 << 20;
  private static final int HEADER_BYTES = 1 + 2 * Long.BYTES;
  private static final byte SUCCESS = -1;

  private ByteBuffer buffer;

  /** Creates a result without rows. */
  TaskResult() {
    buffer = ByteBuffer.allocate(4096).position(HEADER_BYTES);
  }

  TaskResult(byte[] bytes) {
    buffer = ByteBuffer.wrap(bytes);
  }

  /** Copies a row into the result. Throws {@link GiveUp} if the result gets too large. */
  void add(UnsafeRow row) {
    long end = (long) buffer.position() + Integer.BYTES + row.getSizeInBytes();
    if (end > MAX_BYTES) {
      throw new GiveUp(Reason.LARGE_RESULT);
    } else if (end > buffer.capacity()) {
      buffer = ByteBuffer.allocate(2 * (int) end).put(buffer.flip());
    }
    row.writeTo(buffer.putInt(row.getSizeInBytes()));
  }

  /** Returns the encoded result. {@code reason} is null if the task has not given up. */
  byte[] toBytes(Reason reason, Budget used) {
    buffer.put(0, reason == null ? SUCCESS : (byte) reason.ordinal());
    buffer.putLong(1, used.processorNanos()).putLong(1 + Long.BYTES, used.elapsedNanos());
    return Arrays.copyOf(buffer.array(), buffer.position());
  }

  Budget used() {
    return new Budget(buffer.getLong(1), buffer.getLong(1 + Long.BYTES));
  }

  /** Returns the rows. Throws {@link GiveUp} if the task has given up. */
  List<InternalRow> rows(int columns) {
    if (buffer.get(0) != SUCCESS) {
      throw new GiveUp(Reason.values()[buffer.get(0)]);
    }
    List<InternalRow> rows = new ArrayList<>();
    for (buffer.position(HEADER_BYTES); buffer.hasRemaining(); ) {
      byte[] bytes = new byte[buffer.getInt()];
      buffer.get(bytes);
      UnsafeRow row = new UnsafeRow(columns);
      row.pointTo(bytes, Platform.BYTE_ARRAY_OFFSET, bytes.length);
      rows.add(row);
    }
    return rows;
  }
}
