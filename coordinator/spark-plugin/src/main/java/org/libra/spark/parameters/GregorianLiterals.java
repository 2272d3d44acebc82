package org.libra.spark.parameters;

import java.time.DateTimeException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.apache.spark.connect.proto.DataType;
import org.apache.spark.connect.proto.Expression;
import org.apache.spark.connect.proto.Expression.Literal;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.sql.catalyst.util.DateTimeUtils;
import org.apache.spark.sql.connect.common.LiteralValueProtoConverter;
import org.libra.spark.common.Errors;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.protobuf.Descriptors.FieldDescriptor;
import org.sparkproject.connect.protobuf.Message;

/**
 * Keeps the dates and timestamps in the literals of a Spark Connect request. Spark Connect converts
 * them through the calendar of {@code java.sql}, which moves 5 to 14 October 1582 to the 15th.
 * Spark's parser does not, so such a value goes to Spark as the text of a literal. Where the
 * protocol allows no text, the value is refused.
 */
public final class GregorianLiterals {
  /** A value that Spark would change, at a place where no expression can replace it. */
  public static final class Refusal extends RuntimeException {
    private static final long serialVersionUID = 1;

    private Refusal(String value, FieldDescriptor place) {
      super(
          "Spark Connect would change %s in %s, because the calendar of java.sql lacks that time. Use the value in an expression or in SQL."
              .formatted(value, place.getFullName()));
    }

    /** Ends the call of the refused request. */
    public void failCall(ServerCall<?, ?> call) {
      Errors.failCall(call, "LIBRA_INVALID_PARAMETER", "22023", getMessage());
    }
  }

  private final UnaryOperator<Plan> decompress;

  private GregorianLiterals(UnaryOperator<Plan> decompress) {
    this.decompress = decompress;
  }

  /**
   * Returns the message that Spark must get: the same object if it has no such value.
   *
   * @param decompress returns a plan in its uncompressed form
   * @throws Refusal if a value cannot be kept
   */
  public static Message forSpark(Message message, UnaryOperator<Plan> decompress) {
    return new GregorianLiterals(decompress).exact(message, null);
  }

  private Message exact(Message message, FieldDescriptor place) {
    if (message instanceof Expression expression && expression.hasLiteral()) {
      return firstMoved(expression.getLiteral()) == null
          ? message
          : exactValue(expression.getLiteral()).toBuilder()
              .mergeFrom(expression.toBuilder().clearLiteral().build())
              .build();
    } else if (message instanceof Literal literal) {
      String moved = firstMoved(literal);
      if (moved != null) {
        throw new Refusal(moved, place);
      }
      return message;
    }
    Message readable = message instanceof Plan plan ? decompress.apply(plan) : message;
    Message.Builder changed = null;
    for (Map.Entry<FieldDescriptor, Object> entry : readable.getAllFields().entrySet()) {
      FieldDescriptor field = entry.getKey();
      if (field.getJavaType() != FieldDescriptor.JavaType.MESSAGE) {
        continue;
      }
      List<?> parts = field.isRepeated() ? (List<?>) entry.getValue() : List.of(entry.getValue());
      for (int i = 0; i < parts.size(); i++) {
        Message part = (Message) parts.get(i);
        Message exact = exact(part, field);
        if (exact == part) {
          continue;
        }
        changed = changed == null ? readable.toBuilder() : changed;
        if (field.isRepeated()) {
          changed.setRepeatedField(field, i, exact);
        } else {
          changed.setField(field, exact);
        }
      }
    }
    return changed == null ? message : changed.build();
  }

  /** Returns the SQL of the first value in a literal that Spark would change; null if none. */
  private static String firstMoved(Literal literal) {
    return switch (literal.getLiteralTypeCase()) {
      case DATE -> isMoved(literal) ? ValueText.date(literal.getDate()) : null;
      case TIMESTAMP -> isMoved(literal) ? ValueText.instant(literal.getTimestamp()) : null;
      case ARRAY, MAP, STRUCT ->
          Stream.of(
                  literal.getArray().getElementsList(),
                  literal.getMap().getKeysList(),
                  literal.getMap().getValuesList(),
                  literal.getStruct().getElementsList())
              .flatMap(List::stream)
              .map(GregorianLiterals::firstMoved)
              .filter(Objects::nonNull)
              .findFirst()
              .orElse(null);
      default -> null;
    };
  }

  /** Tries Spark's own conversion, because its losses also depend on the JVM's time zone. */
  private static boolean isMoved(Literal time) {
    int days = time.getDate();
    long micros = time.getTimestamp();
    try {
      return time.hasDate()
          ? DateTimeUtils.fromJavaDate(DateTimeUtils.toJavaDate(days)) != days
          : DateTimeUtils.fromJavaTimestamp(DateTimeUtils.toJavaTimestamp(micros)) != micros;
    } catch (ArithmeticException | DateTimeException beyondJavaSql) {
      return true;
    }
  }

  /** An array, a map or a struct becomes the call that builds it, which is how PySpark sends it. */
  private static Expression exactValue(Literal literal) {
    Expression.Builder exact = Expression.newBuilder();
    String moved = firstMoved(literal);
    if (moved == null) {
      return exact.setLiteral(literal).build();
    } else if (literal.hasDate() || literal.hasTimestamp()) {
      exact.getExpressionStringBuilder().setExpression(moved);
      return exact.build();
    }
    DataType type = LiteralValueProtoConverter.getProtoDataType(literal);
    var call = exact.getUnresolvedFunctionBuilder();
    if (literal.hasArray()) {
      call.setFunctionName("array");
      for (Literal element : literal.getArray().getElementsList()) {
        call.addArguments(exactPart(element, type.getArray().getElementType()));
      }
    } else if (literal.hasMap()) {
      call.setFunctionName("map");
      for (int i = 0; i < literal.getMap().getKeysCount(); i++) {
        call.addArguments(exactPart(literal.getMap().getKeys(i), type.getMap().getKeyType()));
        call.addArguments(exactPart(literal.getMap().getValues(i), type.getMap().getValueType()));
      }
    } else {
      call.setFunctionName("named_struct");
      for (int i = 0; i < type.getStruct().getFieldsCount(); i++) {
        DataType.StructField field = type.getStruct().getFields(i);
        call.addArgumentsBuilder().getLiteralBuilder().setString(field.getName());
        call.addArguments(exactPart(literal.getStruct().getElements(i), field.getDataType()));
      }
    }
    return exact.build();
  }

  /** Only the outermost literal has a type, which a NULL or an empty array in it needs. */
  private static Expression exactPart(Literal part, DataType type) {
    return exactValue(part.toBuilder().setDataType(type).build());
  }
}
