package org.libra.spark.write.load;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableValuedFunction;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedArgumentExpression;
import org.apache.spark.sql.catalyst.parser.CatalystSqlParser$;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.write.load.formats.FileOptions;
import org.libra.spark.write.load.formats.FileRows;
import scala.jdk.javaapi.CollectionConverters;

/**
 * The arguments of {@code uploaded_file('NAME', 'COLUMN TYPE', …, OPTION => VALUE, …)}.
 *
 * @param columns the declared columns; the file may have more
 */
record FileCall(String name, StructType columns, FileOptions options, boolean replacesAllRows) {
  private static final String REPLACE_ALL_ROWS = "replace_all_rows";

  /**
   * Reads a call, or throws.
   *
   * @param isInOverwrite whether the call is the whole query of an INSERT OVERWRITE of a table
   */
  static FileCall parse(UnresolvedTableValuedFunction call, boolean isInOverwrite) {
    List<Expression> arguments = CollectionConverters.asJava(call.functionArgs());
    if (arguments.isEmpty() || !textOf(arguments.get(0)).startsWith("staged~")) {
      throw invalidArguments();
    }
    StructType columns = new StructType();
    Set<String> names = new TreeSet<>(FileRows.orderOfNames());
    Map<String, List<String>> options = new TreeMap<>();
    boolean replacesAllRows = false;
    for (Expression argument : arguments.subList(1, arguments.size())) {
      if (argument instanceof NamedArgumentExpression named
          && named.key().equalsIgnoreCase(REPLACE_ALL_ROWS)
          && named.value().equals(Literal.TrueLiteral())) {
        replacesAllRows = true;
        continue;
      } else if (argument instanceof NamedArgumentExpression named) {
        String value =
            named.value() instanceof Literal number && number.value() instanceof Integer
                ? number.toString()
                : textOf(named.value());
        options
            .computeIfAbsent(named.key().toLowerCase(Locale.ROOT), key -> new ArrayList<>())
            .add(value);
        continue;
      }
      for (StructField column : columnsIn(textOf(argument))) {
        if (!names.add(column.name())) {
          throw FileRows.invalid("the column `" + column.name() + "` is declared twice");
        }
        columns = columns.add(column);
      }
    }
    if (replacesAllRows && !isInOverwrite) {
      throw FileRows.invalid(
          REPLACE_ALL_ROWS
              + " is only for INSERT OVERWRITE … BY NAME SELECT * FROM uploaded_file(…), without"
              + " PARTITION");
    }
    return new FileCall(
        textOf(arguments.get(0)), columns, new FileOptions(options), replacesAllRows);
  }

  private static StructField[] columnsIn(String declaration) {
    try {
      return CatalystSqlParser$.MODULE$.parseTableSchema(declaration).fields();
    } catch (Exception invalid) {
      throw FileRows.invalid(
          "a column is declared as '%s'; allowed: a name and a type of Spark, such as 'price DECIMAL(10,2)'"
              .formatted(declaration));
    }
  }

  private static String textOf(Expression argument) {
    if (argument instanceof Literal text && text.dataType() instanceof StringType) {
      return text.toString();
    }
    throw invalidArguments();
  }

  private static RuntimeException invalidArguments() {
    return FileRows.invalid(
        "uploaded_file() takes a string literal that begins with staged~, and then only string literals such as 'price DECIMAL(10,2)', options such as skip_rows => 2, or %s => true"
            .formatted(REPLACE_ALL_ROWS));
  }
}
