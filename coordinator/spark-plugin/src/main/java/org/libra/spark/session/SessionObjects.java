package org.libra.spark.session;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistryBase;
import org.apache.spark.sql.catalyst.analysis.TableFunctionRegistry$;
import org.apache.spark.sql.catalyst.catalog.CatalogFunction;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.FileResource$;
import org.apache.spark.sql.catalyst.catalog.FunctionResource;
import org.apache.spark.sql.catalyst.catalog.SQLFunction;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.catalog.TemporaryViewRelation;
import org.apache.spark.sql.catalyst.catalog.VariableDefinition;
import org.apache.spark.sql.catalyst.expressions.ExpressionInfo;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogManager;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.common.Plans;
import org.libra.spark.common.proof.SinglePassAnalyzer;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.SqlSearchPath;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.SessionObjectFormats;
import org.libra.spark.protocol.SessionObjectFormats.Fingerprint;
import org.libra.spark.session.settings.SettingLayers;
import org.libra.spark.session.views.LostViews;
import scala.Option;
import scala.collection.immutable.Map$;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Reads and restores session-scoped objects: settings, temporary views, temporary functions,
 * variables, the current schema and the SQL search path.
 */
final class SessionObjects {

  /** The value of {@code ExpressionInfo.getClassName()} for functions that are written in SQL. */
  private static final String SQL_FUNCTION = "sqlFunction.";

  /**
   * The value of {@code ExpressionInfo.getSource()} for functions from {@code CREATE FUNCTION … AS
   * 'class'}.
   */
  private static final String CLASS_FUNCTION = "hive";

  /**
   * The suffix after the JSON of a setting that the user has not chosen. JSON parsers ignore the
   * space.
   */
  private static final String INHERITED = " ";

  /**
   * A snapshot of one session object.
   *
   * @param identity a value that changes when the object changes; snapshots compare it by {@code
   *     equals}
   * @param definition returns the JSON from which the object can be recreated. It returns null if
   *     Spark has not kept the definition
   */
  record Found(Object identity, Supplier<String> definition) {
    /**
     * Returns the fingerprint used to verify this view or class-based function after a restore.
     * Returns null for other objects.
     */
    Fingerprint fingerprint() {
      if (identity instanceof TemporaryViewRelation view) {
        return ViewFingerprint.of(view.plan().get());
      }
      boolean isClass =
          identity instanceof ExpressionInfo function
              && function.getSource().equals(CLASS_FUNCTION);
      return isClass ? Fingerprint.ofFunction(((ExpressionInfo) identity).getClassName()) : null;
    }
  }

  private final SparkSession session;

  SessionObjects(SparkSession session) {
    this.session = session;
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }

  private CatalogManager catalogs() {
    return session.sessionState().catalogManager();
  }

  /** Returns all objects of the session, by kind and name. */
  Map<List<String>, Found> all() {
    Map<List<String>, Found> found = new LinkedHashMap<>();
    SettingLayers.of(session)
        .withoutPool()
        .forEach(
            (key, value) ->
                found.put(
                    List.of("setting", key),
                    new Found(
                        value,
                        () -> Json.write(value.text()) + (value.isInherited() ? INHERITED : ""))));
    // Omit this key, which each Delta commit sets. If it were logged as a change, it would keep the
    // session's other lost writes from running again.
    found.remove(List.of("setting", "spark.databricks.delta.lastCommitVersionInSession"));
    List<String> schema = Catalogs.currentSchema(session);
    found.put(List.of("schema", ""), new Found(schema, () -> Json.write(schema)));
    List<List<?>> path = SqlSearchPath.get(catalogs());
    if (path != null) {
      found.put(List.of("path", ""), new Found(path, () -> Json.write(path)));
    }
    PrivateMembers.tempVariables(catalogs().tempVariableManager())
        .forEach(
            (name, variable) ->
                found.put(
                    List.of("variable", name), new Found(variable, () -> describe(variable))));
    functions(session.sessionState().functionRegistry(), FunctionRegistry$.MODULE$.builtin())
        .forEach(
            (name, function) ->
                found.put(
                    List.of("function", name), new Found(function, () -> describe(function))));
    functions(
            session.sessionState().tableFunctionRegistry(),
            TableFunctionRegistry$.MODULE$.builtin())
        .forEach(
            (name, function) -> {
              // A function and a table function can share a name, but the session log holds only
              // one of them. Keep the function, and report the table function as not restorable.
              if (found.putIfAbsent(
                      List.of("function", name), new Found(function, () -> describe(function)))
                  != null) {
                found.put(List.of("table function", name), new Found(function, () -> null));
              }
            });
    synchronized (catalog()) {
      CollectionConverters.asJava(catalog().tempViews())
          .forEach(
              (name, view) -> {
                if (LostViews.isPlaceholder(view.tableMeta())) {
                  found.put(List.of(LostViews.KIND, name), new Found(view, () -> "true"));
                } else {
                  found.put(List.of("view", name), new Found(view, () -> describe(view)));
                }
              });
    }
    return found;
  }

