package org.libra.spark.write.load.formats;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.JsonToken;
import java.io.IOException;
import java.nio.charset.Charset;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.write.load.formats.FileValues.Text;

/**
 * Reads JSON objects, one after the other or in an array. Spark's own reader passes numbers through
 * a double, drops unknown keys, and takes a number for a date.
 */
public final class JsonRows implements FileRows {
  private final TextFile text;
  private final JsonParser tokens;
  private final StructType schema;
  private final List<Text> keys;

  /** Opens a file. It infers no type for the columns in {@code known}. */
  public JsonRows(Path file, String name, Charset encoding, Set<String> known) throws IOException {
    try (TextFile all = new TextFile(file, name, encoding)) {
      schema = infer(all, known);
    }
    keys = Arrays.stream(schema.fieldNames()).map(Text::new).toList();
    text = new TextFile(file, name, encoding);
    tokens = FileValues.JSON.createParser(text);
  }

  private static StructType infer(TextFile from, Set<String> known) throws IOException {
    InferredType rows = new InferredType();
    JsonParser all = FileValues.JSON.createParser(from);
    for (Map<?, ?> row = readObject(all, from); row != null; row = readObject(all, from)) {
      try {
        row.forEach(
            (key, value) -> {
              String name = FileValues.textOf(key);
              rows.addToField(name, known.contains(name) ? null : value);
            });
      } catch (Misfit misfit) {
        throw from.invalid(misfit.getMessage());
      }
    }
    return rows.struct();
  }

  /** Returns null at the end of the file. */
  private static Map<?, ?> readObject(JsonParser all, TextFile from) throws IOException {
    boolean isInObject = false;
    try {
      JsonToken token = all.nextToken();
      while (token == JsonToken.END_ARRAY
          || (token == JsonToken.START_ARRAY && all.getParsingContext().getParent().inRoot())) {
        token = all.nextToken();
      }
      if (token == null) {
        return null;
      }
      from.beginRecord(all.currentTokenLocation().getLineNr());
      if (token != JsonToken.START_OBJECT) {
        throw from.invalid("a row must be a JSON object");
      }
      isInObject = true;
      return (Map<?, ?>) FileValues.readJson(all);
    } catch (JsonProcessingException error) {
      if (!isInObject) {
        from.beginRecord(all.currentLocation().getLineNr());
      }
      throw from.invalid(error.getOriginalMessage().split(" \\(start marker")[0]);
    }
  }

  @Override
  public StructType schema() {
    return schema;
  }

  @Override
  public Object[] next() throws IOException {
    Map<?, ?> row = readObject(tokens, text);
    return row == null ? null : keys.stream().map(row::get).toArray();
  }

  @Override
  public RuntimeException invalidRow(String problem) {
    return text.invalid(problem);
  }

  @Override
  public void close() throws IOException {
    text.close();
  }
}
