package org.libra.spark.authorization.pipelines;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.apache.spark.connect.proto.PipelineCommand.StartRun;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.command.SetCommand;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.pipelines.graph.DataflowGraph;
import org.apache.spark.sql.pipelines.graph.Flow;
import org.apache.spark.sql.pipelines.graph.PersistedView;
import org.apache.spark.sql.pipelines.graph.Sink;
import org.apache.spark.sql.pipelines.graph.Table;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.Pipelines;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import org.libra.spark.session.settings.PoolSettings;
import scala.Option;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks what a pipeline does without a plan: it creates, alters, empties and drops tables,
 * replaces views, changes settings, and creates directories in its storage. The queries and writes
 * of its flows are plans, so they are checked like all statements.
 */
final class PipelinePrivileges {
  /** Matches the table properties that say who owns an object, or what a view's text means. */
  private static final Pattern RESERVED_PROPERTY =
      Pattern.compile(
          "view\\..*|spark\\.sql\\..*|table_type|(.*\\.)?owner", Pattern.CASE_INSENSITIVE);

  /**
   * Matches the names that would lead out of the storage, where they name checkpoint directories.
   */
  private static final Pattern LEAVES_DIRECTORY =
      Pattern.compile("\\.\\.|.*[/:].*", Pattern.DOTALL);

  private final SparkSession session;
  private final Grants grants = Grants.current();
  private final Caller caller = Caller.current();
  private final RequiredPrivileges needs;

  PipelinePrivileges(SparkSession session) {
    this.session = session;
    needs = new RequiredPrivileges(session, grants);
  }

  /**
   * Throws if the caller may not run the graph. A dry run needs the same privileges as a real one.
   */
  void check(DataflowGraph graph, StartRun command) {
    if (!command.getStorage().isEmpty()) {
      needs.addOptions(Map.of("path", command.getStorage()), caller);
    }
    for (Table table : CollectionConverters.asJava(graph.tables())) {
      add(table);
    }
    for (PersistedView view : CollectionConverters.asJava(graph.persistedViews())) {
      needs.addCreation(parts(view.identifier()), caller);
    }
    for (Sink sink : CollectionConverters.asJava(graph.sinks())) {
      needs
          .paths()
          .addSink(sink.format(), List.of(), CollectionConverters.asJava(sink.options()), caller);
    }
    for (Flow flow : CollectionConverters.asJava(graph.flows())) {
      add(flow);
    }
    if (command.getDry()) {
      PrivilegeCheck.refuse(needs, grants);
    } else {
      PrivilegeCheck.recordAndCheck(needs, grants);
    }
  }

  private void add(Table table) {
    needs.addCreation(parts(table.identifier()), caller);
    Map<String, String> properties = CollectionConverters.asJava(table.properties());
    Map<String, String> options = new HashMap<>();
    properties.forEach(
        (key, value) -> {
          if (RESERVED_PROPERTY.matcher(key).matches()) {
            needAdministrator("a pipeline with the table property " + key);
          }
          if (key.startsWith(TableCatalog.OPTION_PREFIX)) {
            options.put(key.substring(TableCatalog.OPTION_PREFIX.length()), value);
          }
        });
    needs.addOptions(properties, caller);
    needs.addOptions(options, caller);
    String defaultFormat = session.sessionState().conf().defaultDataSourceName();
    needs.addProvider(
        table
            .format()
            .getOrElse(() -> properties.getOrDefault(TableCatalog.PROP_PROVIDER, defaultFormat)),
        caller);
  }

  private void add(Flow flow) {
    CollectionConverters.asJava(flow.sqlConf()).forEach(this::checkSetting);
    for (TableIdentifier name : List.of(flow.identifier(), flow.destinationIdentifier())) {
      if (parts(name).stream().anyMatch(LEAVES_DIRECTORY.asMatchPredicate())) {
        needAdministrator("a pipeline with the name " + name.quotedString());
      }
    }
    TableIdentifier state = Pipelines.stateTable(flow);
    if (state != null) {
      needs.addCreation(parts(state), caller);
      // Spark runs such a flow with foreachBatch. Ask now, before a table is emptied.
      needs.need(Privilege.CODE, Securable.ALL_CODE, caller);
    } else if (!Pipelines.isQueryFlow(flow)) {
      needAdministrator("a pipeline with a flow of the kind " + flow.getClass().getSimpleName());
    }
  }

  /** Checks a setting of a flow like a SET statement. Spark applies it without any check. */
  private void checkSetting(String key, String value) {
    PoolSettings.requireUnlocked(key, value, session);
    PrivilegeCheck.checkAnalyzedPlan(
        new SetCommand(Option.apply(new Tuple2<>(key, Option.apply(value)))), session);
    if (SQLConf.isStaticConfigKey(key)) {
      throw Errors.raise(
          "CANNOT_MODIFY_STATIC_CONFIG",
          "46110",
          "A pipeline cannot change " + key + ". It is a setting of the Spark server.");
    }
  }

  private void needAdministrator(String pipeline) {
    needs.need(Privilege.OWN, Securable.adminAction("run " + pipeline), caller);
  }

  private static List<String> parts(TableIdentifier name) {
    return CollectionConverters.asJava(name.nameParts());
  }
}
