package org.libra.spark.authorization.arrow;

import static org.libra.spark.authorization.arrow.ValidatingStream.require;

import java.io.BufferedInputStream;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.util.LinkedHashSet;
import java.util.Optional;
import java.util.function.Supplier;
import org.apache.commons.io.function.IOConsumer;
import org.apache.spark.connect.proto.CachedLocalRelation;
import org.apache.spark.connect.proto.ChunkedCachedLocalRelation;
import org.apache.spark.connect.proto.LocalRelation;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.storage.BlockData;
import org.apache.spark.storage.BlockManager;
import org.apache.spark.storage.CacheId;
import org.libra.spark.common.Errors;
import org.sparkproject.connect.protobuf.Message;
import scala.Option;

/**
 * Validates the rows of {@code createDataFrame}. A client sends them in the plan, or as uploads.
 */
public final class LocalData {
  private LocalData() {}

  /** Returns whether this part of a plan has such rows, or names their uploads. */
  public static boolean isIn(Message message) {
    return message instanceof LocalRelation
        || message instanceof CachedLocalRelation
        || message instanceof ChunkedCachedLocalRelation;
  }

  /** Returns what is wrong with the rows, if anything. */
  public static Optional<String> problemOf(Message message, Supplier<SparkSession> session) {
    try {
      if (message instanceof LocalRelation inline) {
        validate(inline.getData().newInput());
      } else if (message instanceof CachedLocalRelation cached) {
        readUpload(
            cached.getHash(),
            session.get(),
            it -> validate(LocalRelation.parseFrom(it).getData().newInput()));
      } else if (message instanceof ChunkedCachedLocalRelation chunks) {
        for (String hash : new LinkedHashSet<>(chunks.getDataHashesList())) {
          readUpload(hash, session.get(), LocalData::validate);
        }
      }
      return Optional.empty();
    } catch (EOFException truncated) {
      return Optional.of("it is incomplete");
    } catch (IOException | RuntimeException error) {
      return Optional.of(Errors.firstLine(error));
    }
  }

  /**
   * Reads an upload that this session already has. Any other upload could change between this check
   * and Spark's read.
   */
  private static void readUpload(String hash, SparkSession session, IOConsumer<InputStream> reader)
      throws IOException {
    CacheId id = new CacheId(session.sessionUUID(), hash);
    BlockManager blocks = session.sparkContext().env().blockManager();
    Option<BlockData> block =
        session.artifactManager().getCachedBlockId(hash).contains(id)
            ? blocks.getLocalBytes(id)
            : Option.empty();
    require(block.isDefined(), "this session lacks its upload. Create the DataFrame again");
    try (InputStream data = block.get().toInputStream()) {
      reader.accept(data);
    } finally {
      blocks.releaseLock(id, Option.empty());
    }
  }

  private static void validate(InputStream data) throws IOException {
    DataInputStream source = new DataInputStream(new BufferedInputStream(data));
    ValidatingStream stream = new ValidatingStream(source, () -> Integer.MAX_VALUE);
    byte[] ignored = new byte[8_192];
    while (!stream.isBetweenMessages() || hasMore(source)) {
      require(stream.read(ignored) >= 0, "it continues after its end");
    }
  }

  private static boolean hasMore(InputStream source) throws IOException {
    source.mark(1);
    int next = source.read();
    source.reset();
    return next >= 0;
  }
}
