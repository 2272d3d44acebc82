package org.libra.spark.session;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.spark.sql.catalyst.analysis.TempTableAlreadyExistsException;
import org.apache.spark.sql.catalyst.catalog.GlobalTempViewManager;
import org.apache.spark.sql.catalyst.catalog.TemporaryViewRelation;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.util.StringUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.errors.QueryCompilationErrors;
import org.apache.spark.sql.internal.SharedState;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.OptionConverters;

/**
 * Stores the global temporary views of a server. While authorization is on, a view exists only for
 * its creator and for administrators, so two users can have views with the same name.
 *
 * <p>The privileges on a view's tables cannot protect it, because its plan can hold rows itself: as
 * local data, a checkpoint or literals. Spark has no hook for these views, but each of its lookups,
 * lists and changes uses the one object that this class replaces.
 */
public final class GlobalTempViewsByUser extends GlobalTempViewManager {
  /** A view, with the user and the id of the Spark session that have created it. */
  private record Entry(TemporaryViewRelation view, String creator, String session) {}

  /** The views of each name, from the newest to the oldest. No list is empty. */
  private final Map<String, List<Entry>> entries = new HashMap<>();

  private GlobalTempViewsByUser(String schema) {
    super(schema);
  }

  /**
   * Replaces Spark's store, unless an earlier session has done so. This is a hook for parsers,
   * because Spark builds a session's parser before its catalog.
   */
  public static ParserInterface installBefore(ParserInterface parser, SparkSession session) {
    storeOf(session);
    return parser;
  }

  private static synchronized GlobalTempViewsByUser storeOf(SparkSession session) {
    SharedState server = session.sharedState();
    if (PrivateMembers.globalTempViews(server) instanceof GlobalTempViewsByUser installed) {
      return installed;
    }
    GlobalTempViewsByUser store = new GlobalTempViewsByUser(server.globalTempDB());
    PrivateMembers.setGlobalTempViews(server, store);
    return store;
  }

  /** Returns the names of the views that a session has created, whoever the caller is. */
  public static Set<String> namesCreatedIn(SparkSession session) {
    GlobalTempViewsByUser store = storeOf(session);
    String id = session.sessionUUID();
    synchronized (store) {
      return store.entries.keySet().stream()
          .filter(name -> store.named(name).stream().anyMatch(it -> it.session().equals(id)))
          .collect(Collectors.toSet());
    }
  }

  /** Returns the caller's visible views. Each key is a qualified name: {@code global_temp.v}. */
  static Map<String, TemporaryViewRelation> visibleIn(SparkSession session) {
    GlobalTempViewsByUser store = storeOf(session);
    String schema = session.sharedState().globalTempDB();
    Map<String, TemporaryViewRelation> views = new HashMap<>();
    synchronized (store) {
      for (String name : store.entries.keySet()) {
        store.visible(name).ifPresent(it -> views.put(schema + "." + name, it.view()));
      }
    }
    return views;
  }

  @Override
  public synchronized Option<TemporaryViewRelation> get(String name) {
    return OptionConverters.toScala(visible(name).map(Entry::view));
  }

  @Override
  public synchronized void create(String name, TemporaryViewRelation view, boolean mayReplace) {
    // Otherwise a user could take a name that an administrator's job needs.
    Optional<Entry> present =
        areSeparated() ? createdBy(Caller.current().name(), name) : visible(name);
    if (present.isPresent() && !mayReplace) {
      throw Errors.throwUnchecked(new TempTableAlreadyExistsException(name));
    }
    present.ifPresent(it -> remove(name, it));
    add(name, ofCaller(view));
  }

  @Override
  public synchronized boolean update(String name, TemporaryViewRelation view) {
    boolean exists = remove(name);
    if (exists) {
      add(name, ofCaller(view));
    }
    return exists;
  }

  @Override
  public synchronized boolean remove(String name) {
    Optional<Entry> present = visible(name);
    present.ifPresent(it -> remove(name, it));
    return present.isPresent();
  }

  @Override
  public synchronized boolean rename(String oldName, String newName) {
    Entry entry = visible(oldName).orElse(null);
    if (entry == null) {
      return false;
    }
    if ((areSeparated() ? createdBy(entry.creator(), newName) : visible(newName)).isPresent()) {
      throw Errors.throwUnchecked(
          QueryCompilationErrors.renameTempViewToExistingViewError(newName));
    }
    remove(oldName, entry);
    add(newName, entry);
    return true;
  }

  @Override
  public synchronized Seq<String> listViewNames(String pattern) {
    List<String> names = entries.keySet().stream().filter(it -> visible(it).isPresent()).toList();
    return StringUtils.filterPattern(Plans.seq(names), pattern);
  }

  @Override
  public synchronized void clear() {
    entries.clear();
  }

  private static boolean areSeparated() {
    return Grants.current().mode == Grants.Mode.ON;
  }

  /** Returns the caller's own view; otherwise the newest one, if the caller may see all views. */
  private Optional<Entry> visible(String name) {
    Caller caller = Caller.current();
    // The nameless administrator must not see all views: it restores a user's session, or resolves
    // a policy.
    boolean seesAll = !areSeparated() || (caller.isAdmin() && !caller.name().isEmpty());
    return createdBy(caller.name(), name)
        .or(() -> seesAll ? named(name).stream().findFirst() : Optional.empty());
  }

  private Optional<Entry> createdBy(String user, String name) {
    return named(name).stream().filter(it -> it.creator().equals(user)).findFirst();
  }

  private List<Entry> named(String name) {
    return entries.getOrDefault(name, List.of());
  }

  private static Entry ofCaller(TemporaryViewRelation view) {
    return new Entry(view, Caller.current().name(), SparkSession.active().sessionUUID());
  }

  private void add(String name, Entry entry) {
    entries.computeIfAbsent(name, it -> new ArrayList<>()).add(0, entry);
  }

  private void remove(String name, Entry entry) {
    entries.get(name).removeIf(it -> it == entry);
    entries.remove(name, List.of());
  }
}
