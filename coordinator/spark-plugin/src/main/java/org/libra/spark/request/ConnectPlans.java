package org.libra.spark.request;

import com.github.luben.zstd.ZstdInputStream;
import java.io.IOException;
import java.io.InputStream;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.Plan;
import org.sparkproject.connect.protobuf.ByteString;
import org.sparkproject.connect.protobuf.CodedInputStream;
import org.sparkproject.connect.protobuf.Descriptors.FieldDescriptor;
import org.sparkproject.connect.protobuf.Message;

/** Reads the plan of a Spark Connect request, which the client may have compressed. */
public final class ConnectPlans {
  /** The limits for nesting depth and size of a decompressed plan. They equal Spark's defaults. */
  public static final int MAX_LEVELS = 1_024;

  private static final int MAX_BYTES = 512 << 20;

  private ConnectPlans() {}

  /**
   * Returns the command of a plan. For a query it returns an empty command, without decompressing.
   *
   * @throws IOException if a command cannot be decompressed
   */
  public static Command commandOf(Plan plan) throws IOException {
    FieldDescriptor field = field(plan, "compressed_operation");
    boolean isCompressed =
        field != null && plan.hasField(field) && isCommand((Message) plan.getField(field));
    return (isCompressed ? decompress(plan) : plan).getCommand();
  }

  /** Returns whether the plan is a command of {@code pyspark.ml} that Spark can read. */
  public static boolean isMlCommand(Plan plan) {
    try {
      return commandOf(plan).hasMlCommand();
    } catch (IOException unreadable) {
      return false;
    }
  }

  private static boolean isCommand(Message compressed) {
    return compressed.getField(field(compressed, "op_type")).toString().contains("COMMAND");
  }

  /**
   * Returns the plan, decompressed if necessary.
   *
   * @throws IOException if it cannot be decompressed
   */
  public static Plan decompress(Plan plan) throws IOException {
    FieldDescriptor field = field(plan, "compressed_operation");
    if (field == null || !plan.hasField(field)) {
      return plan;
    }
    Message compressed = (Message) plan.getField(field);
    try (InputStream data =
        new ZstdInputStream(
            ((ByteString) compressed.getField(field(compressed, "data"))).newInput())) {
      CodedInputStream input = CodedInputStream.newInstance(data);
      input.setRecursionLimit(MAX_LEVELS);
      input.setSizeLimit(MAX_BYTES);
      Plan.Builder unpacked = Plan.newBuilder();
      if (isCommand(compressed)) {
        unpacked.getCommandBuilder().mergeFrom(input);
      } else {
        unpacked.getRootBuilder().mergeFrom(input);
      }
      return unpacked.build();
    }
  }

  /** Like {@link #decompress}, but returns an unreadable plan unchanged. Spark will refuse it. */
  public static Plan decompressIfReadable(Plan plan) {
    try {
      return decompress(plan);
    } catch (IOException unreadable) {
      return plan;
    }
  }

  /** Looks a field up by name, because older Spark versions lack some fields. */
  private static FieldDescriptor field(Message message, String name) {
    return message.getDescriptorForType().findFieldByName(name);
  }
}
