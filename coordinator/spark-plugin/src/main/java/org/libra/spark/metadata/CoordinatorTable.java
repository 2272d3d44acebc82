package org.libra.spark.metadata;

import java.util.Iterator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.TimeoutException;
import org.apache.spark.sql.connector.expressions.Expression;
import org.apache.spark.sql.connector.expressions.Literal;
import org.apache.spark.sql.connector.expressions.NamedReference;
import org.apache.spark.sql.connector.expressions.filter.Predicate;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.libra.spark.catalog.system.Definition;
import org.libra.spark.catalog.system.RowSource;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.LeaderRequests;
import org.libra.spark.metadata.RowsMessages.Answer;
import org.libra.spark.metadata.RowsMessages.Condition;
import org.libra.spark.metadata.RowsMessages.Request;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.request.Caller;
import org.sparkproject.guava.collect.AbstractIterator;
import org.sparkproject.guava.collect.Iterators;

/** A table of {@code libra.system}. The leader decides what the statement's user may see (I37). */
public record CoordinatorTable(Definition table) implements RowSource {
  private static final LeaderRequests<Request, Answer> OPEN = new LeaderRequests<>();

  private static final List<DataType> ORDERED_TYPES =
      List.of(DataTypes.LongType, DataTypes.TimestampType, DataTypes.DateType);

  /**
   * Waits up to two seconds for the next page that a statement needs. Several clusters can share a
   * server, so a leader gets only the requests for the registry with its id.
   */
  public static Optional<Request> pollNext(String registry) {
    return OPEN.pollNext(request -> request.registry().equals(registry));
  }

  /** Passes a page to the statement that has asked for it, if that statement still waits. */
  public static void deliverAnswer(Answer answer) {
    OPEN.deliver(answer.id(), answer);
  }

  @Override
  public boolean applies(Predicate condition) {
    return translate(condition) != null;
  }

  /** Statements get their ids in the order of their acceptance, and the newest comes first. */
  @Override
  public boolean descendsBy(String column) {
    return table.name().equals("statements") && column.equals("start_time");
  }

  /** Returns null for a condition that the leader cannot check exactly as Spark would. */
  private Condition translate(Predicate condition) {
    List<Expression> operands = List.of(condition.children());
    if (operands.isEmpty() || !(operands.get(0) instanceof NamedReference reference)) {
      return null;
    }
    String column = reference.describe();
    DataType type = table.columns().apply(column).dataType();
    List<Expression> others = operands.subList(1, operands.size());
    if (!others.stream()
        .allMatch(it -> it instanceof Literal<?> value && value.dataType().equals(type))) {
      return null;
    }
    List<?> values =
        others.stream().map(it -> ((Literal<?>) it).value()).filter(Objects::nonNull).toList();
    if (condition.name().equals("IS_NOT_NULL")) {
      return new Condition(column, null, null, null);
    } else if (type.equals(DataTypes.StringType) && condition.name().matches("=|IN")) {
      String[] texts = values.stream().map(Object::toString).toArray(String[]::new);
      return new Condition(column, texts, null, null);
    }
    return ORDERED_TYPES.contains(type) && values.size() == 1
        ? comparison(column, condition.name(), ((Number) values.get(0)).longValue())
        : null;
  }

  private static Condition comparison(String column, String operator, long value) {
    return switch (operator) {
      case "=" -> new Condition(column, null, value, value);
      case ">=" -> new Condition(column, null, value, null);
      case "<=" -> new Condition(column, null, null, value);
      case ">" -> value == Long.MAX_VALUE ? null : new Condition(column, null, value + 1, null);
      case "<" -> value == Long.MIN_VALUE ? null : new Condition(column, null, null, value - 1);
      default -> null;
    };
  }

  @Override
  public Iterator<List<Object>> rows(Selection selection) {
    String operation = DriverContext.operationId();
    String registry = Objects.toString(DriverContext.localProperty(LockRegistries.ID_PROPERTY), "");
    boolean isAdmin = Caller.current().isAdmin();
    if (operation.isEmpty()) {
      throw unavailable("only a statement that Libra has admitted can read it");
    }
    List<Condition> conditions =
        selection.conditions().stream().map(this::translate).filter(Objects::nonNull).toList();
    return Iterators.concat(
        new AbstractIterator<Iterator<List<Object>>>() {
          private Answer last;

          @Override
          protected Iterator<List<Object>> computeNext() {
            if (last != null && last.next() == null) {
              return endOfData();
            }
            last =
                send(
                    new Request(
                        UUID.randomUUID().toString(),
                        registry,
                        operation,
                        isAdmin,
                        table.name(),
                        selection.columns(),
                        conditions,
                        last == null ? null : last.next(),
                        selection.limit()));
            return last.rows().iterator();
          }
        });
  }

  private Answer send(Request request) {
    Answer[] answer = new Answer[1];
    try {
      LockWaits.awaitCancellably(() -> answer[0] = OPEN.send(request.id(), request));
    } catch (Exception error) {
      if (error instanceof TimeoutException) {
        throw unavailable(
            ("no leader has answered for %d s. The leader answers only statements that Libra has"
                    + " started. During an upgrade, it may also be too old for system tables")
                .formatted(LeaderRequests.ANSWER_WITHIN.toSeconds()));
      }
      throw Errors.throwUnchecked(error);
    }
    if (!answer[0].error().isEmpty()) {
      throw unavailable(answer[0].error());
    }
    return answer[0];
  }

  private RuntimeException unavailable(String reason) {
    return Errors.raise(
        "LIBRA_SYSTEM_TABLE_UNAVAILABLE",
        "58000",
        "Cannot read libra.system.%s: %s.".formatted(table.name(), reason));
  }
}
