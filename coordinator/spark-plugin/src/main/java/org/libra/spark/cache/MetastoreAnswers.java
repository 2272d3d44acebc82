package org.libra.spark.cache;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Optional;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.catalog.CatalogDatabase;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.ForwardingProxy.OriginalCall;
import org.libra.spark.compat.HiveClients;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockWaits;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Asks a Hive metastore for each schema and table once in a statement (I42). Spark itself asks up
 * to thirty times.
 *
 * <p>The record of a table is asked for again after any of these events. So a record is as new as
 * each lock that the statement holds, and as each table version that this server knows.
 *
 * <ul>
 *   <li>Any thread of this server changes the table, a schema or an owner.
 *   <li>The statement gets a lock, a turn or a commit grant.
 *   <li>This server hears from the registry that a write has begun or ended.
 * </ul>
 *
 * <p>No lock protects a schema. So a lock makes the statement reload only a schema whose record is
 * more than five seconds old.
 */
final class MetastoreAnswers {
  private static final Logger LOG = LoggerFactory.getLogger(MetastoreAnswers.class);
  private static final int MAX_ANSWERS = 10_000;
  private static final long RECENT_NANOS = TimeUnit.SECONDS.toNanos(5);

  /** Hive's own default for the number of tables in one request. */
  private static final int BATCH_SIZE = 300;

  /** The name of a table, or of a schema if {@code table} is empty. */
  private record Name(String schema, String table) {
    static Name of(Object schema, Object table) {
      return new Name(
          schema.toString().toLowerCase(Locale.ROOT), table.toString().toLowerCase(Locale.ROOT));
    }
  }

  /** The counters and the {@link System#nanoTime} are from just before the question. */
  private record Answer(Optional<?> value, long changes, long lockWaits, long askedAt) {}

  /** The answers of one statement. Only its own thread uses them. */
  static final class Kept {
    private final Map<Name, Answer> answers = BoundedMaps.withMaxSize(MAX_ANSWERS);

    /** The listed tables that were not asked for yet, by schema. Null unless this is a listing. */
    private final Map<String, NavigableSet<String>> listed;

    /**
     * Creates an empty set of answers.
     *
     * @param isListing whether the statement only shows each table that it lists
     */
    Kept(boolean isListing) {
      listed = isListing ? new HashMap<>() : null;
    }

    boolean isListing() {
      return listed != null;
    }
  }

  private final HiveClients clients;
  private final MetastoreConnection connection;
  private final Supplier<Kept> keptOfThread;
  private final UnchangedColumns unchangedColumns = new UnchangedColumns();
  private final AtomicLong schemaChanges = new AtomicLong();
  private final AtomicLong changesOfAnyTable = new AtomicLong();

  /** Counts changes by the hash of the table's name. A collision only costs a call. */
  private final AtomicLongArray tableChanges = new AtomicLongArray(1024);

  private MetastoreAnswers(HiveClients clients, Supplier<Kept> keptOfThread) {
    this.clients = clients;
    connection = new MetastoreConnection(clients);
    this.keptOfThread = keptOfThread;
  }

  /**
   * Intercepts the calls of a catalog, unless that is done.
   *
   * @param keptOfThread returns null if the current thread may keep no answers
   */
  static void install(ExternalCatalog hiveCatalog, Supplier<Kept> keptOfThread) {
    try {
      HiveClients clients = new HiveClients(hiveCatalog);
      MetastoreAnswers answers = new MetastoreAnswers(clients, keptOfThread);
      clients.interceptCalls(
          (method, arguments, call) -> answers.onCall(method.getName(), arguments, call));
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("this version of Spark has another HiveClient", error);
    }
  }

  private Object onCall(String name, Object[] arguments, OriginalCall call) throws Throwable {
    Kept kept = keptOfThread.get();
    if (!HiveClients.onlyReads(name)) {
      return kept != null && changesNoColumn(kept, name, arguments)
          ? null
          : change(name, arguments, call);
    }
    if (kept == null) {
      return connection.send(call);
    }
    return switch (name) {
      case "databaseExists" -> schemaExists(kept, arguments[0], call);
      case "getDatabase" -> {
        Optional<CatalogDatabase> schema = schema(kept, arguments[0]);
        yield schema.isPresent() ? schema.get() : connection.send(call);
      }
      case "tableExists" -> table(kept, arguments[0], arguments[1]).isPresent();
      case "getTableOption" ->
          Option.apply(table(kept, arguments[0], arguments[1]).map(Supplier::get).orElse(null));
      case "listTables" -> remember(kept, arguments[0], connection.send(call));
      case "getTablesByName" ->
          Plans.seq(tables(kept, (String) arguments[0], namesIn(arguments[1])));
      default -> connection.send(call);
    };
  }

  @SuppressWarnings("unchecked")
  private boolean changesNoColumn(Kept kept, String call, Object[] arguments) throws Throwable {
    if (!call.equals("alterTableDataSchema")) {
      return false;
    }
    var properties = (scala.collection.immutable.Map<String, String>) arguments[3];
    return table(kept, arguments[0], arguments[1])
        .filter(it -> unchangedColumns.areIn(it.get(), (StructType) arguments[2], properties))
        .isPresent();
  }

  private Object change(String name, Object[] arguments, OriginalCall call) throws Throwable {
    try {
      return connection.send(call);
    } catch (Exception error) {
      unchangedColumns.recordFailure(error);
      throw error;
    } finally {
      countChange(name, arguments);
    }
  }

