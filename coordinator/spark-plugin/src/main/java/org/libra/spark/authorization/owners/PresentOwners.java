package org.libra.spark.authorization.owners;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.Securable;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Asks the catalog who owns the tables and views of a plan now.
 *
 * <p>A plan has the owners from the time of its analysis, and Spark keeps plans: in temporary
 * views, in its relation cache, and for DataFrames. An earlier owner must not read on through them.
 */
public final class PresentOwners {
  /** The last answers for the streaming query that this thread checks; else null. */
  private static final ThreadLocal<Map<Object, String>> LAST_ANSWERS = new ThreadLocal<>();

  private PresentOwners() {}

  /**
   * Runs a check. While the catalog is unavailable, the check uses the owners that it last
   * returned.
   *
   * @param lastAnswers the answers of earlier checks. The check adds its own
   */
  public static <T> T remembering(Map<Object, String> lastAnswers, Supplier<T> check) {
    LAST_ANSWERS.set(lastAnswers);
    try {
      return check.get();
    } finally {
      LAST_ANSWERS.remove();
    }
  }

  /** Asks the catalog for an owner. Throws its error, unless {@link #remembering} helps. */
  static String ask(Object object, Callable<String> catalog) throws Exception {
    Map<Object, String> last = Objects.requireNonNullElseGet(LAST_ANSWERS.get(), HashMap::new);
    try {
      last.put(object, catalog.call());
    } catch (Exception error) {
      if (!Catalogs.mayExist(error) || !last.containsKey(object)) {
        throw error;
      }
    }
    return last.get(object);
  }

  /** Returns the owner of a table or view; empty if that is not known. */
  public static String of(Securable planned, SparkSession session) {
    if (planned.kind() != Securable.Kind.TABLE || planned.owner().isEmpty()) {
      return planned.owner();
    }
    Identifier name = Catalogs.identifier(planned.name());
    return askOr(
        planned,
        planned.owner(),
        () ->
            load(Catalogs.get(planned.name().get(0), session), name, session)
                    .owner()
                    .equals(planned.owner())
                ? planned.owner()
                // The owners differ, and either may be outdated. So ask the catalog again.
                : StatementLookups.once(
                    List.of("owner", planned),
                    session,
                    () -> CatalogEntry.load(planned, session).owner()));
  }

  /**
   * Returns a table or view with its owner, as the statement sees it. Throws Spark's own error if
   * there is none.
   */
  public static Securable load(CatalogPlugin catalog, Identifier name, SparkSession session) {
    if (isInMetastore(catalog, name, session)) {
      return TableObjects.of(StatementLookups.record(Catalogs.inMetastore(name), session), session);
    }
    return StatementLookups.once(
        List.of("table", Catalogs.fullName(catalog, name)),
        session,
        () -> {
          CatalogEntry entry = CatalogEntry.load(catalog, name, session);
          return entry.object().withOwner(entry.owner());
        });
  }

  /** Like {@link TableObjects#isInMetastore}, but asks once in a statement. */
  public static boolean isInMetastore(
      CatalogPlugin catalog, Identifier name, SparkSession session) {
    return StatementLookups.once(
        List.of("place", Catalogs.fullName(catalog, name)),
        session,
        () -> TableObjects.isInMetastore(catalog, name, session.sessionState().catalog()));
  }

  /** Returns the user whose privileges apply to a view's query; null or empty for the reader. */
  public static String userOfView(CatalogTable planned, SparkSession session) {
    if (IcebergViews.isDescription(planned)) {
      return IcebergViews.userOf(planned);
    }
    Securable view = TableObjects.of(planned, session);
    String user = TableObjects.userOfView(planned);
    // Only the metastore is known to store who has written the query.
    if (user == null
        || view.owner().isEmpty()
        || !CatalogAdapter.extendsMetastore(Catalogs.get(view.name().get(0), session))) {
      return null;
    }
    List<Object> query = query(planned);
    return askOr(
        query,
        user,
        () -> {
          CatalogTable present = StatementLookups.record(planned.identifier(), session);
          // Use the present owner only if the view still has the planned query. That owner has not
          // agreed to an older one.
          return query(present).equals(query) ? TableObjects.userOfView(present) : user;
        });
  }

  /** Returns all that decides what a view reads. */
  public static List<Object> query(CatalogTable view) {
    Map<String, String> settings = new HashMap<>(CollectionConverters.asJava(view.properties()));
    settings.keySet().removeIf(key -> !key.startsWith(CatalogTable.VIEW_PREFIX()));
    return List.of(view.identifier(), view.viewText(), settings);
  }

  private static String askOr(Object object, String plannedOwner, Callable<String> catalog) {
    try {
      return ask(object, catalog);
    } catch (Exception error) {
      // A table that is gone gets Spark's own error. If the catalog fails, nobody is the owner.
      return Catalogs.mayExist(error) ? "" : plannedOwner;
    }
  }
}
