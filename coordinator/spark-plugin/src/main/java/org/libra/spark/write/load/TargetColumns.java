package org.libra.spark.write.load;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.Consumer;
import org.apache.spark.SparkThrowable;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.analysis.TableOutputResolver;
import org.apache.spark.sql.catalyst.expressions.BoundReference;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.types.DataTypeUtils;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Plans;
import scala.runtime.BoxedUnit;

/** The columns of the existing table into which a file is loaded by name. Otherwise empty. */
record TargetColumns(StructType columns) {
  /**
   * Returns the types with which to read the file. With inferred types, one bad value would make
   * its column a string, and no error could name its line.
   */
  Map<String, DataType> types() {
    Map<String, DataType> types = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    for (StructField column : columns.fields()) {
      types.put(
          column.name(),
          CharVarcharUtils.replaceCharVarcharWithString(column.dataType()).asNullable());
    }
    return types;
  }

  /**
   * Returns a check for the file's last row: NOT NULL, the range of numbers and the length of
   * strings. It evaluates the same expressions as the INSERT, which no longer knows the line.
   */
  Consumer<InternalRow> checkFor(FileRows file) {
    SQLConf settings = SQLConf.get();
    Map<String, StructField> byName =
        new TreeMap<>(settings.caseSensitiveAnalysis() ? null : String.CASE_INSENSITIVE_ORDER);
    CharVarcharUtils.getRawSchema(columns).foreach(it -> byName.put(it.name(), it));
    Map<String, Expression> assignments = new LinkedHashMap<>();
    StructField[] fields = file.schema().fields();
    for (int i = 0; i < fields.length; i++) {
      StructField column = byName.get(fields[i].name());
      if (column != null) {
        assignment(new BoundReference(i, fields[i].dataType(), true), column, settings)
            .ifPresent(it -> assignments.put(column.name(), it));
      }
    }
    return row -> assignments.forEach((name, it) -> evaluate(it, row, name, file));
  }

  /** Returns nothing if the types do not match. The analysis of the INSERT explains that. */
  private static Optional<Expression> assignment(
      Expression value, StructField column, SQLConf settings) {
    try {
      return Optional.of(
              TableOutputResolver.resolveUpdate(
                  "",
                  value,
                  DataTypeUtils.toAttribute(column),
                  settings,
                  mismatch -> BoxedUnit.UNIT,
                  Plans.seq(List.of(column.name())),
                  TableOutputResolver.DefaultValueFillMode$.MODULE$.NONE()))
          .filter(Expression::resolved);
    } catch (Exception mismatch) {
      return Optional.empty();
    }
  }

  private static void evaluate(
      Expression assignment, InternalRow row, String column, FileRows file) {
    try {
      assignment.eval(row);
    } catch (Exception error) {
      // Other errors are not about the value. Then the INSERT decides.
      if (error instanceof SparkThrowable it && !it.isInternalError()) {
        String problem =
            "NOT_NULL_ASSERT_VIOLATION".equals(it.getCondition())
                ? "The table allows no NULL there."
                : FileRows.describe(error).split(" Use `try_cast`")[0];
        throw file.invalidRow("`" + column + "` does not fit its column. " + problem);
      }
    }
  }
}
