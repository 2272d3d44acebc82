package org.libra.spark.catalog.sources;

import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.analysis.ExpressionWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.Star;
import org.apache.spark.sql.catalyst.analysis.UnresolvedFunction;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.parser.CatalystSqlParser$;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.Metadata;
import org.apache.spark.sql.types.StructType;

/**
 * Inspects the SQL in the metadata of columns. Spark evaluates it without the rules of any
 * extension.
 */
public final class ColumnDefaults {
  private static final List<String> KEYS = List.of("CURRENT_DEFAULT", "EXISTS_DEFAULT");

  private static final Pattern WITH_EFFECTS =
      Pattern.compile("(from|schema_of)_(xml|avro)|(from|to)_protobuf|(try_)?reflect|java_method");

  private ColumnDefaults() {}

  /** Returns whether a default value at any depth may read a file or load a class. */
  public static boolean mayHaveEffects(DataType schema) {
    return schema.existsRecursively(
        type ->
            type instanceof StructType struct
                && struct.exists(column -> mayHaveEffects(column.metadata())));
  }

  private static boolean mayHaveEffects(Metadata column) {
    for (String key : KEYS) {
      try {
        if (column.contains(key)
            && CatalystSqlParser$.MODULE$
                .parseExpression(column.getString(key))
                .exists(ColumnDefaults::isUnchecked)) {
          return true;
        }
      } catch (Exception invalid) {
        // Spark cannot evaluate this text either.
      }
    }
    return false;
  }

  private static boolean isUnchecked(Expression part) {
    return part instanceof ExpressionWithUnresolvedIdentifier
        || mayParseWithDefaults(part)
        || (part instanceof UnresolvedFunction function
            && WITH_EFFECTS.matcher(nameOf(function)).matches());
  }

  /**
   * Returns whether this calls a parser whose schema may have metadata. A schema in DDL has none.
   */
  public static boolean mayParseWithDefaults(Expression part) {
    return part instanceof UnresolvedFunction function
        && nameOf(function).matches("from_(json|csv)")
        && !(function.arguments().size() > 1
            && !(function.arguments().head() instanceof Star)
            && function.arguments().apply(1) instanceof Literal schema
            && !schema.toString().contains("{"));
  }

  private static String nameOf(UnresolvedFunction function) {
    return function.nameParts().last().toLowerCase(Locale.ROOT);
  }
}
