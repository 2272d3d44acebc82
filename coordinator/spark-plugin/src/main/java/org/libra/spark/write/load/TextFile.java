package org.libra.spark.write.load;

import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.nio.CharBuffer;
import java.nio.charset.CodingErrorAction;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;

/** A file in UTF-8. Counts its lines, and limits the memory that one record can take. */
final class TextFile extends Reader {
  private static final int MAX_RECORD_CHARACTERS = 4_000_000;

  /**
   * Replaces invalid UTF-8; no valid text has this character. The decoder reads ahead, so its own
   * error would be reported for an earlier line.
   */
  private static final char MALFORMED = '\uffff';

  private final Reader decoded;
  private final String name;
  private final CharBuffer buffer = CharBuffer.allocate(8_192).flip();
  private long line = 1;
  private long recordLine = 1;
  private int recordLength;

  TextFile(Path file, String name) throws IOException {
    this.name = name;
    var decoder =
        StandardCharsets.UTF_8
            .newDecoder()
            .onMalformedInput(CodingErrorAction.REPLACE)
            .replaceWith(String.valueOf(MALFORMED));
    decoded = new InputStreamReader(Files.newInputStream(file), decoder);
    skipIf('\ufeff');
  }

  long line() {
    return line;
  }

  void beginRecord(long firstLine) {
    FileRows.stopIfCancelled();
    recordLine = firstLine;
    recordLength = 0;
  }

  /** Throws an error that names the first line of the present record. */
  RuntimeException invalid(String problem) {
    return FileRows.invalid("line " + recordLine + " of " + name + ": " + problem);
  }

  /** Returns the next character without consuming it; -1 at the end. */
  int peek() throws IOException {
    if (!buffer.hasRemaining()) {
      decoded.read(buffer.clear());
      buffer.flip();
    }
    return buffer.hasRemaining() ? buffer.charAt(0) : -1;
  }

  boolean skipIf(char expected) throws IOException {
    return peek() == expected && read() == expected;
  }

  @Override
  public int read() throws IOException {
    int next = peek() < 0 ? -1 : buffer.get();
    if (next == MALFORMED || next == 0) {
      beginRecord(line);
      throw invalid("the text is not UTF-8");
    } else if (++recordLength > MAX_RECORD_CHARACTERS) {
      throw invalid("the record has more than " + MAX_RECORD_CHARACTERS + " characters");
    } else if (next == '\n' || (next == '\r' && peek() != '\n')) {
      line++;
    }
    return next;
  }

  @Override
  public int read(char[] target, int offset, int length) throws IOException {
    int count = 0;
    while (count < length && peek() >= 0) {
      target[offset + count++] = (char) read();
    }
    return count == 0 && length > 0 ? -1 : count;
  }

  @Override
  public void close() throws IOException {
    decoded.close();
  }
}
