package io.unitycatalog.spark;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.connector.catalog.Column;
import org.apache.spark.sql.connector.catalog.DelegatingCatalogExtension;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.expressions.Transform;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.Errors;

/**
 * A stand-in for the Spark connector of Unity Catalog. It has the connector's name, because Libra
 * and Delta Lake look at that. Like the connector, it describes a table without an owner, cannot
 * alter anything, and lets Delta Lake's catalog do the rest.
 */
@SuppressWarnings("deprecation")
public class UCSingleCatalog extends OwnerlessCatalog {
  private Path directory;
  private TableCatalog tables = new OwnerlessCatalog();

  @Override
  public Table createTable(
      Identifier name, Column[] columns, Transform[] partitions, Map<String, String> properties) {
    Map<String, String> located = new HashMap<>(properties);
    Path location = directory.resolve(UUID.randomUUID().toString());
    location.toFile().mkdirs();
    located.put(TableCatalog.PROP_LOCATION, location.toUri().toString());
    located.put(PROP_IS_MANAGED_LOCATION, "true");
    return Errors.orThrow(() -> tables.createTable(name, columns, partitions, located));
  }

  @Override
  public void initialize(String name, CaseInsensitiveStringMap options) {
    directory = Path.of(options.get("directory"));
    super.initialize(name, options);
    tables.initialize(name, options);
    try {
      Class<?> type = Class.forName("org.apache.spark.sql.delta.catalog.DeltaCatalog");
      var delta =
          (DelegatingCatalogExtension) Errors.orThrow(() -> type.getConstructor().newInstance());
      delta.setDelegateCatalog(tables);
      delta.initialize(name, new CaseInsensitiveStringMap(Map.of("deltaRestApi.enabled", "false")));
      tables = delta;
    } catch (ClassNotFoundException withoutDelta) {
      // Plain files still work.
    }
  }

  @Override
  public Table loadTable(Identifier name) throws NoSuchTableException {
    return tables.loadTable(name);
  }
}
