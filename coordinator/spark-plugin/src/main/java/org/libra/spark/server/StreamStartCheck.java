package org.libra.spark.server;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Plan;
import org.apache.spark.connect.proto.WriteStreamOperationStart;
import org.apache.spark.sql.catalyst.analysis.UnsupportedOperationChecker;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.streaming.InternalOutputModes;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.config.Connect;
import org.apache.spark.sql.connect.planner.SparkConnectPlanner;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.errors.QueryCompilationErrors;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.streaming.OutputMode;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.Errors;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.request.Caller;
import org.libra.spark.request.ConnectPlans;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.streams.ManagedCheckpoints;
import org.libra.spark.write.streams.StreamLog;
import org.libra.spark.write.streams.StreamWatcher;
import org.sparkproject.connect.protobuf.Any;
import org.sparkproject.connect.protobuf.CodedInputStream;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks a streaming query of Spark Connect before it has any effect. Spark creates the table, the
 * sink's log and the checkpoint first, and only then shows the whole query to a rule.
 *
 * <p>The interceptor {@linkplain #addTo replaces} the query's input with an extension that holds
 * the whole command. Spark passes that extension to this class, on the thread of the operation. The
 * rules repeat these checks later, because batches and pipelines do not come this way.
 */
public final class StreamStartCheck {
  /** The name by which Spark loads the entry point of this check. */
  private static final String PLUGIN = "org.libra.spark.CheckStreamStart";

  private static final String TYPE = "libra/" + PLUGIN;

  private StreamStartCheck() {}

  /** Puts the entry point before the operator's plug-ins. Call this before the first request. */
  static void register(SparkConf conf) {
    String key = Connect.CONNECT_EXTENSIONS_RELATION_CLASSES().key();

    String others = conf.get(key, "");
    if (!others.contains(PLUGIN)) {
      conf.set(key, others.isBlank() ? PLUGIN : PLUGIN + "," + others);
    }
  }

  /** Returns the request that Spark must get. Only the start of a streaming query changes. */
  static Object addTo(Object message) {
    if (!(message instanceof ExecutePlanRequest request)) {
      return message;
    }
    Command command;
    try {
      command = ConnectPlans.commandOf(request.getPlan());
    } catch (IOException unreadable) {
      // An unreadable plan needs the privilege CODE, and Spark will fail to read it too.
      return message;
    }
    if (!command.hasWriteStreamOperationStart()) {
      return message;
    }
    Command.Builder checked = command.toBuilder();
    checked
        .getWriteStreamOperationStartBuilder()
        .clearInput()
        .getInputBuilder()
        .getExtensionBuilder()
        .setTypeUrl(TYPE)
        .setValue(command.getWriteStreamOperationStart().toByteString());
    return request.toBuilder().setPlan(Plan.newBuilder().setCommand(checked)).build();
  }

  /** Checks the query in an extension from {@link #addTo}, and returns the query's input. */
  public static Optional<LogicalPlan> transform(byte[] relation, SparkConnectPlanner planner) {
    Any extension = Errors.orThrow(() -> Any.parseFrom(relation));
    if (!extension.getTypeUrl().equals(TYPE)) {
      return Optional.empty();
    }
    CodedInputStream bytes = extension.getValue().newCodedInput();
    bytes.setRecursionLimit(ConnectPlans.MAX_LEVELS);
    var command = Errors.orThrow(() -> WriteStreamOperationStart.parseFrom(bytes));
    SparkSession session = planner.session();
    LogicalPlan input =
        session
            .sessionState()
            .executePlan(planner.transformRelation(command.getInput()), CommandExecutionMode.SKIP())
            .analyzed();
    // Spark refuses any other input before it has an effect.
    if (input.isStreaming()) {
      Errors.orThrow(() -> new Start(command, input, session).check());
      WriteAttempts.beginUnseenCommand();
    }
    return Optional.of(input);
  }

  private record Start(WriteStreamOperationStart command, LogicalPlan input, SparkSession session) {
    void check() throws Exception {
      Optional<List<String>> table = tableName();
      PrivilegeCheck.checkStreamStart(input, table, checkpoint(), session);
      if (conf().isUnsupportedOperationCheckEnabled()) {
        UnsupportedOperationChecker.checkForStreaming(input, outputMode());
      }
      queryName().ifPresent(name -> StreamWatcher.refuseNameInUse(name, session));
      if (command.hasForeachBatch() || command.hasForeachWriter()) {
        return;
      }
      Table existing = table.isPresent() ? load(table.get()) : null;
      if (existing instanceof V1Table known) {
        checkKindAndFormat(known.catalogTable());
      }
      // Other catalogs choose the kind of a new table. Iceberg takes Parquet for its file format.
      boolean hasFileSink =
          existing == null
              ? table.isEmpty()
                  || CatalogAdapter.isOnlyMetastore(Catalogs.get(table.get().get(0), session))
              : existing instanceof V1Table;
      boolean writesFiles =
          hasFileSink && Source.named(format(), session).adapter() == SourceAdapter.FILES;
      if (writesFiles) {
        checkFileSink(Option.apply((V1Table) existing).map(V1Table::catalogTable));
      }
      if (checkpoint().isEmpty() && (writesFiles || (table.isPresent() && existing == null))) {
        if (table.isEmpty()
            || HomeDirectories.current().checkpointsOf(Caller.current().name()).isEmpty()) {
          throw (Exception) QueryCompilationErrors.checkpointLocationNotSpecifiedError();
        }
        new ManagedCheckpoints(session, Caller.current()::name)
            .directoryOfQuery(queryName(), input);
      }
    }

    private void checkKindAndFormat(CatalogTable table) throws Exception {
      String name = command.getTableName();
      if (table.tableType() == CatalogTableType.VIEW()) {
        throw (Exception) QueryCompilationErrors.streamingIntoViewNotSupportedError(name);
      }
      if (table.provider().exists(provider -> !provider.equals(format()))) {
        throw (Exception)
            QueryCompilationErrors.inputSourceDiffersFromDataSourceProviderError(
                format(), name, table);
      }
    }

    private void checkFileSink(Option<CatalogTable> table) throws Exception {
      if (!outputMode().equals(OutputMode.Append())) {
        throw (Exception)
            QueryCompilationErrors.dataSourceOutputModeUnsupportedError(format(), outputMode());
      }
      if (Stream.of("CONTINUOUS", "REAL_TIME")
          .anyMatch(command.getTriggerCase().name()::startsWith)) {
        throw Errors.raise(
            "UNSUPPORTED_FEATURE",
            "0A000",
            "A streaming query to files supports no continuous or real-time trigger. Use the"
                + " trigger processingTime or availableNow.");
      }
      Optional<Path> directory =
          table.isDefined()
              ? Optional.of(new Path(table.get().location()))
              : Optional.of(command.getPath())
                  .filter(path -> !path.isEmpty())
                  .or(() -> option("path"))
                  .map(Path::new)
                  // The catalog resolves a relative location of a new table.
                  .filter(path -> path.isAbsolute() || !command.hasTableName());
      if (directory.isPresent()) {
        StreamLog log = new StreamLog(directory.get(), session.sessionState().newHadoopConf());
        log.refuseToHideFiles(table, session);
        if (checkpoint().isPresent()) {
          log.refuseOtherQuery(new Path(checkpoint().get()), table);
        }
      }
    }

    private Optional<List<String>> tableName() throws Exception {
      if (!command.hasTableName()) {
        return Optional.empty();
      }
      var parts =
          session.sessionState().sqlParser().parseMultipartIdentifier(command.getTableName());
      return Optional.of(new ObjectNames(session).fullName(CollectionConverters.asJava(parts)));
    }

    /** Returns null if the table does not exist. */
    private Table load(List<String> name) throws Exception {
      return Catalogs.get(name.get(0), session) instanceof TableCatalog catalog
              && catalog.tableExists(Catalogs.identifier(name))
          ? catalog.loadTable(Catalogs.identifier(name))
          : null;
    }

    /** Returns the checkpoint that the user has chosen, by an option or by a setting. */
    private Optional<String> checkpoint() {
      Option<String> root = conf().checkpointLocation();
      return option("checkpointLocation")
          .or(
              () ->
                  root.isEmpty()
                      ? Optional.empty()
                      : Optional.of(new Path(root.get(), queryName().orElse(".")).toString()));
    }

    private Optional<String> queryName() {
      return command.getQueryName().isEmpty()
          ? option("queryName")
          : Optional.of(command.getQueryName());
    }

    private String format() {
      return command.getFormat().isEmpty() ? conf().defaultDataSourceName() : command.getFormat();
    }

    private OutputMode outputMode() {
      return command.getOutputMode().isEmpty()
          ? OutputMode.Append()
          : InternalOutputModes.apply(command.getOutputMode());
    }

    private Optional<String> option(String key) {
      Map<String, String> options = new CaseInsensitiveStringMap(command.getOptionsMap());
      return Optional.ofNullable(options.get(key));
    }

    private SQLConf conf() {
      return session.sessionState().conf();
    }
  }
}
