package org.libra.spark.catalog;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.regex.Pattern;

/**
 * How a kind of catalog reads names. Privileges are attached to names, so each object must have one
 * name, and each name one object.
 */
public enum NameRules {
  /**
   * Case is ignored. Hive strips white space, and reads {@code @a#b} as schema b of its catalog a.
   */
  METASTORE(true, "[./\\\\@#]", "[./\\\\@#]"),
  /**
   * Catalogs join the parts with dots, slashes or control characters, and put them into URLs.
   * Nessie reads a reference, such as {@code pay@feature/a}, at the end of a table's name. A Hadoop
   * catalog takes a schema for a table if a name below it looks like a metadata file.
   */
  NESTED(false, "[./\\\\`%;:@#]", "^[^@#]*?[./;:]|[\\\\`%]|\\.\\.|^[@#]|\\.metadata\\.json"),
  /** The parts are joined with dots. */
  FLAT(false, "[./\\\\`%;]", "[./\\\\`%;]"),
  /** The parts go into the SQL of a database. */
  DATABASE(false, "[\"'`\\]\\\\]", "[\"'`\\]\\\\]"),
  UNKNOWN(false, "(?!)", "(?!)");

  /** PostgreSQL cuts longer names off. */
  private static final int MAX_DATABASE_BYTES = 63;

  private static final String NEVER = "|\\p{Cntrl}|^\\s|\\s$|^$";

  /**
   * Whether names are case-insensitive. False also if that depends on the catalog's server; a grant
   * then covers only its exact spelling.
   */
  public final boolean ignoresCase;

  private final Pattern ambiguousInSchema;
  private final Pattern ambiguousInTable;

  NameRules(boolean ignoresCase, String inSchema, String inTable) {
    this.ignoresCase = ignoresCase;
    ambiguousInSchema = Pattern.compile(inSchema + NEVER);
    ambiguousInTable = Pattern.compile(inTable + NEVER);
  }

  /** Returns the canonical form of a full name. The name of the catalog always keeps its case. */
  public List<String> canonical(List<String> name) {
    // This runs for every statement, so use a loop: a Java stream is several times slower.
    String[] parts = name.toArray(String[]::new);
    for (int i = 1; ignoresCase && i < parts.length; i++) {
      parts[i] = parts[i].toLowerCase(Locale.ROOT);
    }
    return List.of(parts);
  }

  /** Says why the catalog may read a full name as that of another object; empty if it cannot. */
  public Optional<String> ambiguity(List<String> name, boolean isTable) {
    if (this == UNKNOWN) {
      return Optional.empty();
    }
    // A database completes a shorter name by its search path, and accepts its own name in front.
    if (this == DATABASE && name.size() != (isTable ? 3 : 2)) {
      return Optional.of("A name in a JDBC catalog must have exactly one schema.");
    }
    for (int i = 1; i < name.size(); i++) {
      String part = name.get(i);
      if ((isTable && i == name.size() - 1 ? ambiguousInTable : ambiguousInSchema)
          .matcher(part)
          .find()) {
        return Optional.of(
            "The catalog may read '%s' as another name. Letters, digits, '_' and '-' are always allowed."
                .formatted(part));
      }
      if (this == DATABASE && part.getBytes(StandardCharsets.UTF_8).length > MAX_DATABASE_BYTES) {
        return Optional.of(
            "The database may shorten '%s'. At most %d bytes are allowed."
                .formatted(part, MAX_DATABASE_BYTES));
      }
    }
    return Optional.empty();
  }
}
