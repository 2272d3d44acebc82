package org.libra.spark.authorization.arrow;

import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Deque;
import java.util.List;
import java.util.function.LongSupplier;
import org.apache.arrow.flatbuf.Message;
import org.apache.arrow.flatbuf.MessageHeader;
import org.apache.arrow.flatbuf.RecordBatch;
import org.apache.arrow.flatbuf.Schema;
import org.apache.arrow.vector.ipc.message.MessageSerializer;
import org.apache.arrow.vector.types.pojo.Field;

/** Validates an Arrow IPC stream while it is read. Never reads ahead, and copies no values. */
final class ValidatingStream extends InputStream {
  /** Says what is wrong with the data. */
  @SuppressWarnings("serial")
  static final class Invalid extends RuntimeException {
    private Invalid(String problem) {
      super(problem);
    }
  }

  private static final int MAX_HEADER_BYTES = 16 << 20;
  private static final int MAX_FIELDS = 100_000;
  private static final int MAX_DEPTH = 100;
  private static final int OFFSET_CHUNK_BYTES = 64 << 10;

  private final DataInputStream source;
  private final LongSupplier maxRows;

  /** The bytes that have passed their check, and that Spark has not read yet. */
  private ByteBuffer checked = ByteBuffer.allocate(0);

  private boolean hasEnded;

  /** Null until the schema has arrived. */
  private List<Field> columns;

  private int fieldCount;

  // The body of the present batch.
  private long bodyBytes;
  private long position;
  private Deque<BatchLayout.Offsets> offsets;
  private long lastOffset;

  /** {@code maxRows} returns the most rows that the next batch may have. */
  ValidatingStream(DataInputStream source, LongSupplier maxRows) {
    this.source = source;
    this.maxRows = maxRows;
  }

  static void require(boolean condition, String problem) {
    if (!condition) {
      throw new Invalid(problem);
    }
  }

  /** Returns whether all of the last message was read. A stream may end there. */
  boolean isBetweenMessages() {
    return !checked.hasRemaining() && position == bodyBytes;
  }

  @Override
  public int read() throws IOException {
    byte[] one = new byte[1];
    return readNBytes(one, 0, 1) == 0 ? -1 : one[0] & 0xff;
  }

  @Override
  public int read(byte[] target, int start, int length) throws IOException {
    if (length == 0) {
      return 0;
    }
    if (!checked.hasRemaining()) {
      if (position == bodyBytes) {
        if (hasEnded) {
          return -1;
        }
        checked = readMessage();
      } else if (offsets.isEmpty() || position < offsets.peek().start()) {
        return readValues(target, start, length);
      } else {
        checked = readOffsets();
      }
    }
    int count = Math.min(length, checked.remaining());
    checked.get(target, start, count);
    return count;
  }

  private ByteBuffer readMessage() throws IOException {
    int token = source.readInt();
    require(token == MessageSerializer.IPC_CONTINUATION_TOKEN, "it is not an Arrow stream");
    int length = Integer.reverseBytes(source.readInt());
    require(length >= 0 && length <= MAX_HEADER_BYTES, "a header has more than 16 MiB");
    ByteBuffer framed = ByteBuffer.allocate(8 + length).order(ByteOrder.LITTLE_ENDIAN);
    source.readFully(framed.putInt(token).putInt(length).array(), 8, length);
    hasEnded = length == 0;
    if (!hasEnded) {
      Message message = Message.getRootAsMessage(framed.slice());
      if (columns == null) {
        checkSchema(message);
      } else {
        checkBatch(message);
      }
    }
    return framed.rewind();
  }

  private void checkSchema(Message message) {
    require(
        message.headerType() == MessageHeader.Schema && message.bodyLength() == 0,
        "it does not begin with a schema");
    Schema schema = (Schema) message.header(new Schema());
    fieldCount = 0;
    for (int i = 0; i < schema.fieldsLength(); i++) {
      checkSize(schema.fields(i), 1);
    }
    columns = MessageSerializer.deserializeSchema(message).getFields();
  }

  private void checkSize(org.apache.arrow.flatbuf.Field field, int depth) {
    require(++fieldCount <= MAX_FIELDS && depth <= MAX_DEPTH, "its schema is too large");
    for (int i = 0; i < field.childrenLength(); i++) {
      checkSize(field.children(i), depth + 1);
    }
  }

  private void checkBatch(Message message) {
    require(message.headerType() == MessageHeader.RecordBatch, "it has a dictionary");
    RecordBatch batch = (RecordBatch) message.header(new RecordBatch());
    require(
        batch.length() >= 0 && batch.length() <= maxRows.getAsLong(),
        "it has more rows than its input");
    long bytes = message.bodyLength();
    require(bytes >= 0 && bytes <= Integer.MAX_VALUE, "a batch has more than 2 GiB");
    offsets = BatchLayout.check(batch, bytes, columns);
    bodyBytes = bytes;
    position = 0;
  }

  private int readValues(byte[] target, int start, int length) throws IOException {
    long end = offsets.isEmpty() ? bodyBytes : offsets.peek().start();
    int count = source.read(target, start, (int) Math.min(length, end - position));
    if (count <= 0) {
      throw new EOFException();
    }
    position += count;
    return count;
  }

  private ByteBuffer readOffsets() throws IOException {
    BatchLayout.Offsets part = offsets.peek();
    byte[] bytes = new byte[(int) Math.min(OFFSET_CHUNK_BYTES, part.end() - position)];
    source.readFully(bytes);
    ByteBuffer chunk = ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
    while (chunk.hasRemaining()) {
      long offset = part.width() == Long.BYTES ? chunk.getLong() : chunk.getInt();
      require(offset >= lastOffset && offset <= part.max(), "a value is outside its column");
      lastOffset = offset;
    }
    position += bytes.length;
    if (position == part.end()) {
      offsets.remove();
      lastOffset = 0;
    }
    return chunk.rewind();
  }
}
