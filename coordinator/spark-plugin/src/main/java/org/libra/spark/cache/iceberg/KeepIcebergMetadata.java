package org.libra.spark.cache.iceberg;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.iceberg.TableLoads;
import org.libra.spark.compat.iceberg.TableMetadata;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Makes the loads of Iceberg's tables cheap, while each statement still asks the catalog.
 *
 * <p>The plug-in turns Iceberg's cache off, because it misses writes. Without it, the analysis, the
 * check of the owner and Spark's refresh would each read the table's metadata file. Here a query
 * loads each table once. And a session keeps the parsed file, for as long as it is the present one.
 *
 * <p>Each object belongs to one catalog of one session. A REST catalog answers with the metadata
 * and with the user's storage keys, so nothing of its answer outlasts the statement.
 */
public final class KeepIcebergMetadata implements TableLoads.Interceptor {
  private static final Logger LOG = LoggerFactory.getLogger(KeepIcebergMetadata.class);
  private static final int MAX_TABLES = 100;

  /** By the table's name. As in Iceberg's own cache, the garbage collector may take the values. */
  private final Cache<Object, TableMetadata> lastLoaded =
      CacheBuilder.newBuilder()
          .maximumSize(MAX_TABLES)
          .expireAfterAccess(Duration.ofMinutes(10))
          .softValues()
          .build();

  private KeepIcebergMetadata() {}

  /** Returns the rule that installs this class in the catalogs that a session has loaded. */
  public static PlanRule installer(SparkSession session) {
    return PlanRule.observer(plan -> TableLoads.intercept(session, KeepIcebergMetadata::new));
  }

  @Override
  public Object loadTable(Object catalog, Object name, Supplier<Object> load) {
    return StatementLookups.onceInQuery(List.of(this, name), () -> present(catalog, name, load));
  }

  @Override
  public void beforeChange() {
    StatementLookups.expectChange();
  }

  private Object present(Object catalog, Object name, Supplier<Object> load) {
    Object table = fromLastLoaded(catalog, name).orElseGet(load);
    try {
      TableMetadata.of(catalog, table).ifPresent(it -> lastLoaded.put(name, it));
    } catch (IllegalStateException otherVersion) {
      LOG.debug("cannot keep the metadata of {}", name, otherVersion);
    }
    return table;
  }

  private Optional<Object> fromLastLoaded(Object catalog, Object name) {
    TableMetadata known = lastLoaded.getIfPresent(name);
    if (known == null) {
      return Optional.empty();
    }
    try {
      if (known.hadoopConfiguration().isEmpty() || HadoopTableVersion.isPresentOne(known)) {
        return Optional.of(known.newTable(catalog, name));
      }
    } catch (Exception error) {
      // Fall back to the ordinary load, which finds a replaced table or throws Iceberg's own error.
      LOG.debug("cannot use the known metadata of {}", name, error);
    }
    lastLoaded.invalidate(name);
    return Optional.empty();
  }
}