  /**
   * Returns the session's temporary functions by name. Unlike Spark's own listing, this includes
   * functions that shadow a built-in function.
   */
  private static Map<String, ExpressionInfo> functions(
      FunctionRegistryBase<?> all, FunctionRegistryBase<?> builtIn) {
    Map<String, ExpressionInfo> found = new TreeMap<>();
    for (FunctionIdentifier name : CollectionConverters.asJava(all.listFunction())) {
      if (name.database().isEmpty() || name.unquotedString().startsWith("system.session.")) {
        Option<ExpressionInfo> function = all.lookupFunction(name);
        if (function.isDefined() && !function.equals(builtIn.lookupFunction(name))) {
          // Keep the original spelling of a SQL function's name, because it appears in generated
          // column names. The registry's key is in lower case.
          boolean isSql = describe(function.get()) != null;
          found.put(isSql ? function.get().getName() : name.funcName(), function.get());
        }
      }
    }
    return found;
  }

  /**
   * Verifies that a replayed request has recreated the original object. A view also gets its
   * original random seeds back.
   *
   * @param fingerprint the original's fingerprint; null for a function that needs no check
   * @throws IllegalStateException if the objects differ
   */
  void compare(String kind, String name, Fingerprint fingerprint) {
    if (!kind.equals("view")) {
      if (fingerprint != null
          && !fingerprint.equals(all().get(List.of(kind, name)).fingerprint())) {
        throw new IllegalStateException("it would have another class");
      }
      return;
    }
    TemporaryViewRelation view = catalog().getRawTempView(name).get();
    LogicalPlan plan = ViewFingerprint.withSeeds(view.plan().get(), fingerprint);
    if (!ViewFingerprint.matches(plan, fingerprint)) {
      throw new IllegalStateException(
          "it could have different rows or columns, because its sources have changed since it was"
              + " created");
    }
    putView(name, new TemporaryViewRelation(view.tableMeta(), Option.apply(plan)));
  }

  /** Creates or replaces an object. An empty definition removes it. */
  void put(String kind, String name, String definition) throws Exception {
    boolean isRemoval = definition.isEmpty();

    switch (kind) {
      case "setting" -> {
        SQLConf conf = session.sessionState().conf();
        String value = isRemoval ? null : Json.read(definition, String.class);
        if (!isRemoval) {
          // The session may come from a server with the previous plug-in.
          SinglePassAnalyzer.requireHarmless(name, value);
        }
        Runnable change =
            isRemoval ? () -> conf.unsetConf(name) : () -> conf.setConfString(name, value);
        SettingLayers.of(session)
            .restore(name, !isRemoval && !definition.endsWith(INHERITED), change);
      }
      case "schema" -> {
        List<String> names = List.of(Json.read(definition, String[].class));
        catalogs().setCurrentCatalog(names.get(0));
        catalogs().setCurrentNamespace(names.subList(1, names.size()).toArray(String[]::new));
      }
      case "path" ->
          SqlSearchPath.set(catalogs(), isRemoval ? null : Json.read(definition, String[][].class));
      case "variable" -> {
        if (isRemoval) {
          catalogs().tempVariableManager().remove(Plans.seq(List.of(name)));
        } else {
          catalogs()
              .tempVariableManager()
              .create(
                  Plans.seq(List.of(name)),
                  variable(Json.read(definition, SessionObjectFormats.Variable.class)),
                  true);
        }
      }
      case "function", "view" -> {
        if (isRemoval) {
          drop(kind, name);
        } else if (kind.equals("function")) {
          register(name, definition);
        } else {
          putView(name, view(name, Json.read(definition, SessionObjectFormats.View.class)));
        }
      }
      case LostViews.KIND -> setLost(name, !isRemoval);
      default -> throw new IllegalArgumentException("unknown kind of object: " + kind);
    }
  }

