package org.libra.spark.authorization.arrow;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.flatbuffers.FlatBufferBuilder;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.util.Arrays;
import java.util.List;
import org.apache.arrow.flatbuf.Buffer;
import org.apache.arrow.flatbuf.FieldNode;
import org.apache.arrow.flatbuf.MessageHeader;
import org.apache.arrow.flatbuf.RecordBatch;
import org.apache.arrow.vector.ipc.ArrowStreamWriter;
import org.apache.arrow.vector.ipc.WriteChannel;
import org.apache.arrow.vector.ipc.message.IpcOption;
import org.apache.arrow.vector.ipc.message.MessageSerializer;
import org.apache.arrow.vector.types.TimeUnit;
import org.apache.arrow.vector.types.pojo.ArrowType;
import org.apache.arrow.vector.types.pojo.Field;
import org.apache.arrow.vector.types.pojo.FieldType;
import org.apache.arrow.vector.types.pojo.Schema;
import org.apache.spark.api.python.SpecialLengths;
import org.apache.spark.connect.proto.LocalRelation;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.sparkproject.connect.protobuf.ByteString;

/** Only Libra's filter reads these bytes. Each wrong number is off by one. */
class WorkerOutputTest {
  private static final int ROWS = 2;

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          # type | lengths of columns | start and length of each buffer | body | problem
          string | 2   | 0 0 0 12 12 4       | 0 1 4 7   |
          string | 2   | 0 0 0 12 12 3       | 0 1 4 7   | outside its column
          string | 2   | 0 0 0 12 12 4       | 2 1 4 7   | outside its column
          string | 2   | 0 0 0 11 12 4       | 0 1 4 7   | too short
          string | 2   | 0 0 0 12 12 5       | 0 1 4 7   | outside its part
          string | 2   | 0 0 0 12 11 4       | 0 1 4 7   | outside its part
          string | 2   | 0 0 0 12            | 0 1 4 7   | lacks a buffer
          string | 1   | 0 0 0 12 12 4       | 0 1 4 7   | wrong length
          string | 2 2 | 0 0 0 12 12 4       | 0 1 4 7   | more columns
          array  | 2 1 | 0 0 0 12 12 0 12 4  | 0 0 1 7   |
          array  | 2 1 | 0 0 0 12 12 0 12 4  | 0 0 2 7   | outside its column
          struct | 2 2 | 0 0 0 0 0 8         | 7 7       |
          struct | 2 1 | 0 0 0 0 0 8         | 7 7       | wrong length
          struct | 2 2 | 0 0 0 0 0 7         | 7 7       | too short
          time   | 2   | 0 0 0 8             | 7 7       | unusual width
          view   | 2   | 0 0 0 8             | 0 0       | Arrow type Utf8View
          """)
  void aBatchPassesOnlyIfAllItsValuesAreInItsBody(
      String type, String lengths, String buffers, String body, String problem) throws IOException {
    byte[] output = output(type, lengths, buffers, body);
    String ofClient = problemAsLocalData(output, output.length);
    assertTrue(problem == null ? ofClient.isEmpty() : ofClient.contains(problem), ofClient);
    if (problem == null) {
      assertArrayEquals(output, filtered(output, ROWS));
      assertRefused(output, ROWS - 1, "more rows than its input");
    } else {
      assertRefused(output, ROWS, problem);
    }
  }

  @Test
  void aTruncatedOutputEndsLikeThatOfACrashedWorker() throws IOException {
    byte[] output = output("string", "2", "0 0 0 12 12 4", "0 1 4 7");
    for (int length = 0; length < output.length; length++) {
      WorkerOutput cut = new WorkerOutput(stream(Arrays.copyOf(output, length)), () -> ROWS);
      assertThrows(EOFException.class, cut::readAllBytes);
    }
  }

  @Test
  void accumulatorsAndLongErrorTextsAreRefused() throws IOException {
    int error = SpecialLengths.PYTHON_EXCEPTION_THROWN();
    assertRefused(section(SpecialLengths.END_OF_DATA_SECTION(), 1), 0, "accumulator");
    assertRefused(section(error, (16 << 20) + 1), 0, "error text");
    DataInputStream worker = stream(section(error, 5));
    assertEquals(error, new DataInputStream(new WorkerOutput(worker, () -> 0)).readInt());
    assertEquals(5, worker.readInt(), "Spark reads the text from the worker's own stream");
  }

  @Test
  void aRepeatedSectionIsRefused() throws IOException {
    byte[] once = output("string", "2", "0 0 0 12 12 4", "0 1 4 7");
    byte[] twice = ByteBuffer.allocate(2 * once.length).put(once).put(once).array();
    assertRefused(twice, ROWS, "repeats a section");
  }

  @Test
  void localDataMayLackItsEndMarkerButNoValue() throws IOException {
    byte[] output = output("string", "2", "0 0 0 12 12 4", "0 1 4 7");
    assertEquals("", problemAsLocalData(output, output.length - 8));
    assertEquals("it is incomplete", problemAsLocalData(output, output.length - 9));
  }

  private static String problemAsLocalData(byte[] output, int end) {
    ByteString stream = ByteString.copyFrom(output).substring(Integer.BYTES, end);
    return LocalData.problemOf(LocalRelation.newBuilder().setData(stream).build(), null).orElse("");
  }

  private static byte[] section(int marker, int count) {
    return ByteBuffer.allocate(8).putInt(marker).putInt(count).array();
  }

  private static void assertRefused(byte[] output, int maxRows, String problem) {
    String message =
        assertThrows(IllegalStateException.class, () -> filtered(output, maxRows)).getMessage();
    assertTrue(message.contains(problem), message);
  }

  private static byte[] filtered(byte[] output, int maxRows) throws IOException {
    return new WorkerOutput(stream(output), () -> maxRows).readNBytes(output.length);
  }

  private static DataInputStream stream(byte[] bytes) {
    return new DataInputStream(new ByteArrayInputStream(bytes));
  }

  private static byte[] output(String type, String lengths, String buffers, String body)
      throws IOException {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    new DataOutputStream(bytes).writeInt(SpecialLengths.START_ARROW_STREAM());
    WriteChannel out = new WriteChannel(Channels.newChannel(bytes));
    MessageSerializer.serialize(out, new Schema(List.of(column(type))));
    for (int batch = 0; batch < 2; batch++) {
      ByteBuffer header = header(numbers(lengths), numbers(buffers), 4L * numbers(body).length);
      MessageSerializer.writeMessageBuffer(out, header.remaining(), header);
      for (int value : numbers(body)) {
        out.writeIntLittleEndian(value);
      }
    }
    ArrowStreamWriter.writeEndOfStream(out, IpcOption.DEFAULT);
    return bytes.toByteArray();
  }

  private static Field column(String type) {
    List<Field> number = List.of(Field.nullable("n", new ArrowType.Int(32, true)));
    return switch (type) {
      case "array" -> new Field("c", FieldType.nullable(ArrowType.List.INSTANCE), number);
      case "struct" -> new Field("c", FieldType.nullable(ArrowType.Struct.INSTANCE), number);
      case "time" -> Field.nullable("c", new ArrowType.Time(TimeUnit.SECOND, 32));
      case "view" -> Field.nullable("c", ArrowType.Utf8View.INSTANCE);
      default -> Field.nullable("c", ArrowType.Utf8.INSTANCE);
    };
  }

  /** FlatBuffers writes each list from its end. */
  private static ByteBuffer header(int[] lengths, int[] buffers, long bodyBytes) {
    FlatBufferBuilder builder = new FlatBufferBuilder();
    RecordBatch.startNodesVector(builder, lengths.length);
    for (int i = lengths.length - 1; i >= 0; i--) {
      FieldNode.createFieldNode(builder, lengths[i], 0);
    }
    int nodes = builder.endVector();
    RecordBatch.startBuffersVector(builder, buffers.length / 2);
    for (int i = buffers.length - 2; i >= 0; i -= 2) {
      Buffer.createBuffer(builder, buffers[i], buffers[i + 1]);
    }
    int batch = RecordBatch.createRecordBatch(builder, ROWS, nodes, builder.endVector(), 0, 0);
    return MessageSerializer.serializeMessage(
        builder, MessageHeader.RecordBatch, batch, bodyBytes, IpcOption.DEFAULT);
  }

  private static int[] numbers(String text) {
    return Arrays.stream(text.split(" ")).mapToInt(Integer::parseInt).toArray();
  }
}
