package org.libra.spark.authorization.early;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.spark.connect.proto.Parse;
import org.apache.spark.connect.proto.Read;
import org.apache.spark.connect.proto.RefreshByPath;
import org.apache.spark.connect.proto.SetCurrentDatabase;
import org.apache.spark.connect.proto.WriteOperation;
import org.apache.spark.connect.proto.WriteOperationV2;
import org.apache.spark.connect.proto.WriteStreamOperationStart;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.common.DataTypeProtoConverter;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.session.settings.Environment;
import org.sparkproject.connect.protobuf.Message;

/**
 * Checks the readers and writers of Spark Connect that open their source while Spark builds the
 * plan, so before {@link EarlyCheck}.
 */
final class ConnectSources {
  private final Caller caller;
  private final SparkSession session;
  private final RequiredPrivileges needs;
  private final UnresolvedNames names;

  private ConnectSources(Caller caller, SparkSession session) {
    this.caller = caller;
    this.session = session;
    needs = new RequiredPrivileges(session, Grants.current());
    names = new UnresolvedNames(caller, session);
  }

  /** Returns the privileges that the caller lacks for one message, without its parts. */
  static List<RequiredPrivilege> missing(
      Message message, Caller caller, Supplier<SparkSession> sessions) {
    Consumer<ConnectSources> check;
    if (message instanceof Read.DataSource read && read.getPredicatesCount() > 0) {
      check = it -> it.needs.paths().addRead("jdbc", List.of(), read.getOptionsMap(), caller);
    } else if (message instanceof WriteOperation write) {
      check = it -> it.add(write);
    } else if (message instanceof WriteStreamOperationStart stream) {
      check = it -> it.add(stream);
    } else if (message instanceof WriteOperationV2 write) {
      check = it -> it.addOptions(write.getOptionsMap());
    } else if (message instanceof Parse parse) {
      check = it -> it.add(parse);
    } else if (message instanceof SetCurrentDatabase use) {
      check = it -> it.parse(use.getDbName()).ifPresent(it.names::addSchema);
    } else if (message instanceof RefreshByPath refresh) {
      check = it -> it.needs.paths().addPlainFiles(refresh.getPath(), caller);
    } else if (MlRequests.isChecked(message)) {
      check = it -> new MlRequests(it.needs, caller).add(message);
    } else {
      return List.of();
    }
    ConnectSources sources = new ConnectSources(caller, sessions.get());
    return sources.session.withActive(
        () -> {
          check.accept(sources);
          return Stream.concat(
                  sources.names.missing().stream(), sources.needs.missingPrivileges().stream())
              .toList();
        });
  }

  private void add(WriteOperation write) {
    if (!write.hasTable()) {
      List<String> paths = write.hasPath() ? List.of(write.getPath()) : List.of();
      addWrite(orDefault(write.getSource()), paths, write.getOptionsMap());
      return;
    }
    addOptions(write.getOptionsMap());
    boolean isInsert =
        write.getTable().getSaveMethod()
            == WriteOperation.SaveTable.TableSaveMethod.TABLE_SAVE_METHOD_INSERT_INTO;
    Optional<List<String>> table = parse(write.getTable().getTableName());
    if (isInsert) {
      table.ifPresent(it -> names.addTableOrFiles(it, Map.of(), Privilege.MODIFY));
    } else if (write.getMode() == WriteOperation.SaveMode.SAVE_MODE_APPEND) {
      table.ifPresent(it -> names.addTable(it, Privilege.MODIFY));
    } else if (write.getMode() == WriteOperation.SaveMode.SAVE_MODE_OVERWRITE) {
      table.ifPresent(it -> names.addMetadata(it, Privilege.OWN));
    }
    table.ifPresent(names::addIfDirectory);
  }

  private void add(WriteStreamOperationStart stream) {
    Map<String, String> options = stream.getOptionsMap();
    options.forEach(
        (key, value) -> {
          if (key.equalsIgnoreCase("checkpointLocation")) {
            needs.paths().addFile(value, caller);
          }
        });
    if (stream.hasTableName()) {
      // No plan has the options of a sink.
      options.forEach((key, value) -> needs.paths().addOption(key, value, caller));
      // The sink creates its log in the table's directory, so SELECT is not enough.
      parse(stream.getTableName()).ifPresent(it -> names.addSink(it, options.keySet()));
    } else if (!stream.hasForeachBatch() && !stream.hasForeachWriter()) {
      List<String> paths = stream.hasPath() ? List.of(stream.getPath()) : List.of();
      String format = orDefault(stream.getFormat());
      needs.paths().addSink(format, paths, options, caller);
      names.addTableOfSource(format, paths, options, Privilege.MODIFY);
    }
  }

  private void add(Parse parse) {
    addOptions(parse.getOptionsMap());
    String text = parse.getSchema().getUnparsed().getDataTypeString();
    if (text.strip().startsWith("{")) {
      needs.paths().addDefaults(DataType.fromJson(text), caller);
    } else if (parse.getSchema().hasStruct()) {
      needs.paths().addDefaults(DataTypeProtoConverter.toCatalystType(parse.getSchema()), caller);
    }
  }

  private void addWrite(String format, List<String> paths, Map<String, String> options) {
    needs.paths().addWrite(format, paths, options, caller);
    names.addTableOfSource(format, paths, options, Privilege.MODIFY);
  }

  private Optional<List<String>> parse(String table) {
    if (Environment.hasReference(table)) {
      // The variable could change before Spark reads it.
      needs.needCodeTo(
          "use a variable in the name " + table + " outside SQL",
          "It could name any directory",
          caller);
      return Optional.empty();
    }
    return names.parse(table);
  }

  private void addOptions(Map<String, String> options) {
    options.forEach((key, value) -> needs.paths().addReferences(key, value, caller));
  }

  private String orDefault(String format) {
    // Do not replace references: the refusal would show their values.
    return format.isEmpty()
        ? session.conf().get(SQLConf.DEFAULT_DATA_SOURCE_NAME().key(), "parquet")
        : format;
  }
}