  /** Adds or removes the placeholder of a lost view. A real view of this name stays. */
  void setLost(String name, boolean isLost) {
    synchronized (catalog()) {
      Option<TemporaryViewRelation> present = catalog().tempViews().get(name);
      if (isLost && present.isEmpty()) {
        putView(name, view(name, LostViews.placeholder()));
      } else if (!isLost
          && present.isDefined()
          && LostViews.isPlaceholder(present.get().tableMeta())) {
        drop("view", name);
      }
    }
  }

  /** Removes a view or a function, if it exists. */
  void drop(String kind, String name) {
    if (kind.equals("function")) {
      catalog().dropTempFunction(name, true);
      return;
    }
    synchronized (catalog()) {
      catalog().tempViews().remove(name);
    }
  }

  /**
   * Stores a temporary view under exactly this name. Spark's own method may lower-case the name,
   * depending on {@code spark.sql.caseSensitive}.
   */
  private void putView(String name, TemporaryViewRelation view) {
    synchronized (catalog()) {
      catalog().tempViews().put(name, view);
    }
  }

  /**
   * Returns a view's definition as JSON; null if the view has no SQL text, such as a view over a
   * DataFrame or files.
   */
  private static String describe(TemporaryViewRelation view) {
    CatalogTable table = view.tableMeta();
    if (table.viewText().isEmpty() || view.plan().isDefined()) {
      return null;
    }
    return Json.write(
        new SessionObjectFormats.View(
            table.viewText().get(),
            table.schema().json(),
            table.createVersion(),
            table.collation().getOrElse(() -> null),
            table.comment().getOrElse(() -> null),
            new TreeMap<>(CollectionConverters.asJava(table.properties()))));
  }

  private static TemporaryViewRelation view(String name, SessionObjectFormats.View view) {
    Map<String, Object> fields = new HashMap<>();
    fields.put("identifier", new TableIdentifier(name, Option.empty()));
    fields.put("tableType", CatalogTableType.VIEW());
    fields.put("storage", CatalogStorageFormat.empty());
    fields.put("schema", DataType.fromJson(view.schema()));
    fields.put("viewText", Option.apply(view.text()));
    fields.put("collation", Option.apply(view.collation()));
    fields.put("comment", Option.apply(view.comment()));
    fields.put("createVersion", view.sparkVersion());
    fields.put("properties", Map$.MODULE$.from(CollectionConverters.asScala(view.properties())));
    return new TemporaryViewRelation(CaseClass.create(CatalogTable.class, fields), Option.empty());
  }

  /** Returns a function's definition; null if the function is not written in SQL. */
  private static String describe(ExpressionInfo function) {
    return SQL_FUNCTION.equals(function.getClassName()) ? function.getUsage() : null;
  }

  private void register(String name, String definition) {
    // Spark expects a SQL function's definition in chunks, each prefixed with a three-digit index.
    // Pass the whole definition as the single chunk 000.
    FunctionResource text = new FunctionResource(FileResource$.MODULE$, "000" + definition);
    Map<String, Object> fields = new HashMap<>();
    fields.put("identifier", new FunctionIdentifier(name));
    fields.put("className", SQL_FUNCTION);
    fields.put("resources", Plans.seq(List.of(text)));
    CatalogFunction stored = CaseClass.create(CatalogFunction.class, fields);
    SQLFunction function =
        SQLFunction.fromCatalogFunction(stored, session.sessionState().sqlParser());
    if (function.isTableFunc()) {
      catalog().registerSQLTableFunction(function, true);
    } else {
      catalog().registerSQLScalarFunction(function, true);
    }
  }

  /** Returns a variable's definition as JSON. */
  private static String describe(VariableDefinition variable) {
    Literal value = variable.currentValue();
    StructType row = new StructType().add("value", value.dataType());
    UnsafeRow bytes =
        UnsafeProjection.create(row).apply(new GenericInternalRow(new Object[] {value.value()}));
    List<String> name = new ArrayList<>(List.of(variable.identifier().namespace()));
    name.add(variable.identifier().name());
    return Json.write(
        new SessionObjectFormats.Variable(
            value.dataType().json(), variable.defaultValueSQL(), bytes.getBytes(), name));
  }

  private static VariableDefinition variable(SessionObjectFormats.Variable variable) {
    DataType type = DataType.fromJson(variable.type());
    byte[] bytes = variable.value();
    UnsafeRow row = new UnsafeRow(1);
    row.pointTo(bytes, bytes.length);
    Literal value = new Literal(row.copy().get(0, type), type);
    String[] names = variable.name().toArray(String[]::new);
    Identifier identifier =
        Identifier.of(Arrays.copyOf(names, names.length - 1), names[names.length - 1]);
    return new VariableDefinition(identifier, variable.defaultSql(), value);
  }
}
