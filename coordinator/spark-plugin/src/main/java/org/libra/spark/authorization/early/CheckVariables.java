package org.libra.spark.authorization.early;

import java.util.ArrayList;
import java.util.List;
import org.apache.spark.SparkException;
import org.apache.spark.internal.config.ConfigProvider;
import org.apache.spark.internal.config.ConfigReader;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.session.settings.Environment;
import org.libra.spark.session.settings.HideCatalogSettings;
import scala.Option;

/**
 * Checks the references to variables in SQL text, before any parser replaces them. The parsers of
 * extensions have their own substitution, so this wrapper must be the outermost one.
 *
 * <p>It ignores {@code spark.sql.variable.substitute}. That setting can change before the parser
 * runs, and a stored text may later be parsed for another user.
 */
public final class CheckVariables {
  /**
   * How often to substitute. Each parser in a chain may substitute again in the previous one's
   * result.
   */
  private static final int MAX_SUBSTITUTIONS = 4;

  private static final List<String> PREFIXES_OF_SETTINGS =
      List.of("spark", "sparkconf", "hivevar", "hiveconf");

  private CheckVariables() {}

  /** Returns a parser that throws {@code LIBRA_PERMISSION_DENIED} for a forbidden reference. */
  public static ParserInterface wrapParser(ParserInterface parser, SparkSession session) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, original) -> {
          if (arguments != null
              && arguments[0] instanceof String text
              && Environment.hasReference(text)) {
            try {
              check(text);
            } catch (Exception error) {
              // A proxy would wrap an exception that the parser does not declare.
              throw error instanceof SparkException refusal ? Errors.asUnchecked(refusal) : error;
            }
          }
          return original.run();
        });
  }

  private static void check(String text) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    if (grants.requiresPrivilegeCheck(caller)) {
      List<RequiredPrivilege> missing = missing(text, caller);
      if (!missing.isEmpty()) {
        PrivilegeCheck.refuse(missing, grants, caller);
      }
    }
  }

  /** Runs Spark's own substitution, with providers that record what it asks for. */
  private static List<RequiredPrivilege> missing(String text, Caller caller) {
    List<RequiredPrivilege> missing = new ArrayList<>();
    ConfigProvider settings =
        key -> {
          if (HideCatalogSettings.isHidden(key) && !caller.isAdmin()) {
            missing.add(
                RequiredPrivilege.ofAdministrator(
                    caller, "use an option of a catalog (spark.sql.catalog.*.*) as a variable"));
            return Option.apply("");
          }
          return Option.apply(SQLConf.get().getConfString(key, null))
              .orElse(() -> Option.apply(""));
        };
    ConfigReader reader = new ConfigReader(settings);
    PREFIXES_OF_SETTINGS.forEach(prefix -> reader.bind(prefix, settings));
    for (String prefix : List.of("env", "system")) {
      reader.bind(
          prefix,
          name -> {
            // Quote the reference only if the user wrote it. One from a setting may be the
            // operator's.
            String reference = "${" + prefix + ":" + name + "}";
            String where =
                text.contains(reference)
                    ? "'" + reference + "'"
                    : "a setting that the statement names";
            missing.addAll(Environment.missingToRead(where, caller));
            return Option.apply("");
          });
    }
    try {
      String result = text;
      for (int i = 0; i < MAX_SUBSTITUTIONS; i++) {
        result = reader.substitute(result);
      }
    } catch (IllegalArgumentException circular) {
      // Do not pass the exception's message on: it can quote a value that Spark would redact.
      missing.addAll(Environment.missingToRead("a setting that refers to itself", caller));
    }
    return missing;
  }
}
