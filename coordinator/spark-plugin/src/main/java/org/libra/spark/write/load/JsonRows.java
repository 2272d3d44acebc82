package org.libra.spark.write.load;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.JsonToken;
import java.io.IOException;
import java.io.StringWriter;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.json.JSONOptions;
import org.apache.spark.sql.catalyst.json.JacksonParser;
import org.apache.spark.sql.catalyst.json.JsonInferSchema;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.unsafe.types.UTF8String;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;

/** Reads JSON objects, one after the other or in an array, with Spark's inference and parser. */
final class JsonRows implements FileRows {
  private final JSONOptions options =
      new JSONOptions(Plans.map(Map.of()), SQLConf.get().sessionLocalTimeZone(), "");
  private final JsonFactory factory = options.buildJsonFactory();
  private final TextFile text;
  private final JsonParser tokens;
  private final JacksonParser parser;
  private StructType schema = new StructType();

  JsonRows(Path file, String name, Map<String, DataType> types) throws IOException {
    try (TextFile all = new TextFile(file, name)) {
      for (StructField column : infer(all).fields()) {
        DataType type = types.get(column.name());
        // The parser would drop the fields that a struct of the table lacks. The analysis refuses
        // them.
        boolean isInferred = type == null || fieldCount(type) > 0;
        schema = schema.add(column.name(), isInferred ? column.dataType() : widened(type));
      }
    }
    parser = new JacksonParser(schema, options, false, Plans.seq(List.of()));
    text = new TextFile(file, name);
    tokens = factory.createParser(text);
  }

  /** The parser reads 200 as the TINYINT -56. The cast of the INSERT refuses it. */
  private static DataType widened(DataType type) {
    if (type instanceof ArrayType array) {
      return DataTypes.createArrayType(widened(array.elementType()));
    }
    if (type instanceof MapType map) {
      return DataTypes.createMapType(map.keyType(), widened(map.valueType()));
    }
    return type.equals(DataTypes.ByteType) ? DataTypes.ShortType : type;
  }

  /** Only from bytes does Spark copy a number into a string column with all its digits. */
  private static JsonParser parserOf(JsonFactory factory, String object) {
    return Errors.orThrow(() -> factory.createParser(object.getBytes(StandardCharsets.UTF_8)));
  }

  private StructType infer(TextFile from) throws IOException {
    JsonInferSchema inference = new JsonInferSchema(options);
    JsonParser all =
        factory.createParser(from).enable(JsonParser.Feature.STRICT_DUPLICATE_DETECTION);
    DataType type = new StructType();
    for (String object = readObject(all, from); object != null; object = readObject(all, from)) {
      try (JsonParser one = factory.createParser(object)) {
        one.nextToken();
        type =
            JsonInferSchema.compatibleType(type, inference.inferField(one), DataTypes.StringType);
      }
      if (fieldCount(type) > MAX_COLUMNS) {
        throw from.invalid("there are more than " + MAX_COLUMNS + " different keys");
      }
    }
    return inference.canonicalizeType(type, options).getOrElse(StructType::new);
  }

  private static int fieldCount(DataType type) {
    if (type instanceof StructType struct) {
      return Arrays.stream(struct.fields()).mapToInt(it -> 1 + fieldCount(it.dataType())).sum();
    } else if (type instanceof MapType map) {
      return fieldCount(map.valueType());
    }
    return type instanceof ArrayType array ? fieldCount(array.elementType()) : 0;
  }

  /** Returns the text of the next object; null at the end. */
  private String readObject(JsonParser all, TextFile from) throws IOException {
    StringWriter object = new StringWriter();
    boolean isInObject = false;
    try (JsonGenerator copy = factory.createGenerator(object)) {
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
      copy.writeStartObject();
      while (!copy.getOutputContext().inRoot()) {
        if (all.nextToken().isNumeric()) {
          // As text, a decimal keeps all its digits.
          copy.writeNumber(all.getText());
        } else {
          copy.copyCurrentEvent(all);
        }
      }
    } catch (JsonProcessingException error) {
      if (!isInObject) {
        from.beginRecord(all.currentLocation().getLineNr());
      }
      throw from.invalid(error.getOriginalMessage().split(" \\(start marker")[0]);
    }
    return object.toString();
  }

  @Override
  public StructType schema() {
    return schema;
  }

  @Override
  public InternalRow next() throws IOException {
    String object = readObject(tokens, text);
    try {
      return object == null
          ? null
          : parser.parse(object, JsonRows::parserOf, UTF8String::fromString).head();
    } catch (Exception error) {
      throw invalidRow(FileRows.describe(error));
    }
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
