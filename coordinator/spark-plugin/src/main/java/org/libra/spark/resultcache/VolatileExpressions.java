package org.libra.spark.resultcache;

import java.time.Instant;
import java.time.LocalDate;
import java.time.temporal.ChronoUnit;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.expressions.AesEncrypt;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.CommonExpressionId;
import org.apache.spark.sql.catalyst.expressions.CommonExpressionRef;
import org.apache.spark.sql.catalyst.expressions.CurrentDate;
import org.apache.spark.sql.catalyst.expressions.CurrentTimeZone;
import org.apache.spark.sql.catalyst.expressions.CurrentTimestampLike;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.RuntimeReplaceable;
import org.apache.spark.sql.catalyst.expressions.TimeZoneAwareExpression;
import org.apache.spark.sql.catalyst.expressions.TruncTimestamp;
import org.apache.spark.sql.catalyst.expressions.UnaryMinus;
import org.apache.spark.sql.catalyst.expressions.UserDefinedExpression;
import org.apache.spark.sql.catalyst.expressions.With;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.catalyst.util.DateTimeUtils;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DateType;
import org.apache.spark.sql.types.DatetimeType;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.types.TimeType;
import org.apache.spark.sql.types.VariantType;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the expressions of a plan whose values can change although the data does not. Spark's flag
 * {@code deterministic} is not enough: it only says that a task may be repeated within one query.
 */
final class VolatileExpressions {
  static final String USER_CODE = "it runs code of a user";

  private static final Pattern BEGINS_WITH_YEAR = Pattern.compile("null|\\d{4}(-.*)?");

  /** The expressions that add to a timestamp. Their names differ between versions of Spark. */
  private static final Set<String> ADDITIONS =
      Set.of("TimeAdd", "TimestampAdd", "TimestampAddInterval", "TimestampAddYMInterval");

  private final Set<Expression> checked = Collections.newSetFromMap(new IdentityHashMap<>());

  /** The time zones in which the plan can read today's date. A view can have its own zone. */
  private final Set<String> zones = new TreeSet<>();

  /**
   * The expressions that Spark's {@code With} nodes define, by id. BETWEEN and some functions refer
   * to their arguments by such an id.
   */
  private final Map<CommonExpressionId, Expression> definitions = new HashMap<>();

  private boolean parsesTimestamps;

  VolatileExpressions(String sessionZone) {
    zones.add(sessionZone);
  }

  /**
   * Checks an expression and its children, but not the plans of its subqueries.
   *
   * @throws NotCacheable if the value can differ between two runs
   */
  void check(Expression expression) {
    if (!checked.add(expression) || isRoundedClock(expression)) {
      return;
    }
    if (expression instanceof UserDefinedExpression) {
      throw new NotCacheable(USER_CODE);
    }
    if (expression instanceof With with) {
      with.defs().foreach(it -> definitions.put(it.id(), it.child()));
    }
    // The children come first, so that the message names the cause.
    CollectionConverters.asJava(expression.children()).forEach(this::check);
    if (isVolatile(expression)) {
      throw new NotCacheable(expression.prettyName() + "() can return a different value each time");
    }
    if (expression instanceof TimeZoneAwareExpression zoned) {
      zoned.timeZoneId().foreach(zones::add);
    }
    if (expression instanceof Cast cast) {
      checkCast(cast);
    }
    if (expression instanceof RuntimeReplaceable replaceable && expression.resolved()) {
      check(replaceable.replacement());
    }
  }

  /**
   * Returns whether this is the present time, rounded down to a minute or more, such as {@code
   * date_trunc('day', now())}. The key has its value. The value never decreases, so if it is equal
   * before and after a run, the run has used the same value.
   */
  static boolean isRoundedClock(Expression expression) {
    if (expression instanceof TruncTimestamp rounded) {
      return rounded.format() instanceof Literal unit
          && !String.valueOf(unit.value()).toLowerCase(Locale.ROOT).endsWith("second")
          && isShiftedClock(rounded.timestamp());
    }
    if (expression instanceof RuntimeReplaceable replaceable && expression.resolved()) {
      return isRoundedClock(replaceable.replacement());
    }
    return expression instanceof Cast cast
        && cast.dataType() instanceof DateType
        && isShiftedClock(cast.child());
  }

