package org.libra.spark.write.load.formats;

import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.parquet.hadoop.ParquetFileReader;
import org.apache.parquet.io.LocalInputFile;
import org.apache.parquet.schema.MessageType;
import org.apache.spark.SparkThrowable;
import org.apache.spark.paths.SparkPath;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileFormat;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.apache.spark.sql.execution.datasources.parquet.ParquetFileFormat;
import org.apache.spark.sql.execution.datasources.parquet.ParquetToSparkSchemaConverter;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.NullType;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.types.TimeType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import scala.collection.immutable.Map$;
import scala.runtime.AbstractPartialFunction;

/** Reads a Parquet file with Spark's reader. */
public final class ParquetRows implements FileRows {
  private final String name;

  /** The types with which Spark reads. They have BIGINT for a timestamp with nanoseconds. */
  private final StructType read;

  private final StructType meant;
  private final scala.collection.Iterator<InternalRow> rows;
  private long rowNumber;

  public ParquetRows(Path file, String name, SparkSession session) {
    this.name = name;
    try (var footer = ParquetFileReader.open(new LocalInputFile(file))) {
      SparkSession reading = session.newSession();
      SQLConf settings = reading.sessionState().conf();
      settings.setConfString(SQLConf.LEGACY_PARQUET_NANOS_AS_LONG().key(), "true");
      settings.setConfString("spark.sql.timeType.enabled", "true");
      // Not the schema that Spark stores in a footer: that can name classes, and hold expressions.
      MessageType stored = footer.getFileMetaData().getSchema();
      var converter = new ParquetToSparkSchemaConverter(settings);
      read = converter.convert(stored).asNullable();
      meant = converter.convert(ParquetTimestamps.withMicroseconds(stored)).asNullable();
      ParquetTimestamps.requireWholeMicroseconds(footer, name);
      // The reader passes the schema through Hadoop's configuration, before any check of a plan.
      if (read.json().contains("${")) {
        throw new IOException("the name of a column must not contain ${");
      }
      var reader =
          new ParquetFileFormat()
              .buildReaderWithPartitionValues(
                  reading,
                  read,
                  new StructType(),
                  read,
                  Plans.seq(List.of()),
                  Plans.map(Map.of(FileFormat.OPTION_RETURNING_BATCH(), "false")),
                  // Use the server's configuration, because the session's settings are not checked
                  // yet.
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
    if (error instanceof SparkThrowable known && INVALID_FILE.equals(known.getCondition())) {
      return Errors.throwUnchecked(error);
    }
    return FileRows.invalid(
        "Spark cannot read "
            + name
            + ": "
            + Errors.firstLine(error)
                .replaceAll("\\S*(LocalInputFile@|temp_local_)\\S+", "the file"));
  }

  @Override
  public StructType schema() {
    return (StructType) meant.transformRecursively(new UnstorableAsString());
  }

  /**
   * pandas gives a column without values no type, and no table format stores such a column. Spark's
   * type TIME is off by default.
   */
  private static final class UnstorableAsString
      extends AbstractPartialFunction<DataType, DataType> {
    @Override
    public boolean isDefinedAt(DataType type) {
      return type instanceof NullType || type instanceof TimeType;
    }

    @Override
    public DataType apply(DataType type) {
      return DataTypes.StringType;
    }
  }

  @Override
  public Object[] next() {
    rowNumber++;
    InternalRow row;
    try {
      row = rows.hasNext() ? rows.next() : null;
    } catch (Exception error) {
      throw unreadable(error);
    }
    return row == null ? null : StoredValue.fieldsOf(row, read, meant);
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
