package org.libra.spark.authorization.policies.rules;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.CurrentTime;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.expressions.WindowFrame;
import org.apache.spark.sql.catalyst.expressions.WindowSpecDefinition;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.TextBasedFileFormat;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.SQLConf$;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DatetimeType;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.types.TimestampType;
import org.apache.spark.sql.types.VariantType;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.session.settings.PoolSettings;
import org.libra.spark.session.settings.SessionSettings;
import org.libra.spark.session.settings.SettingRules;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the reader's settings that could change what a policy means.
 *
 * <p>A policy is analyzed with the server's settings, but it is optimized and executed with the
 * reader's. The resource {@code harmless-settings.txt} lists those that cannot matter then.
 */
final class ReaderSettings {
  static final String TIME_ZONE = "spark.sql.session.timeZone";

  /** The sections of the resource: when a setting is harmless. */
  private enum Harmless {
    UNLISTED,
    NEVER,
    WITHOUT_TIMES,
    WITHOUT_NESTED_VALUES,
    WITHOUT_SUBQUERIES,
    ALWAYS
  }

  private static final Map<Pattern, Harmless> RULES = readRules();
  private static final Map<String, Harmless> BY_KEY = BoundedMaps.withMaxSize(5_000);

  private ReaderSettings() {}

  /** Selects the keys that could change which of these rows are visible, and how. */
  static Predicate<String> thatAffect(VisibleRows rows) {
    List<Expression> parts = rows.expressionParts();
    List<LogicalPlan> nodes = Plans.allNodes(rows.plan());
    boolean usesZone =
        parts.stream().anyMatch(CurrentTime.class::isInstance)
            || nodes.stream().anyMatch(ReaderSettings::parsesTimestamps)
            // Spark writes a timestamp as text into the condition that it sends to a database.
            || (nodes.stream().anyMatch(TextInSpark::isJdbc)
                && hasType(parts, TimestampType.class::isInstance));
    return key -> key.equals(TIME_ZONE) ? usesZone : !isHarmless(key, parts);
  }

  /**
   * Returns the selected settings that the session has overridden, and so must reset. No other
   * request can change them until this request ends.
   */
  static List<String> overridden(Predicate<String> matters, SparkSession session) {
    StableSettings.beforeRead(session, matters);

    Map<String, String> ofReader =
        CollectionConverters.asJava(session.sessionState().conf().getAllConfs());
    Set<String> keys = new TreeSet<>(ofReader.keySet());
    // A client can also unset a key of the server, and so get Spark's default.
    keys.addAll(CollectionConverters.asJava(ofServer().getAllConfs()).keySet());
    keys.removeIf(key -> !matters.test(key) || isValueOfOperator(key, ofReader.get(key)));
    Map<String, String> ofPool = PoolSettings.of(session).config();
    keys.removeIf(
        key ->
            !key.equals(TIME_ZONE)
                && ofPool.containsKey(key)
                && ofPool.get(key).equals(ofReader.get(key)));
    return List.copyOf(keys);
  }

  /**
   * Returns whether the operator has set this value, on the server or the coordinators. Null means
   * Spark's default.
   */
  static boolean isValueOfOperator(String key, String value) {
    ConfigEntry<?> entry = SQLConf$.MODULE$.getConfigEntry(key);
    String ofSpark = entry == null ? "" : entry.defaultValueString();
    String effective = value == null ? ofSpark : value;
    // Delta Lake sets some keys in each new session, and RESET does not restore those.
    String afterReset = PolicyExpressions.cleanSession().sparkContext().conf().get(key, ofSpark);
    // A scan must have the time zone in which the policy's literals were read.
    return (value == null && effective.equals(afterReset))
        || effective.equalsIgnoreCase(ofServer().settings().getOrDefault(key, ofSpark))
        || (!key.equals(TIME_ZONE) && SessionSettings.isDefaultOfCoordinator(key, effective));
  }

