package org.libra.spark.catalog.system;

import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;

/**
 * A system table as {@code columns.txt} defines it.
 *
 * @param schema {@link #SYSTEM} or {@link #INFORMATION_SCHEMA}
 */
public record Definition(String schema, String name, String comment, StructType columns) {
  /** The schema with the coordinators' tables, in the catalog {@link SystemCatalog#NAME}. */
  public static final String SYSTEM = "system";

  public static final String INFORMATION_SCHEMA = "information_schema";

  private static final List<Definition> ALL = Errors.orThrow(Definition::readAll);

  /** Returns the tables of a schema, whose name may have any case. */
  public static List<Definition> in(String schema) {
    return ALL.stream().filter(table -> table.schema.equalsIgnoreCase(schema)).toList();
  }

  /** Finds a table by its names, which may have any case. */
  public static Optional<Definition> named(String schema, String name) {
    return in(schema).stream().filter(table -> table.name.equalsIgnoreCase(name)).findAny();
  }

  private static List<Definition> readAll() throws Exception {
    String text;
    try (InputStream file = Definition.class.getResourceAsStream("columns.txt")) {
      text = new String(file.readAllBytes(), StandardCharsets.UTF_8);
    }
    List<Definition> tables = new ArrayList<>();
    String[] sections = text.split("(?m)^\\[");
    for (String section : List.of(sections).subList(1, sections.length)) {
      List<String> lines = section.strip().lines().toList();
      String[] heading = lines.get(0).split("[.]|\\] ", 3);
      StructType columns = new StructType();
      for (String line : lines.subList(1, lines.size())) {
        columns = withColumnsOf(line, columns);
      }
      tables.add(new Definition(heading[0], heading[1], heading[2], columns));
    }
    return List.copyOf(tables);
  }

  private static StructType withColumnsOf(String line, StructType before) {
    if (!line.startsWith("+ ")) {
      String[] parts = line.split(" +", 3);
      // Spark would read `timestamp` as the first session's spark.sql.timestampType says.
      String type = parts[1].equals("timestamp") ? "timestamp_ltz" : parts[1];
      return before.add(parts[0], type, true, parts[2]);
    }
    StructType columns = before;
    for (String column : line.substring(2).split(" ")) {
      String[] parts = (column + ":string").split(":");
      columns = columns.add(parts[0], parts[1], true, "Always NULL.");
    }
    return columns;
  }
}
