package org.libra.spark.catalog.commands;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.RowLevelWrite;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.catalog.commands.CommandEffects.Lock;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;

/**
 * Reads {@code commands.txt}, which says what each command of Spark, Delta and Iceberg reads and
 * writes. Privileges, lineage, locks and outcomes all follow it.
 */
public final class CommandTable {
  public static final Map<String, CommandEffects> ROWS = Errors.orThrow(CommandTable::read);

  private static final CommandEffects UNLISTED =
      new CommandEffects(false, null, Lock.NONE, Changes.ANY, Set.of());

  // For the commands of extensions, which have no row.
  private static final Pattern WITHOUT_CHANGES =
      Pattern.compile(
          "(Show|Desc|Explain|List|Cache|Uncache|ClearCache|Refresh|Noop|Reset|Add(Jars|Files|Archives)"
              + "|Set(Command|Variable|Catalog|Namespace(Command)?$|Path)|(Create|Drop)(Variable|TempView)"
              + "|(Declare|Open|Fetch|Close)Cursor).*");
  private static final Pattern DDL =
      Pattern.compile(
          "(?!.*AsSelect)(Create|Drop|Alter|Add|Rename|Set|Unset|Comment|Truncate|Analyze|Repair"
              + "|Recover|LoadData|ReplaceColumns).*");

  private CommandTable() {}

  /** Returns the row of a simple class name. For locks and changes, use {@link #of}. */
  public static CommandEffects named(String name) {
    return ROWS.getOrDefault(name, UNLISTED);
  }

  /** Returns the effects of a command, also if it is an extension's and has no row. */
  public static CommandEffects of(LogicalPlan command) {
    String name = command.getClass().getSimpleName().replace("$", "");
    CommandEffects own = named(name);
    CommandEffects row = own;
    for (Class<?> type = command.getClass(); type != null; type = type.getSuperclass()) {
      if (named(type.getSimpleName()).has(Trait.INHERITED)) {
        row = named(type.getSimpleName());
      }
    }
    return new CommandEffects(
        own.isListed(), own.privilege(), row.lock(), changes(command, name, row), own.traits());
  }

  private static Changes changes(LogicalPlan command, String name, CommandEffects row) {
    boolean isBuiltIn = SparkClasses.isBuiltIn(command.getClass());
    boolean isDelta = TableFormats.isDeltaObject(command);
    // Another extension may use the same class name.
    boolean fits =
        switch (row.changes()) {
          case NONE -> isBuiltIn;
          case DELTA, DELTA_COMMIT -> isDelta;
          case FILE_COMMIT -> FileInsert.of(command) != null;
          default -> row.isListed() && !isDelta;
        };
    if (fits) {
      return row.changes();
    } else if (command instanceof V2WriteCommand) {
      return Changes.BY_FORMAT;
    } else if (isDelta) {
      return Changes.DELTA;
    } else if (isBuiltIn && WITHOUT_CHANGES.matcher(name).matches()) {
      return Changes.NONE;
    }
    return DDL.matcher(name).matches() ? Changes.DDL : Changes.ANY;
  }

  /** Returns the relation whose rows a command changes; null if it has none as a plan. */
  public static LogicalPlan writtenRelation(LogicalPlan command) {
    if (command instanceof RowLevelWrite write) {
      return (LogicalPlan) write.originalTable();
    } else if (command instanceof V2WriteCommand write) {
      return (LogicalPlan) write.table();
    }
    return TableFormats.isDeltaObject(command) && of(command).has(Trait.READS_TARGET)
        ? Reflection.callGetterChain(command, "target")
        : null;
  }

  private static Map<String, CommandEffects> read() throws IOException {
    try (InputStream file = CommandTable.class.getResourceAsStream("commands.txt")) {
      return new String(file.readAllBytes(), StandardCharsets.UTF_8)
          .lines()
          .filter(line -> !line.isBlank() && !line.startsWith("#"))
          .map(line -> line.replace("-", "NONE").split(" +"))
          .collect(Collectors.toUnmodifiableMap(cells -> cells[0], CommandTable::parse));
    }
  }

  private static CommandEffects parse(String[] cells) {
    return new CommandEffects(
        true,
        cells[1].equals("NONE") ? null : Privilege.valueOf(cells[1]),
        Lock.valueOf(cells[2]),
        Changes.valueOf(cells[3]),
        Set.copyOf(Arrays.stream(cells).skip(4).map(Trait::valueOf).toList()));
  }
}
