package org.libra.spark.catalog.commands;

import java.util.Set;
import org.libra.spark.catalog.objects.Privilege;

/**
 * A row of the {@link CommandTable}.
 *
 * @param privilege what the command needs on its target, or null. For lineage, SELECT reads the
 *     target, and all others write it. Queries inside a command are always checked as reads
 */
public record CommandEffects(
    boolean isListed, Privilege privilege, Lock lock, Changes changes, Set<Trait> traits) {
  /** What a command locks, and gives a new version. */
  public enum Lock {
    NONE,
    /** The table or partition that Spark's writer replaces or appends to. */
    FILE_INSERT,
    /** The same for Hive's writer, which moves its files outside of the commit protocol. */
    HIVE_INSERT,
    /** The directory in its storage format. */
    DIRECTORY,
    /** No lock, but its path gets a new version. */
    REFRESH,
    /** The table that it defines, unless it appends to an existing one. */
    NEW_TABLE,
    NEW_TABLE_LIKE,
    /** The table that it creates through the API of a catalog, unless that table exists. */
    CREATED_TABLE,
    /** The same, and also an existing table, so that the owner cannot change meanwhile. */
    REPLACED_TABLE,
    /** The persistent view that it defines or redefines. */
    VIEW,
    /** All tables in its fields, exclusively: an INSERT relies on the partitions that it saw. */
    TABLES;

    /** Returns whether the command reads the owner of its target, and later stores it again. */
    public boolean keepsOwner() {
      return this == REPLACED_TABLE || this == VIEW;
    }
  }

  /** When a command's changes become visible. This decides its outcome after a failure. */
  public enum Changes {
    /** It only reads, or changes only the session or caches. */
    NONE,
    /** In the commit protocol. The write is guarded and cancellable. */
    FILE_COMMIT,
    /** In or after the commit of a staging directory or a nested write. The write is guarded. */
    INNER_COMMIT,
    /** Like INNER_COMMIT if the new table has a file format, and otherwise like ANY. */
    FILE_CTAS,
    /** In one commit if the target is a table of Delta or Iceberg, and otherwise like ANY. */
    BY_FORMAT,
    /** In one commit to Delta's log. */
    DELTA_COMMIT,
    /** In any number of commits to Delta's log, after it has checked its input. */
    DELTA,
    /** In a catalog, after it has checked its input. It writes no rows. */
    DDL,
    /** Like DDL, but files change first. */
    FILE_DDL,
    /** Like DDL, and the first change is always a call to Spark's own catalog. */
    CREATE,
    /** Like CREATE, but a nested write follows. */
    CREATE_AND_FILL,
    /** At any time, without a hook. */
    ANY;

    public boolean beginsInCatalog() {
      return this == CREATE || this == CREATE_AND_FILL;
    }
  }

  public enum Trait {
    /** It is allowed on a table with a policy, unless one of its fields asks for more. */
    UNDER_POLICIES,
    /** Spark analyzes its query only while it runs, so its inner plans need their own check. */
    QUERY_AS_TEXT,
    /** It makes a function from a class in a jar, and so also needs CODE. */
    LOADS_CLASS,
    /** It writes the output of a stream. Spark does not count it as a command. */
    STREAM,
    /** It sets the directory of a schema. Spark resolves that against the warehouse. */
    SCHEMA_LOCATION,
    RENAMES,
    /** It removes its table or view. */
    DROPS,
    /** It removes all rows of its table, unless it names a partition. */
    TRUNCATES,
    /** It changes only statistics. For lineage, it reads its target. */
    ANALYZES,
    /** It reads and changes the rows of the relation in its field {@code target}. */
    READS_TARGET,
    /** It is guarded, but asks for its grant at once unless it appends to an existing table. */
    GUARDABLE,
    /** The parser makes it for a write, which is cancellable during its analysis. */
    PARSED_WRITE,
    /** Its lock and changes also hold for an extension's subclass. */
    INHERITED
  }

  public boolean has(Trait trait) {
    return traits.contains(trait);
  }

  /** Returns whether the check of the command covers all plans that it analyzes and runs. */
  public boolean coversInnerPlans() {
    return privilege != null && !has(Trait.QUERY_AS_TEXT);
  }
}
