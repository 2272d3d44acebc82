package org.libra.spark.authorization.early;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.parser.ParseException;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.SqlSearchPath;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds out whether a name means a table, a directory or files, and what a user lacks for it. It
 * asks only catalogs. Any privilege on a table is enough here: the later check demands the exact
 * one.
 */
final class UnresolvedNames {
  /** The formats that Delta accepts before a directory, as in {@code delta.`/directory`}. */
  private static final Pattern BEFORE_DIRECTORY = Pattern.compile("(?iu)delta|iceberg|parquet");

  /** Finds what makes a part of a name more than the name of one file. */
  private static final Pattern PATH = Pattern.compile("[/:]|^\\.\\.$");

  private final Caller user;
  private final SparkSession session;
  private final Grants grants = Grants.current();
  private final RequiredPrivileges needs;
  private final Map<List<String>, List<RequiredPrivilege>> missingByTable = new LinkedHashMap<>();

  UnresolvedNames(Caller user, SparkSession session) {
    this.user = user;
    this.session = session;
    needs = new RequiredPrivileges(session, grants);
  }

  List<RequiredPrivilege> missing() {
    List<RequiredPrivilege> missing = new ArrayList<>(needs.missingPrivileges());
    missingByTable.values().forEach(missing::addAll);
    return missing;
  }

  /** Returns the parts of a name; empty if it is not valid, which Spark reports itself. */
  Optional<List<String>> parse(String name) {
    try {
      return Optional.of(
          CollectionConverters.asJava(
              session.sessionState().sqlParser().parseMultipartIdentifier(name)));
    } catch (ParseException invalid) {
      return Optional.empty();
    }
  }

  /** Adds a name whose rows a plan reads or writes. */
  void addTableOrFiles(List<String> name, Map<String, String> options, Privilege privilege) {
    String last = name.get(name.size() - 1);
    if (isFullName(last, session)) {
      // ViewScope would take a temporary view of this name for the persistent one.
      needs.refuse(
          "use the name `" + last + "`, which looks like a full name (quote each part by itself)",
          user);
    } else if (isQueryOnFiles(name)) {
      needs.paths().addRead(name.get(0), List.of(last), options, user);
    } else if (!isTemporaryView(name)) {
      options.forEach((key, value) -> needs.paths().addReferences(key, value, user));
      needs.paths().addBasePath(options, List.of(), user);
      needs.catalogRules().addOptions(fullName(name), options.keySet(), privilege, user);
      addTable(name, privilege);
    }
  }

  /** Iceberg's reader and writer take a path without a slash for the name of a table. */
  void addTableOfSource(
      String format, List<String> paths, Map<String, String> options, Privilege privilege) {
    if (Source.named(format, session).adapter() == SourceAdapter.ICEBERG) {
      Stream.concat(
              paths.stream(),
              options.keySet().stream().filter("path"::equalsIgnoreCase).map(options::get))
          .filter(path -> path != null && !path.contains("/"))
          .forEach(path -> parse(path).ifPresent(name -> addTable(name, privilege)));
    }
  }

  /** Adds a name that a command describes or alters. For Delta, that reads the table's log. */
  void addMetadata(List<String> name, Privilege privilege) {
    // With Ranger, leave this to the check after the analysis: only that can tell which access type
    // a command needs.
    if (!isTemporaryView(name) && !addIfDirectory(name) && grants.ranger == null) {
      addTable(name, privilege);
    }
  }

  /** Adds a name that cannot mean a temporary view. A table that does not exist needs nothing. */
  void addTable(List<String> name, Privilege privilege) {
    addTable(name, List.of(privilege, Privilege.SELECT, Privilege.MODIFY));
  }

  /** Adds a table that Spark writes to before any other check. */
  void addSink(List<String> name, Set<String> options) {
    List<String> ofSink =
        options.stream().filter(key -> !key.matches("(?i)checkpointLocation|queryName")).toList();
    needs.catalogRules().addOptions(fullName(name), ofSink, Privilege.MODIFY, user);
    addTable(name, List.of(Privilege.MODIFY));
  }

