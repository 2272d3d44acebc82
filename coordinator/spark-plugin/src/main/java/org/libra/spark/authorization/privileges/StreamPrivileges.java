package org.libra.spark.authorization.privileges;

import java.util.List;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.libra.spark.authorization.owners.TableObjects;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.request.Caller;
import org.libra.spark.write.streams.StreamedFiles;
import scala.Option;
import scala.Product;
import scala.jdk.javaapi.CollectionConverters;

/** Adds the privileges for the sources, the checkpoint and the sink of a streaming query. */
final class StreamPrivileges {
  private final RequiredPrivileges privileges;

  StreamPrivileges(RequiredPrivileges privileges) {
    this.privileges = privileges;
  }

  /**
   * Adds the privileges for reading a streaming source. The source node's fields are matched by
   * type, because the node's class differs between Spark versions.
   */
  void addStreamSource(Product source, Caller caller) {
    CatalogPlugin catalog = null;
    Table table = null;
    Identifier identifier = null;
    boolean isKnown = false;
    for (Object element : CollectionConverters.asJava(source.productIterator().toList())) {
      Object value =
          element instanceof Option<?> option && option.isDefined() ? option.get() : element;
      if (value instanceof CatalogPlugin it) {
        catalog = it;
      } else if (value instanceof Identifier it) {
        identifier = it;
      } else if (value instanceof Table it) {
        table = it;
      } else if (value
          instanceof org.apache.spark.sql.execution.datasources.DataSource dataSource) {
        isKnown = true;
        privileges.paths().addNewOptions(dataSource.options(), dataSource.catalogTable(), caller);
        if (dataSource.catalogTable().isDefined()) {
          privileges.objects.addCatalogTable(
              dataSource.catalogTable().get(), Privilege.SELECT, caller);
          if (StreamedFiles.removesFiles(dataSource)) {
            privileges.objects.addCatalogTable(
                dataSource.catalogTable().get(), Privilege.MODIFY, caller);
          }
        } else {
          privileges
              .paths()
              .addRead(
                  dataSource.className(),
                  List.of(),
                  CollectionConverters.asJava(dataSource.options()),
                  caller);
        }
        StreamedFiles.archiveDirectory(dataSource)
            .ifPresent(directory -> privileges.paths().addPath(directory, caller));
      }
    }
    if (catalog != null && identifier != null) {
      privileges.objects.addTableOrDirectory(
          TableObjects.of(catalog, identifier, table), Privilege.SELECT, caller);
    } else if (!isKnown) {
      privileges.relations.addSource(table == null ? source : table, caller);
    }
  }

  /**
   * Adds the privileges for a stream's checkpoint directory, and for its sink if that is not a
   * table.
   */
  void addStreamStart(WriteToStream stream, Caller caller) {
    if (!stream.deleteCheckpointOnStop()
        && !HomeDirectories.current().isCheckpointOf(caller, stream.resolvedCheckpointLocation())) {
      privileges.paths().addPath(stream.resolvedCheckpointLocation(), caller);
    }
    if (stream.catalogTable().isEmpty() && stream.catalogAndIdent().isEmpty()) {
      addSink(stream.sink(), caller);
    }
  }

  private void addSink(Object sink, Caller caller) {
    String text = sink.toString();
    String files = "FileSink[";
    if (text.startsWith(files)) {
      privileges.paths().addPath(text.substring(files.length(), text.length() - 1), caller);
    } else if (TableFormats.deltaTable(sink) == null) {
      // A Delta sink is skipped here, because addField() checks it as a field of the command.
      privileges.relations.addSource(sink, caller);
    }
  }
}