  private void countChange(String call, Object[] arguments) {
    switch (call) {
      case "createTable", "dropTable", "alterTable", "alterTableDataSchema" -> {
        if (arguments[0] instanceof String) {
          tableChanges.incrementAndGet(slotOf(Name.of(arguments[0], arguments[1])));
        }
        for (Object argument : arguments) {
          if (argument instanceof CatalogTable table) {
            Name name = Name.of(table.database(), table.identifier().table());
            tableChanges.incrementAndGet(slotOf(name));
          }
        }
      }
      default -> (call.contains("Partition") ? changesOfAnyTable : schemaChanges).incrementAndGet();
    }
  }

  private int slotOf(Name name) {
    return Math.floorMod(name.hashCode(), tableChanges.length());
  }

  /** Returns a number that grows with each change that may concern an object. */
  private long changesOf(Name name) {
    long ofTable = changesOfAnyTable.get() + tableChanges.get(slotOf(name));
    return schemaChanges.get()
        + StatementLookups.ownerChanges()
        + (name.table().isEmpty() ? 0 : ofTable);
  }

  /** Returns the answer if it still holds, and otherwise null. */
  private Answer known(Kept kept, Name name) {
    Answer answer = kept.answers.get(name);
    if (answer == null || answer.changes() != changesOf(name)) {
      return null;
    }
    boolean hasNewLock = answer.lockWaits() != LockWaits.countOfThread();
    if (name.table().isEmpty()) {
      return hasNewLock && System.nanoTime() - answer.askedAt() > RECENT_NANOS ? null : answer;
    }
    LockRegistryClient registry = kept.isListing() ? null : LockRegistries.OF_PROCESS.current();
    boolean hasNews = registry != null && registry.hasHeardOfWriteSince(answer.askedAt());
    return hasNewLock || hasNews ? null : answer;
  }

  @SuppressWarnings("unchecked")
  private <T> Optional<T> once(Kept kept, Name name, Supplier<Optional<T>> question)
      throws Throwable {
    Answer answer = known(kept, name);
    if (answer == null) {
      long changes = changesOf(name);
      long askedAt = System.nanoTime();
      Optional<?> value = (Optional<?>) connection.send(question::get);
      answer = new Answer(value, changes, LockWaits.countOfThread(), askedAt);
      kept.answers.put(name, answer);
    }
    return (Optional<T>) answer.value();
  }

  private Optional<CatalogDatabase> schema(Kept kept, Object name) throws Throwable {
    return once(kept, Name.of(name, ""), () -> clients.findSchema((String) name));
  }

  private Object schemaExists(Kept kept, Object name, OriginalCall call) throws Throwable {
    try {
      return schema(kept, name).isPresent();
    } catch (IllegalArgumentException invalidLocation) {
      return connection.send(call);
    }
  }

  private Optional<Supplier<CatalogTable>> table(Kept kept, Object schema, Object table)
      throws Throwable {
    Name name = Name.of(schema, table);
    if (name.table().isEmpty()) {
      return Optional.empty();
    }
    NavigableSet<String> listed = kept.isListing() ? kept.listed.get(name.schema()) : null;
    if (listed != null && listed.contains(name.table())) {
      List<String> batch = listed.tailSet(name.table(), true).stream().limit(BATCH_SIZE).toList();
      batch.forEach(listed::remove);
      try {
        tables(kept, name.schema(), batch);
      } catch (Exception error) {
        // One unreadable table fails the whole call. The question for that table reports it.
        LOG.debug("cannot load the tables of {} together", schema, error);
      }
    }
    return once(kept, name, () -> clients.findTable((String) schema, (String) table));
  }

  /** Returns the records of those tables that exist. One call loads all that are not known. */
  @SuppressWarnings("unchecked")
  private List<CatalogTable> tables(Kept kept, String schema, List<String> tables)
      throws Throwable {
    List<CatalogTable> records = new ArrayList<>();
    Map<String, Long> changes = new LinkedHashMap<>();
    for (Name name : tables.stream().map(it -> Name.of(schema, it)).distinct().toList()) {
      Answer answer = name.table().isEmpty() ? null : known(kept, name);
      if (answer == null) {
        changes.put(name.table(), changesOf(name));
      } else {
        answer.value().ifPresent(it -> records.add(((Supplier<CatalogTable>) it).get()));
      }
    }
    if (changes.isEmpty()) {
      return records;
    }
    long askedAt = System.nanoTime();
    OriginalCall load = () -> clients.findTables(schema, List.copyOf(changes.keySet()));
    for (CatalogTable record : (List<CatalogTable>) connection.send(load)) {
      Name name = Name.of(schema, record.identifier().table());
      Optional<Supplier<CatalogTable>> value = Optional.of(() -> record);
      long before = changes.getOrDefault(name.table(), -1L);
      kept.answers.put(name, new Answer(value, before, LockWaits.countOfThread(), askedAt));
      records.add(record);
    }
    return records;
  }

  private static Object remember(Kept kept, Object schema, Object names) {
    if (kept.isListing()) {
      kept.listed.put(Name.of(schema, "").schema(), new TreeSet<>(namesIn(names)));
    }
    return names;
  }

  @SuppressWarnings("unchecked")
  private static List<String> namesIn(Object sequence) {
    return CollectionConverters.asJava((Seq<String>) sequence);
  }
}
