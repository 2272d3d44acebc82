package org.libra.spark.authorization.early;

import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.analysis.ExpressionWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.Star;
import org.apache.spark.sql.catalyst.analysis.UnresolvedFunction;
import org.apache.spark.sql.catalyst.expressions.CreateMap;
import org.apache.spark.sql.catalyst.expressions.CsvToStructs;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.JsonToStructs;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.unsafe.types.UTF8String;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.catalog.objects.Locations;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.sources.ColumnDefaults;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the files that the arguments of Spark's functions name, such as the XSD of an XML text. */
final class FunctionArguments {
  /** The position of the options in each function that has an option for a file. */
  private static final Map<String, Integer> OPTIONS =
      Map.of("from_xml", 2, "schema_of_xml", 1, "from_avro", 2, "schema_of_avro", 1);

  /** The position of the descriptor in the functions for Protobuf: its bytes, or a local file. */
  private static final int DESCRIPTOR = 2;

  private final Caller user;
  private final RequiredPrivileges needs;

  FunctionArguments(Caller user, SparkSession session) {
    this.user = user;
    needs = new RequiredPrivileges(session, Grants.current());
  }

  List<RequiredPrivilege> missing() {
    return needs.missingPrivileges();
  }

  void add(UnresolvedFunction function) {
    String name = builtInName(function);
    Seq<Expression> arguments = function.arguments();
    boolean isProtobuf = name.matches("(from|to)_protobuf");
    if ((isProtobuf || OPTIONS.containsKey(name)) && arguments.size() > 2 && hasStar(function)) {
      addComputed(name);
    } else if (OPTIONS.containsKey(name) && arguments.size() > OPTIONS.get(name)) {
      addOptions(name, arguments.apply(OPTIONS.get(name)));
    } else if (isProtobuf && arguments.size() > DESCRIPTOR) {
      Expression descriptor = arguments.apply(DESCRIPTOR);
      if (!(descriptor instanceof Literal || isMap(descriptor))) {
        addComputed(name);
      } else if (StringUtils.isNotEmpty(text(descriptor))) {
        Locations.LOCAL
            .resolve(text(descriptor))
            .forEach(it -> needs.need(Privilege.PATH, it, user));
      }
    }
  }

  /** Adds the schema of {@code from_json} or {@code from_csv}, once Spark has computed it. */
  void addSchema(Expression expression) {
    if (expression instanceof JsonToStructs || expression instanceof CsvToStructs) {
      needs.paths().addDefaults(expression.dataType(), user);
    } else if (expression instanceof ExpressionWithUnresolvedIdentifier clause) {
      addIdentifier(clause.identifierExpr());
    }
  }

  /** Spark evaluates an IDENTIFIER clause before {@link #addSchema} can see a schema in it. */
  void addIdentifier(Expression name) {
    if (name.exists(ColumnDefaults::mayParseWithDefaults)) {
      needs.needCodeTo(
          "use a schema that is no DDL literal in an IDENTIFIER clause",
          "Its default values could read any file",
          user);
    }
  }

  /** A star stands for any number of arguments, so the positions of the others are unknown. */
  private static boolean hasStar(Expression call) {
    return call.children().exists(it -> it instanceof Star);
  }

  private void addOptions(String function, Expression options) {
    if (options instanceof Literal it && it.value() == null) {
      return;
    }
    if (!isMap(options) || hasStar(options)) {
      addComputed(function);
      return;
    }
    List<Expression> entries = CollectionConverters.asJava(options.children());
    for (int i = 0; i + 1 < entries.size(); i += 2) {
      String key = text(entries.get(i));
      String value = text(entries.get(i + 1));
      if (key == null || (SourceAdapter.namesFile(key) && value == null)) {
        addComputed(function);
      } else if (SourceAdapter.namesFile(key)) {
        needs.paths().addOption(key, value, user);
      }
    }
  }

  private void addComputed(String function) {
    needs.needCodeTo(
        "compute the options of " + function, "Unlike literals, they could name any file", user);
  }

  private static boolean isMap(Expression expression) {
    return expression instanceof CreateMap
        || (expression instanceof UnresolvedFunction it && builtInName(it).equals("map"));
  }

  /** Returns the name in lower case; empty if it has a schema, and so is no built-in function. */
  static String builtInName(UnresolvedFunction function) {
    Seq<String> name = function.nameParts();
    boolean mayBeBuiltIn =
        name.size() == 1 || name.apply(name.size() - 2).matches("(?iu)builtin|session");
    return mayBeBuiltIn ? name.last().toLowerCase(Locale.ROOT) : "";
  }

  /** Returns the value of a string literal; null for all other expressions. */
  static String text(Expression expression) {
    return expression instanceof Literal it && it.value() instanceof UTF8String text
        ? text.toString()
        : null;
  }
}
