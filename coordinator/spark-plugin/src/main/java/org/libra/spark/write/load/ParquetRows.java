package org.libra.spark.write.load;

import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.parquet.hadoop.ParquetFileReader;
import org.apache.parquet.io.LocalInputFile;
import org.apache.spark.paths.SparkPath;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileFormat;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.apache.spark.sql.execution.datasources.parquet.ParquetFileFormat;
import org.apache.spark.sql.execution.datasources.parquet.ParquetToSparkSchemaConverter;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import scala.collection.immutable.Map$;

/** Reads a Parquet file with Spark's reader. */
final class ParquetRows implements FileRows {
  private final String name;
  private final StructType schema;
  private final scala.collection.Iterator<InternalRow> rows;
  private long rowNumber;

  ParquetRows(Path file, String name, SparkSession session) {
    this.name = name;
    try (var footer = ParquetFileReader.open(new LocalInputFile(file))) {
      // Not the schema that Spark stores in a footer: that can name classes, and hold expressions.
      schema =
          new ParquetToSparkSchemaConverter(SQLConf.get())
              .convert(footer.getFileMetaData().getSchema())
              .asNullable();
      // The reader passes the schema through Hadoop's configuration, before any check of a plan.
      if (schema.json().contains("${")) {
        throw new IOException("the name of a column must not contain ${");
      }
      var reader =
          new ParquetFileFormat()
              .buildReaderWithPartitionValues(
                  session,
                  schema,
                  new StructType(),
                  schema,
                  Plans.seq(List.of()),
                  Plans.map(Map.of(FileFormat.OPTION_RETURNING_BATCH(), "false")),
                  // Nothing has checked the session's settings yet.
                  new Configuration(session.sparkContext().hadoopConfiguration()));
      long length = Files.size(file);
      rows =
          reader.apply(
              new PartitionedFile(
                  InternalRow.empty(),
                  SparkPath.fromUri(file.toUri()),
                  0,
                  length,
                  new String[0],
                  0,
                  length,
                  Map$.MODULE$.empty()));
    } catch (Exception error) {
      throw unreadable(error);
    }
  }

  private RuntimeException unreadable(Exception error) {
    FileRows.stopIfCancelled();
    return FileRows.invalid(
        "Spark cannot read "
            + name
            + ": "
            + Errors.firstLine(error)
                .replaceAll("\\S*(LocalInputFile@|temp_local_)\\S+", "the file"));
  }

  @Override
  public StructType schema() {
    return schema;
  }

  @Override
  public InternalRow next() {
    rowNumber++;
    try {
      return rows.hasNext() ? rows.next() : null;
    } catch (Exception error) {
      throw unreadable(error);
    }
  }

  @Override
  public RuntimeException invalidRow(String problem) {
    return FileRows.invalid("row " + rowNumber + " of " + name + ": " + problem);
  }

  @Override
  public void close() throws IOException {
    if (rows instanceof Closeable open) {
      open.close();
    }
  }
}