  private void addTable(List<String> name, List<Privilege> anyOf) {
    // With a search path, only the analysis knows the schema.
    boolean isCertain = name.size() > 2 || !SqlSearchPath.isInUse(session);
    if (!addIfDirectory(name)
        && isCertain
        && grants.isEnforcedFor(Caller.current())
        && (grants.mode == Grants.Mode.ON || !anyOf.contains(Privilege.SELECT))) {
      missingByTable.computeIfAbsent(fullName(name), it -> needs.missingToResolve(it, anyOf, user));
    }
  }

  /**
   * Adds a name that means a directory, such as {@code delta.`/directory`}. Returns false for
   * others.
   */
  boolean addIfDirectory(List<String> name) {
    if (name.stream().noneMatch(PATH.asPredicate())) {
      return false;
    }
    List<String> full = fullName(name);
    String last = name.get(name.size() - 1);
    // A branch of a table can have a slash.
    boolean isBranch =
        last.matches("(branch|tag)_[\\w/-]+")
            && full.stream().filter(PATH.asPredicate()).count() == 1;
    if (!isBranch && refuseInHadoopCatalog(full)) {
      return true;
    }
    boolean isDirectory =
        last.contains("/") && BEFORE_DIRECTORY.matcher(full.get(full.size() - 2)).matches();
    if (isDirectory) {
      needs.paths().addRead("delta", List.of(last), Map.of(), user);
    }
    return isDirectory;
  }

  /** Adds the name of a schema. Some commands do not read its first part as a catalog. */
  void addSchema(List<String> name) {
    if (name.stream().anyMatch(PATH.asPredicate())) {
      String current = session.sessionState().catalogManager().currentCatalog().name();
      refuseInHadoopCatalog(Stream.concat(Stream.of(current), name.stream()).toList());
      refuseInHadoopCatalog(fullName(name));
    }
  }

  /** Iceberg's Hadoop catalog resolves each part of a name as a path. */
  private boolean refuseInHadoopCatalog(List<String> fullName) {
    boolean isPath = CatalogAdapter.of(fullName.get(0), session) == CatalogAdapter.ICEBERG_HADOOP;
    if (isPath) {
      needs.refuse(
          "use the name " + String.join(".", fullName) + ", which its catalog would read as a path",
          user);
    }
    return isPath;
  }

  /** Returns whether a text has the form {@code catalog.schema.name}. */
  static boolean isFullName(String text, SparkSession session) {
    String[] parts = text.split("\\.");
    return parts.length > 2 && !text.contains("/") && isCatalog(parts[0], session);
  }

  private static boolean isCatalog(String name, SparkSession session) {
    return session.sessionState().catalogManager().isCatalogRegistered(name);
  }

  private boolean isQueryOnFiles(List<String> name) {
    if (name.size() != 2
        || name.get(0).equalsIgnoreCase("hive")
        || Source.named(name.get(0), session).adapter() != SourceAdapter.FILES) {
      return false;
    }
    if (name.get(1).contains("/")) {
      return true;
    }
    // A schema can have the name of a format. Spark then prefers its table to a relative path.
    List<String> full = fullName(name);
    CatalogPlugin catalog = Catalogs.get(full.get(0), session);
    Identifier table = Catalogs.identifier(full);
    return !(catalog instanceof TableCatalog tables && tables.tableExists(table))
        && !(catalog instanceof ViewCatalog views && views.viewExists(table));
  }

  private boolean isTemporaryView(List<String> name) {
    AnalysisContext context = AnalysisContext.get();
    String text = String.join(".", name);
    // Inside a view, only the temporary views that it referred to at its creation are visible.
    return session.sessionState().catalog().isTempView(Plans.seq(name))
        && (context.catalogAndNamespace().isEmpty()
            || context
                .referredTempViewNames()
                .exists(it -> it.mkString(".").equalsIgnoreCase(text)));
  }

  private List<String> fullName(List<String> name) {
    return new ObjectNames(session).fullNameInAnalysis(name);
  }
}
