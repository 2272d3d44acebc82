package example.evolving;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.sql.connector.catalog.Column;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableChange;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;

/**
 * A catalog whose tables allow schema evolution, on each version of Spark. Each table is a file
 * with its columns as SQL, in the directory of the option {@code path}. It can neither read nor
 * write.
 */
public final class EvolvingCatalog implements TableCatalog {
  private String name;
  private Path directory;

  private record EvolvingTable(String name, Column[] columns) implements Table {
    @Override
    public Set<TableCapability> capabilities() {
      return Set.of(
          TableCapability.BATCH_READ,
          TableCapability.BATCH_WRITE,
          TableCapability.AUTOMATIC_SCHEMA_EVOLUTION);
    }
  }

  @Override
  public void initialize(String catalog, CaseInsensitiveStringMap options) {
    name = catalog;
    directory = Path.of(options.get("path"));
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public Table loadTable(Identifier table) {
    try {
      StructType schema = StructType.fromDDL(Files.readString(directory.resolve(table.name())));
      Column[] columns =
          Stream.of(schema.fields())
              .map(field -> Column.create(field.name(), field.dataType()))
              .toArray(Column[]::new);
      return new EvolvingTable(table.name(), columns);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  @Override
  public Table alterTable(Identifier table, TableChange... changes) {
    try {
      for (TableChange change : changes) {
        TableChange.AddColumn column = (TableChange.AddColumn) change;
        String text = ", " + column.fieldNames()[0] + " " + column.dataType().sql();
        Files.writeString(directory.resolve(table.name()), text, StandardOpenOption.APPEND);
      }
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
    return loadTable(table);
  }

  @Override
  public Identifier[] listTables(String[] namespace) {
    return new Identifier[0];
  }

  @Override
  public boolean dropTable(Identifier table) {
    throw new UnsupportedOperationException("DROP TABLE");
  }

  @Override
  public void renameTable(Identifier from, Identifier to) {
    throw new UnsupportedOperationException("RENAME");
  }
}
