package org.libra.spark.write.formats;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkEnv;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.protocol.CommitMessages.Lookup;
import org.libra.spark.protocol.Json;

/** Describes one try to commit, so that another server can establish its outcome. */
interface Receipt {
  /** The server setting for how long a request of a dead process can still take effect. */
  String LATE_REQUEST_KEY = "spark.libra.lateRequestSeconds";

  /**
   * Reads the table's log. A missing commit can still land, unless {@link #block} has succeeded.
   */
  Lookup find(SparkSession session) throws IOException;

  /**
   * Makes sure that the commit cannot land from now on. Returns false if that is not possible yet.
   *
   * @param deadForMs the minimum time since the writer terminated; null if that is unconfirmed
   */
  boolean block(SparkSession session, Long deadForMs) throws IOException;

  /** Returns the name of the class, followed by its fields as JSON. */
  default String encode() {
    return getClass().getSimpleName() + Json.write(this);
  }

  /** Returns whether the writer has been dead for longer than a request to this place can take. */
  static boolean haveRequestsEnded(Long deadForMs, Path place) {
    return deadForMs != null && deadForMs >= lateRequestMs(place);
  }

  /** Returns how long a request of a dead process to this place can still take effect. */
  static long lateRequestMs(Path place) {
    long byDefault = "file".equals(place.toUri().getScheme()) ? 5 : 60;
    return TimeUnit.SECONDS.toMillis(SparkEnv.get().conf().getLong(LATE_REQUEST_KEY, byDefault));
  }

  /** Loads a table without the catalog's cache. Returns null if there is no such table. */
  static Table load(List<String> fullName, Identifier identifier, SparkSession session) {
    TableCatalog catalog = (TableCatalog) Catalogs.get(fullName.get(0), session);
    try {
      return TableEntries.reload(catalog, identifier);
    } catch (NoSuchTableException missing) {
      return null;
    }
  }
}
