package org.libra.spark.authorization.early;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.analysis.PlanWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.UnresolvedFunction;
import org.apache.spark.sql.catalyst.analysis.UnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.UnresolvedNamespace;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTable;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableOrView;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTableValuedFunction;
import org.apache.spark.sql.catalyst.analysis.UnresolvedView;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.CompoundBody;
import org.apache.spark.sql.catalyst.plans.logical.LeafNode;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.SupervisingCommand;
import org.apache.spark.sql.catalyst.plans.logical.TableSpecBase;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedDataSource;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTablePlan;
import org.apache.spark.sql.catalyst.streaming.WriteToStreamStatement;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.SetNamespaceCommand;
import org.apache.spark.sql.execution.datasources.CreateTable;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.authorization.privileges.PathPrivileges;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.NodeField;
import org.libra.spark.compat.Reflection;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.write.load.UploadedFiles;
import scala.Some;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/** Finds the privileges that a user lacks for what the analysis of a plan would touch. */
final class UnresolvedPlan {
  private final SparkSession session;
  private final Caller user;
  private final RequiredPrivileges needs;
  private final UnresolvedNames names;
  private final FunctionArguments functions;

  UnresolvedPlan(LogicalPlan plan, Caller user, SparkSession session) {
    this.session = session;
    this.user = user;
    needs = new RequiredPrivileges(session, Grants.current());
    names = new UnresolvedNames(user, session);
    functions = new FunctionArguments(user, session);
    add(plan, Privilege.SELECT);
    // If a CREATE is refused anyway, also name the privilege that the later check would require.
    // A load is checked now, because its analysis says whether the table exists.
    if (plan instanceof V2CreateTablePlan create
        && create.name() instanceof UnresolvedIdentifier table
        && Grants.current().isEnforcedFor(user)
        && (!missing().isEmpty() || UploadedFiles.isCalledIn(plan))
        && !names.addIfDirectory(CollectionConverters.asJava(table.nameParts()))) {
      needs.addCreation(CollectionConverters.asJava(table.nameParts()), user);
    }
  }

  List<RequiredPrivilege> missing() {
    List<RequiredPrivilege> missing = new ArrayList<>(needs.missingPrivileges());
    missing.addAll(names.missing());
    missing.addAll(functions.missing());
    return missing;
  }

  /**
   * Returns whether the user may not read a file that a function's argument names. No other check
   * sees such files, so this also applies to internal plans, such as a constraint's.
   */
  boolean lacksFileOfFunction() {
    return !functions.missing().isEmpty();
  }

  /**
   * Adds a node and all below it. {@code privilege} is what the statement needs on a table there.
   */
  private void add(LogicalPlan node, Privilege privilege) {
    // The statements in EXPLAIN and in a script get their own analysis.
    if (node.analyzed() || node instanceof SupervisingCommand || node instanceof CompoundBody) {
      return;
    }
    // A DataFrame can have hundreds of projections, and each round of the analysis visits them.
    if (node instanceof Project columns) {
      CollectionConverters.asJava(node.expressions()).forEach(this::addFunctions);
      add(columns.child(), privilege);
      return;
    }
    addNode(node, privilege);
    for (Expression expression : CollectionConverters.asJava(node.expressions())) {
      addFunctions(expression);
    }
    List<LogicalPlan> inputs = new ArrayList<>(CollectionConverters.asJava(node.children()));
    for (int i = 0; i < node.productArity(); i++) {
      // The target of a write, and a table with a version, are not children.
      if (node.productElement(i) instanceof LogicalPlan table
          && RequiredPrivileges.isTarget(NodeField.at(node, i))
          && (inputs.removeIf(it -> it == table) || table instanceof LeafNode)) {
        add(table, privilegeOnTarget(node, privilege));
      }
    }
    inputs.forEach(input -> add(input, Privilege.SELECT));
  }

  private static Privilege privilegeOnTarget(LogicalPlan node, Privilege ofParent) {
    if (node.nodeName().equals("RestoreTableStatement")) {
      return Privilege.OWN;
    }
    Privilege privilege = CommandTable.named(node.nodeName()).privilege();
    return privilege == Privilege.MODIFY || privilege == Privilege.OWN ? privilege : ofParent;
  }

