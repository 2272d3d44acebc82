package org.libra.spark.compat.delta;

import static org.libra.spark.compat.Reflection.callGetterChain;

import java.util.List;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.util.Utils;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;
import scala.Option;
import scala.collection.immutable.Map;

/** The newest snapshot of a Delta table that this server knew at one moment, read by reflection. */
public final class DeltaSnapshot {
  private final Object log;
  private final Object snapshot;

  private DeltaSnapshot(Object log) {
    this.log = log;
    snapshot = callGetterChain(log, "unsafeVolatileSnapshot");
  }

  /** Returns null unless the object is a table or a file index of Delta. Lists no files. */
  public static DeltaSnapshot knownTo(Object source) {
    boolean hasLog =
        source instanceof FileIndex || source.getClass().getSimpleName().equals("DeltaTableV2");
    return hasLog && TableFormats.isDeltaObject(source)
        ? new DeltaSnapshot(callGetterChain(source, "deltaLog"))
        : null;
  }

  /** The options of a write can have credentials for the directory. */
  public static DeltaSnapshot ofPath(String path, Map<String, String> options, SparkSession session)
      throws ReflectiveOperationException {
    String name = DeltaLogStore.DELTA_PACKAGE + "DeltaLog$";
    Object logs =
        Class.forName(name, true, Utils.getContextOrSparkClassLoader())
            .getField("MODULE$")
            .get(null);
    return new DeltaSnapshot(Reflection.call(logs, "forTable", session, new Path(path), options));
  }

  public Path directory() {
    return callGetterChain(log, "dataPath");
  }

  /** Returns the identity, the columns and the partitioning. REPLACE TABLE changes the identity. */
  public List<Object> definition() {
    Object metadata = callGetterChain(snapshot, "metadata");
    return List.of(
        callGetterChain(metadata, "id"),
        callGetterChain(metadata, "createdTime"),
        // Omit the fields' metadata, because an identity column keeps its counter there.
        Reflection.<StructType>callGetterChain(metadata, "schema").catalogString(),
        callGetterChain(metadata, "partitionColumns"));
  }

  /** Makes the table's DeltaLog load newer commits. This snapshot does not change. */
  public void updateLog() {
    Reflection.call(log, "update", false, Option.empty(), Option.empty());
  }
}
