package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.StreamReadFeature;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.introspect.Annotated;
import com.fasterxml.jackson.databind.introspect.AnnotatedMember;
import com.fasterxml.jackson.databind.introspect.JacksonAnnotationIntrospector;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.IOException;
import java.util.List;

/**
 * Reads and writes the messages of this package.
 *
 * <p>A missing field is an error, unless it is marked {@link MayBeAbsent}. An unknown field is
 * ignored.
 */
public final class Json {
  private static final ObjectMapper MAPPER =
      JsonMapper.builder()
          .annotationIntrospector(new RequiredFields())
          .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .disable(StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION)
          .defaultPropertyInclusion(
              JsonInclude.Value.construct(JsonInclude.Include.NON_NULL, JsonInclude.Include.ALWAYS))
          .build();

  private Json() {}

  /**
   * Parses a message.
   *
   * @throws IOException if the text is not such a message. The error says which field is invalid
   */
  public static <T> T read(String text, Class<T> type) throws IOException {
    return required(MAPPER.readValue(text, type), type);
  }

  /** Like {@link #read(String, Class)}, for a part of a parsed message. */
  public static <T> T read(JsonNode tree, Class<T> type) throws IOException {
    return required(MAPPER.treeToValue(tree, type), type);
  }

  private static <T> T required(T message, Class<T> type) throws IOException {
    if (message == null) {
      throw new IOException("expected " + type.getSimpleName() + ", but got null");
    }
    return message;
  }

  /** Returns the value as JSON. Fields that are null are left out. */
  public static String write(Object value) {
    try {
      return MAPPER.writeValueAsString(value);
    } catch (JsonProcessingException impossible) {
      throw new IllegalStateException(impossible);
    }
  }

  /** Tells Jackson which fields are required. By default, Jackson requires none. */
  private static final class RequiredFields extends JacksonAnnotationIntrospector {
    private static final long serialVersionUID = 1;

    @Override
    public Boolean hasRequiredMarker(AnnotatedMember field) {
      return !field.hasAnnotation(MayBeAbsent.class);
    }

    @Override
    public JsonSetter.Value findSetterInfo(Annotated field) {
      if (!field.hasAnnotation(MayBeAbsent.class)) {
        return JsonSetter.Value.forValueNulls(Nulls.FAIL);
      }
      return JsonSetter.Value.forValueNulls(
          field.getRawType() == List.class ? Nulls.AS_EMPTY : Nulls.SET);
    }
  }
}
