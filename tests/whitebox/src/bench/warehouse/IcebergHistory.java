import example.remote.RemoteFileSystem;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.DataFiles;
import org.apache.iceberg.PartitionSpec;
import org.apache.iceberg.Schema;
import org.apache.iceberg.Transaction;
import org.apache.iceberg.hadoop.HadoopTables;
import org.apache.iceberg.types.Types;

/**
 * Creates an Iceberg table with one snapshot for each existing file {@code day=N/0.parquet}: {@code
 * IcebergHistory URL SNAPSHOTS ROWS_PER_FILE}.
 */
final class IcebergHistory {
  public static void main(String[] arguments) {
    Configuration conf = new Configuration();
    conf.set("fs.webhdfs.impl", RemoteFileSystem.class.getName());
    Schema schema =
        new Schema(
            Types.NestedField.optional(1, "id", Types.IntegerType.get()),
            Types.NestedField.optional(2, "day", Types.IntegerType.get()));
    PartitionSpec spec = PartitionSpec.builderFor(schema).identity("day").build();
    // A transaction writes the growing list of snapshots only once.
    Transaction all =
        new HadoopTables(conf).newCreateTableTransaction(arguments[0], schema, spec, Map.of());
    for (int day = 0; day < Integer.parseInt(arguments[1]); day++) {
      String path = "%s/day=%d/0.parquet".formatted(arguments[0], day);
      DataFiles.Builder file =
          DataFiles.builder(spec)
              .withInputFile(all.table().io().newInputFile(path))
              .withPartitionPath("day=" + day)
              .withRecordCount(Long.parseLong(arguments[2]));
      all.newAppend().appendFile(file.build()).commit();
    }
    all.commitTransaction();
  }
}