  private void addNode(LogicalPlan node, Privilege privilege) {
    PathPrivileges paths = needs.paths();
    if (node instanceof UnresolvedDataSource read) {
      paths.addRead(
          read.format(),
          CollectionConverters.asJava(read.paths()),
          CollectionConverters.asJava(read.options().originalMap()),
          user);
      names.addTableOfSource(
          read.format(),
          CollectionConverters.asJava(read.paths()),
          CollectionConverters.asJava(read.options().originalMap()),
          Privilege.SELECT);
      read.userSpecifiedSchema()
          .foreach(
              schema -> {
                paths.addColumns(schema, user);
                return null;
              });
    } else if (node instanceof UnresolvedRelation table) {
      boolean isWrite = table.options().containsKey(UnresolvedRelation.REQUIRED_WRITE_PRIVILEGES());
      names.addTableOrFiles(
          CollectionConverters.asJava(table.multipartIdentifier()),
          table.options().asCaseSensitiveMap(),
          isWrite ? Privilege.MODIFY : privilege);
    } else if (node instanceof PlanWithUnresolvedIdentifier clause) {
      functions.addIdentifier(clause.identifierExpr());
    } else if (node instanceof UnresolvedIdentifier object) {
      names.addIfDirectory(CollectionConverters.asJava(object.nameParts()));
    } else if (node instanceof UnresolvedNamespace schema) {
      names.addSchema(CollectionConverters.asJava(schema.multipartIdentifier()));
    } else if (node instanceof SetNamespaceCommand use) {
      names.addSchema(CollectionConverters.asJava(use.namespace()));
    } else if (node instanceof UnresolvedTable table) {
      names.addMetadata(CollectionConverters.asJava(table.multipartIdentifier()), privilege);
    } else if (node instanceof UnresolvedTableOrView table) {
      names.addMetadata(CollectionConverters.asJava(table.multipartIdentifier()), privilege);
    } else if (node instanceof UnresolvedView view) {
      names.addMetadata(CollectionConverters.asJava(view.multipartIdentifier()), privilege);
    } else if (node.nodeName().equals("UnresolvedInsertTarget")) {
      Seq<String> name = Reflection.callGetterChain(node, "multipartIdentifier");
      CaseInsensitiveStringMap options = Reflection.callGetterChain(node, "options");
      names.addTableOrFiles(
          CollectionConverters.asJava(name), options.asCaseSensitiveMap(), Privilege.MODIFY);
    } else if (node instanceof WriteToStreamStatement stream) {
      // Only Libra can have chosen a managed checkpoint: ConnectSources checks a client's option.
      if (!stream
          .userSpecifiedCheckpointLocation()
          .exists(it -> HomeDirectories.current().isCheckpointOf(user, it))) {
        checkpointOf(stream).ifPresent(directory -> paths.addFile(directory, user));
      }
    } else if (node instanceof UnresolvedTableValuedFunction function) {
      addChangeFeed(function);
    } else if (NodeField.TABLE_SPEC.of(node) instanceof TableSpecBase table) {
      addProvider(table.provider().getOrElse(SQLConf.get()::defaultDataSourceName));
    } else if (node instanceof CreateTable create && create.tableDesc().schema().isEmpty()) {
      // The analysis asks Hive for the columns, which may be in a file.
      for (var properties :
          List.of(create.tableDesc().properties(), create.tableDesc().storage().properties())) {
        CollectionConverters.asJava(properties)
            .forEach((key, value) -> paths.addReferences(key, String.valueOf(value), user));
      }
    } else if (node.nodeName().startsWith("UnresolvedPathBased")) {
      paths.addRead("delta", List.of((String) NodeField.PATH.of(node)), Map.of(), user);
    } else if (NodeField.TARGET_LOCATION.of(node) instanceof Some<?> ofClone) {
      paths.addPath((String) ofClone.get(), user);
    }
  }

  /**
   * The analysis of CREATE TABLE creates an object of this class, but leaves the location alone.
   */
  private void addProvider(String name) {
    if (Source.named(name, session).adapter() == SourceAdapter.UNKNOWN) {
      needs.addProvider(name, user);
    }
  }

  private static Optional<String> checkpointOf(WriteToStreamStatement stream) {
    String name = stream.userSpecifiedName().getOrElse(() -> ".");
    return OptionConverters.toJava(stream.userSpecifiedCheckpointLocation())
        .or(
            () ->
                OptionConverters.toJava(SQLConf.get().checkpointLocation())
                    .map(root -> new Path(root, name).toString()));
  }

  /** Adds the table of Delta's functions for change feeds. They accept only a literal. */
  private void addChangeFeed(UnresolvedTableValuedFunction function) {
    String name = function.name().last().toLowerCase(Locale.ROOT);
    if (!name.matches("table_changes(_by_path)?") || function.functionArgs().isEmpty()) {
      return;
    }
    String table = FunctionArguments.text(function.functionArgs().head());
    if (table == null) {
      needs.needCodeTo("compute the table of " + name, "It could be any directory", user);
    } else if (name.endsWith("path")) {
      needs.paths().addRead("delta", List.of(table), Map.of(), user);
    } else {
      names.parse(table).ifPresent(it -> names.addTableOrFiles(it, Map.of(), Privilege.SELECT));
    }
  }

  private void addFunctions(Expression expression) {
    if (!expression.containsPattern(TreePattern$.MODULE$.UNRESOLVED_FUNCTION())
        && !expression.containsPattern(TreePattern$.MODULE$.TIME_ZONE_AWARE_EXPRESSION())) {
      return;
    }
    functions.addSchema(expression);
    if (expression instanceof UnresolvedFunction function) {
      functions.add(function);
      if (FunctionArguments.builtInName(function).matches("(try_)?reflect|java_method")) {
        // The analysis initializes the class.
        needs.needCode(user);
      }
    }
    CollectionConverters.asJava(expression.children()).forEach(this::addFunctions);
  }
}
