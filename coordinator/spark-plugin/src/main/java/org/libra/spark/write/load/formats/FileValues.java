package org.libra.spark.write.load.formats;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParseException;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.core.StreamReadFeature;
import com.fasterxml.jackson.core.json.JsonReadFeature;
import java.io.IOException;
import java.io.StringWriter;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.libra.spark.common.Errors;

/**
 * The values of a file, before they have the type of a column. Such a value is null, an {@link
 * Atom}, a {@code List} of values, or a {@code Map} from atoms to values for a JSON object, a
 * struct or a map.
 */
public final class FileValues {
  /** Accepts what Spark's reader of JSON accepts by default, except duplicate keys. */
  public static final JsonFactory JSON =
      JsonFactory.builder()
          .enable(JsonReadFeature.ALLOW_SINGLE_QUOTES, JsonReadFeature.ALLOW_NON_NUMERIC_NUMBERS)
          .enable(StreamReadFeature.STRICT_DUPLICATE_DETECTION)
          .build();

  /** A value without parts. */
  public interface Atom {
    /** Returns the value without any loss. Throws {@link Misfit} if the value has no text. */
    String text();

    /** Returns whether JSON has the text without quotes, as it has numbers and booleans. */
    default boolean isLiteralInJson() {
      return false;
    }
  }

  /** A field of a CSV file, or the name of a struct's field. */
  public record Text(String text) implements Atom {}

  public record JsonString(String text) implements Atom {}

  /** A number with all its digits, {@code true} or {@code false}. */
  public record JsonLiteral(String text) implements Atom {
    @Override
    public boolean isLiteralInJson() {
      return true;
    }
  }

  private FileValues() {}

  /** Reads the value that begins with the parser's current token. */
  public static Object readJson(JsonParser tokens) throws IOException {
    switch (tokens.currentToken()) {
      case START_OBJECT:
        Map<Atom, Object> fields = new LinkedHashMap<>();
        while (tokens.nextToken() != JsonToken.END_OBJECT) {
          Atom key = new Text(requireUnicode(tokens.currentName()));
          tokens.nextToken();
          fields.put(key, readJson(tokens));
        }
        return fields;
      case START_ARRAY:
        List<Object> elements = new ArrayList<>();
        while (tokens.nextToken() != JsonToken.END_ARRAY) {
          elements.add(readJson(tokens));
        }
        return elements;
      case VALUE_NULL:
        return null;
      case VALUE_STRING:
        return new JsonString(requireUnicode(tokens.getText()));
      default:
        return new JsonLiteral(tokens.getText());
    }
  }

  /** Returns the value of a JSON text. Throws {@link IOException} if the text is no JSON. */
  public static Object parseJson(String text) throws IOException {
    try (JsonParser tokens = JSON.createParser(text)) {
      if (tokens.nextToken() != null) {
        Object value = readJson(tokens);
        if (tokens.nextToken() == null) {
          return value;
        }
      }
      throw new IOException("the text is not exactly one value");
    }
  }

  /** An escape of JSON can name half of a character. Spark would store a question mark. */
  private static String requireUnicode(String text) throws IOException {
    if (text.codePoints().anyMatch(point -> Character.getType(point) == Character.SURROGATE)) {
      throw new JsonParseException("a string has half of a surrogate pair, which is not Unicode");
    }
    return text;
  }

  /** Returns the text of an atom, and JSON for any other value but null. */
  public static String textOf(Object value) {
    return value instanceof Atom atom ? atom.text() : toJson(value);
  }

  public static String toJson(Object value) {
    StringWriter text = new StringWriter();
    Errors.orThrow(
        () -> {
          try (JsonGenerator json = JSON.createGenerator(text)) {
            write(value, json);
          }
        });
    return text.toString();
  }

  private static void write(Object value, JsonGenerator json) throws IOException {
    if (value instanceof Map<?, ?> fields) {
      json.writeStartObject();
      for (Map.Entry<?, ?> field : fields.entrySet()) {
        json.writeFieldName(textOf(field.getKey()));
        write(field.getValue(), json);
      }
      json.writeEndObject();
    } else if (value instanceof List<?> elements) {
      json.writeStartArray();
      for (Object element : elements) {
        write(element, json);
      }
      json.writeEndArray();
    } else if (value instanceof Atom literal && literal.isLiteralInJson()) {
      json.writeRawValue(literal.text());
    } else {
      json.writeString(value == null ? null : textOf(value));
    }
  }
}
