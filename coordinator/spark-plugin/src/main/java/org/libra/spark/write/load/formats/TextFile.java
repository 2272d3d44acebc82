package org.libra.spark.write.load.formats;

import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.nio.charset.Charset;
import java.nio.charset.CodingErrorAction;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import org.apache.commons.io.ByteOrderMark;
import org.apache.commons.io.input.BOMInputStream;

/** A file of text. Counts its lines, and limits the memory that one record can take. */
public final class TextFile extends Reader {
  private static final int MAX_RECORD_CHARACTERS = 4_000_000;

  /**
   * Replaces invalid bytes; no valid text has this character. The decoder reads ahead, so its own
   * error would be reported for an earlier line.
   */
  public static final char MALFORMED = '\uffff';

  private final Reader decoded;
  private final String name;
  private final Charset charset;
  private final char[] buffer = new char[8_192];
  private int position;
  private int limit;
  private long line = 1;
  private long recordLine = 1;
  private int recordLength;

  /** Opens a file. A byte order mark counts before {@code encoding}. */
  public TextFile(Path file, String name, Charset encoding) throws IOException {
    this.name = name;
    BOMInputStream bytes =
        BOMInputStream.builder()
            .setPath(file)
            .setByteOrderMarks(ByteOrderMark.UTF_8, ByteOrderMark.UTF_16LE, ByteOrderMark.UTF_16BE)
            .get();
    charset = bytes.hasBOM() ? Charset.forName(bytes.getBOMCharsetName()) : encoding;
    var decoder =
        charset
            .newDecoder()
            .onMalformedInput(CodingErrorAction.REPLACE)
            .onUnmappableCharacter(CodingErrorAction.REPLACE)
            .replaceWith(String.valueOf(MALFORMED));
    decoded = new InputStreamReader(bytes, decoder);
  }

  public long line() {
    return line;
  }

  public void beginRecord(long firstLine) {
    FileRows.stopIfCancelled();
    recordLine = firstLine;
    recordLength = 0;
  }

  /** Throws an error that names the first line of the present record. */
  public RuntimeException invalid(String problem) {
    return FileRows.invalid("line " + recordLine + " of " + name + ": " + problem);
  }

  /** Returns the next character without consuming it; -1 at the end. */
  public int peek() throws IOException {
    if (position == limit) {
      limit = Math.max(0, decoded.read(buffer));
      position = 0;
    }
    return position < limit ? buffer[position] : -1;
  }

  public boolean skipIf(char expected) throws IOException {
    return peek() == expected && read() == expected;
  }

  public boolean isAtLineEnd() throws IOException {
    int next = peek();
    return next < 0 || next == '\n' || next == '\r';
  }

  /** Reads a line, and drops its line break. */
  public String readLine() throws IOException {
    beginRecord(line);
    String text = readUntil(MALFORMED);
    skipLineBreak();
    return text;
  }

  public void skipLineBreak() throws IOException {
    skipIf('\r');
    skipIf('\n');
  }

  /** Reads the characters before the next {@code stop} or line break. */
  public String readUntil(char stop) throws IOException {
    int end = position;
    while (end < limit && buffer[end] != stop && buffer[end] > '\r' && buffer[end] != MALFORMED) {
      end++;
    }
    String start = new String(buffer, position, end - position);
    count(end - position);
    position = end;
    if (endsAt(stop)) {
      return start;
    }
    StringBuilder text = new StringBuilder(start);
    while (!endsAt(stop)) {
      text.append((char) read());
    }
    return text.toString();
  }

  private boolean endsAt(char stop) throws IOException {
    return isAtLineEnd() || (peek() == stop && stop != MALFORMED);
  }

  private void count(int characters) {
    recordLength += characters;
    if (recordLength > MAX_RECORD_CHARACTERS) {
      throw invalid("the record has more than " + MAX_RECORD_CHARACTERS + " characters");
    }
  }

  @Override
  public int read() throws IOException {
    int next = peek() < 0 ? -1 : buffer[position++];
    if (next == MALFORMED || next == 0) {
      beginRecord(line);
      throw invalid(
          charset.equals(StandardCharsets.UTF_8)
              ? "the text is not UTF-8. Save it as \"CSV UTF-8\", or name its encoding, such as"
                  + " --encoding windows-1252"
              : "the text is not " + charset + ". Name another --encoding");
    } else if (next == '\n' || (next == '\r' && peek() != '\n')) {
      line++;
    }
    count(1);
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
