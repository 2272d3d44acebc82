package org.libra.spark.resultcache;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SQLFunction;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.common.Errors;
import org.libra.spark.common.HadoopLogin;
import org.libra.spark.protocol.CacheMessages.CacheEntryTerms;
import org.libra.spark.session.CatalogId;
import org.libra.spark.write.WriteScope;
import scala.Option;

/**
 * Collects what a result key depends on, so that coordinators can answer the same query without
 * Spark. They see changes of the catalog, of directories and of sessions. Any other dependency is a
 * reason to bypass the coordinator cache.
 *
 * <p>The plan does not show all dependencies: Spark's parser and analyzer replace some expressions
 * with their values. So the texts are checked too. A false alarm only costs a call to Spark.
 */
final class CoordinatorCacheCheck {
  private static final int MAX_DIRECTORY_CHARS = 16_000;

  /** Functions of the clock, and typed literals that may not begin with a year. */
  private static final Pattern CLOCK =
      Pattern.compile(
          "(?iU)\\b(now|current_time(stamp)?|localtime(stamp)?)\\b|\\bunix_timestamp[`(\\s]*+[)/-]"
              + "|(?<!['\"])\\b(timestamp(_[ln]tz)?|date)\\s*+(/\\*|--|[?$]|:(?!:)|r?['\"](?!\\d{4}))");

  /** {@code AS OF} and {@code IDENTIFIER()}, also with a comment after the first word. */
  private static final Pattern COMPUTED_NAME =
      Pattern.compile("(?iU)\\bas\\s*+(/\\*|--|\\bof\\b)|\\bidentifier\\s*+(/\\*|--|\\()");

  private static final Pattern WILDCARD = Pattern.compile("[{}\\[\\]*?\\\\]");

  private final Instant began = Instant.now();
  private final Set<String> directories = new TreeSet<>();
  private final Set<String> catalogs = new TreeSet<>();
  private String refusal = "";

  /** Other programs add files to an external table, even where Libra is the declared writer. */
  private volatile boolean hasExternalTable;

  /**
   * Returns why a query with this text, or with a view of it, misses the coordinator cache; or "".
   */
  static String refusalFor(String text) {
    if (CLOCK.matcher(text).find()) {
      return "it may read a clock";
    }
    return COMPUTED_NAME.matcher(text).find() ? "it may use AS OF or IDENTIFIER" : "";
  }

  synchronized void refuse(String reason) {
    refusal = refusal.isEmpty() ? reason : refusal;
  }

  void addText(String text) {
    refuse(refusalFor(text));
  }

  void addView(View view) {
    addText(view.desc().viewText().getOrElse(() -> ""));
    if (!view.isTempView()) {
      addCatalog(view.desc().identifier().catalog().getOrElse(() -> Catalogs.SESSION_CATALOG));
    } else if (view.desc().identifier().database().isDefined()) {
      refuse("it reads a global temporary view");
    }
  }

  void addFunction(SQLFunction function) {
    addText(function.exprText().getOrElse(() -> function.queryText().get()));
    if (function.inputParam().isDefined()) {
      // The metadata has the default values.
      for (var parameter : function.inputParam().get().fields()) {
        addText(parameter.metadata().json());
      }
    }
    if (function.name().database().isDefined()) {
      addCatalog(Catalogs.SESSION_CATALOG);
    }
  }

  /** Adds a table of files. Without an entry in the catalog, the query names the files itself. */
  void addTable(Option<CatalogTable> table) {
    Option<String> path =
        table.flatMap(it -> it.storage().locationUri()).map(it -> String.valueOf(it.getPath()));
    if (path.forall(it -> WILDCARD.matcher(it).find())) {
      refuse("it reads files by their path, or with a wildcard");
    } else if (!TableEntries.ownsFiles(table.get())) {
      hasExternalTable = true;
    }
    addCatalog(Catalogs.SESSION_CATALOG);
  }

  synchronized void addCatalog(String name) {
    catalogs.add(name);
  }

  /** Returns whether the query reads a catalog that keeps its own permissions. */
  synchronized boolean hasUserCatalog() {
    return catalogs.stream().anyMatch(UserCatalogs::isUserCatalog);
  }

  /** Returns whether the result can change without a statement that Libra sees. */
  boolean needsStaleness() {
    return hasExternalTable || HadoopLogin.USER != null || hasUserCatalog();
  }

  synchronized void addDirectory(Path directory) {
    directories.add(nameOf(directory));
  }

  /** Call this after {@link #addDirectory} for all tables. */
  synchronized void addPartition(Path partition) {
    if (directories.stream().noneMatch(nameOf(partition)::startsWith)) {
      refuse("a partition lies outside of its table's directory");
    }
  }

  private static String nameOf(Path directory) {
    return Errors.orThrow(() -> WriteScope.nameOf(directory));
  }

  /** Returns the terms. Call this after the whole key was computed. */
  synchronized CacheEntryTerms terms(
      VolatileExpressions expressions, Map<String, String> settings, SparkSession session) {
    if (catalogs.stream()
        .anyMatch(it -> CatalogId.isEmbedded(it, settings, session.sparkContext()))) {
      refuse("its catalog ends with its server");
    }
    if (directories.stream().mapToInt(String::length).sum() > MAX_DIRECTORY_CHARS) {
      refuse("it reads too many tables");
    }
    long validForMs = Duration.between(began, expressions.nextVisibleTime(began)).toMillis();
    return refusal.isEmpty()
        ? new CacheEntryTerms(List.copyOf(directories), validForMs, "", needsStaleness())
        : new CacheEntryTerms(List.of(), 0, refusal, false);
  }
}