  /**
   * Keeps a subquery's scan from matching an entry of Spark's cache, which a reader may have filled
   * with other settings. The scan gets a key that users may not set.
   */
  static LogicalPlan withoutCache(LogicalPlan node) {
    if (node instanceof HiveTableRelation hive) {
      CatalogTable entry = hive.tableMeta();
      return CaseClass.copy(
          hive, "tableMeta", CaseClass.copy(entry, "properties", withMark(entry.properties())));
    }
    if (node instanceof DataSourceV2Relation it && TableFormats.isIcebergTable(it.table())) {
      var options = withMark(Plans.map(it.options().asCaseSensitiveMap()));
      return CaseClass.copy(
          it, "options", new CaseInsensitiveStringMap(CollectionConverters.asJava(options)));
    }
    if (!(node instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files)) {
      return node;
    }
    return CaseClass.copy(
        table,
        "relation",
        files.copy(
            files.location(),
            files.partitionSchema(),
            files.dataSchema(),
            files.bucketSpec(),
            files.fileFormat(),
            withMark(files.options()),
            files.sparkSession()));
  }

  private static scala.collection.immutable.Map<String, String> withMark(
      scala.collection.Map<String, String> options) {
    var marked = new HashMap<>(CollectionConverters.asJava(options));
    marked.put("hadoop.libra.policy", "true");
    return Plans.map(marked);
  }

  private static SQLConf ofServer() {
    return PolicyExpressions.cleanSession().sessionState().conf();
  }

  private static boolean isHarmless(String key, List<Expression> parts) {
    return switch (BY_KEY.computeIfAbsent(key, ReaderSettings::evaluate)) {
      case UNLISTED -> !isOfSparkOrDelta(key);
      case NEVER -> false;
      case WITHOUT_TIMES ->
          !hasType(parts, it -> it.existsRecursively(DatetimeType.class::isInstance));
      case WITHOUT_NESTED_VALUES ->
          !hasType(
              parts,
              it ->
                  it instanceof StructType
                      || it instanceof ArrayType
                      || it instanceof MapType
                      || it instanceof VariantType);
      case WITHOUT_SUBQUERIES -> parts.stream().noneMatch(SubqueryExpression.class::isInstance);
      case ALWAYS -> true;
    };
  }

  private static boolean hasType(List<Expression> parts, Predicate<DataType> test) {
    // The definition of a window has no type.
    return parts.stream()
        .filter(it -> !(it instanceof WindowSpecDefinition || it instanceof WindowFrame))
        .map(Expression::dataType)
        .anyMatch(test);
  }

  private static Harmless evaluate(String key) {
    return RULES.entrySet().stream()
        .filter(it -> it.getKey().matcher(key).matches())
        .map(Map.Entry::getValue)
        .findFirst()
        .orElse(Harmless.UNLISTED);
  }

  private static boolean isOfSparkOrDelta(String key) {
    return (key.startsWith("spark.sql.") || key.startsWith("spark.databricks."))
        && SQLConf$.MODULE$.containsConfigKey(key)
        && !SQLConf.isStaticConfigKey(key);
  }

  /** Returns whether a scan parses timestamps, with the session's time zone. */
  private static boolean parsesTimestamps(LogicalPlan node) {
    List<StructField> parsed = new ArrayList<>();
    if (node instanceof LogicalRelation it && it.relation() instanceof HadoopFsRelation files) {
      parsed.addAll(List.of(files.dataSchema().fields()));
      parsed.removeIf(
          column ->
              !(files.fileFormat() instanceof TextBasedFileFormat)
                  && column.getExistenceDefaultValue().isEmpty());
      parsed.addAll(List.of(files.partitionSchema().fields()));
    } else if (node instanceof HiveTableRelation) {
      parsed.addAll(List.of(node.schema().fields()));
    }
    return parsed.stream()
        .anyMatch(it -> it.dataType().existsRecursively(TimestampType.class::isInstance));
  }

  private static Map<Pattern, Harmless> readRules() {
    Map<Pattern, Harmless> rules = new LinkedHashMap<>();
    Harmless section = null;
    for (String line : SettingRules.lines("harmless-settings.txt")) {
      if (line.startsWith("[")) {
        section = Harmless.valueOf(line.substring(1, line.length() - 1));
      } else {
        String key = line.startsWith(".") ? "spark.sql" + line : line;
        rules.put(Pattern.compile(Pattern.quote(key).replace("*", "\\E.*\\Q")), section);
      }
    }
    return rules;
  }
}