  /** Returns whether this is {@code now()}, plus or minus constants. */
  private static boolean isShiftedClock(Expression expression) {
    if (expression instanceof RuntimeReplaceable replaceable && expression.resolved()) {
      return isShiftedClock(replaceable.replacement());
    }
    if (expression instanceof Cast cast) {
      return cast.dataType().equals(cast.child().dataType()) && isShiftedClock(cast.child());
    }
    return expression instanceof CurrentTimestampLike
        || ADDITIONS.contains(expression.nodeName())
            && expression
                .children()
                .forall(it -> isTimestamp(it.dataType()) ? isShiftedClock(it) : isNumeral(it));
  }

  private static boolean isNumeral(Expression expression) {
    return expression instanceof Literal literal && !(literal.dataType() instanceof StringType)
        || (expression instanceof UnaryMinus || expression instanceof Cast)
            && isNumeral(expression.children().head());
  }

  private static boolean isVolatile(Expression expression) {
    boolean readsClock =
        expression.nodePatterns().contains(TreePattern$.MODULE$.CURRENT_LIKE())
            && !(expression instanceof CurrentDate || expression instanceof CurrentTimeZone);
    // AesEncrypt takes a random initialization vector.
    return readsClock || expression instanceof AesEncrypt || !expression.deterministic();
  }

  /** A cast reads the clock for the constant 'now', and today's date for a text such as '12:00'. */
  private void checkCast(Cast cast) {
    Expression source =
        cast.child() instanceof CommonExpressionRef ref
            ? definitions.getOrDefault(ref.id(), ref)
            : cast.child();
    if (!cast.dataType().existsRecursively(VolatileExpressions::isTimestamp)
        || !source
            .dataType()
            .existsRecursively(it -> it instanceof StringType || it instanceof VariantType)) {
      return;
    }
    if (source.references().nonEmpty()) {
      parsesTimestamps = true;
    } else if (!source.foldable()
        || !BEGINS_WITH_YEAR.matcher(String.valueOf(source.eval(null))).matches()) {
      throw new NotCacheable(
          "it casts a string to a timestamp, and the string could mean the" + " current time");
    }
  }

  private static boolean isTimestamp(DataType type) {
    return type instanceof DatetimeType && !(type instanceof DateType || type instanceof TimeType);
  }

  /** Adds the time zone of a view or function. The analysis may have read today's date there. */
  void addZoneOf(scala.collection.Map<String, String> settings) {
    settings.get("spark.sql.session.timeZone").foreach(zones::add);
  }

  /** Returns when {@link #visibleTime} changes for the first time after this moment. */
  Instant nextVisibleTime(Instant moment) {
    if (parsesTimestamps) {
      return moment.truncatedTo(ChronoUnit.MINUTES).plus(1, ChronoUnit.MINUTES);
    }
    return zones.stream()
        .map(DateTimeUtils::getZoneId)
        .map(zone -> LocalDate.ofInstant(moment, zone).plusDays(1).atStartOfDay(zone).toInstant())
        .min(Instant::compareTo)
        .orElseThrow();
  }

  /** Returns as much of the present time as the checked expressions can see. */
  String visibleTime() {
    Instant now = Instant.now();
    // A text can name any time zone, so a new day can begin in any minute.
    return (parsesTimestamps ? now.truncatedTo(ChronoUnit.MINUTES).toString() : "")
        + zones.stream()
            .map(zone -> LocalDate.ofInstant(now, DateTimeUtils.getZoneId(zone)))
            .toList();
  }
}
