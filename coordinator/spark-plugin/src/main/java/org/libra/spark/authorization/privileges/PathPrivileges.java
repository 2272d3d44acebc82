package org.libra.spark.authorization.privileges;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.CatalogUtils;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterTableAddPartitionCommand;
import org.apache.spark.sql.execution.command.AlterTableSerDePropertiesCommand;
import org.apache.spark.sql.execution.command.AlterTableSetLocationCommand;
import org.apache.spark.sql.execution.command.CreateTableLikeCommand;
import org.apache.spark.sql.execution.command.InsertIntoDataSourceDirCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.catalog.objects.Locations;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.sources.ColumnDefaults;
import org.libra.spark.catalog.sources.Globs;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;
import org.libra.spark.session.settings.Environment;
import org.libra.spark.session.settings.SettingRules;
import scala.Function1;
import scala.Option;
import scala.Tuple2;
import scala.collection.immutable.Map;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/** Finds the privileges that the paths, options and properties of a plan need. */
public final class PathPrivileges {

  /** Matches the data source options that specify a data location. */
  private static final Pattern SOURCE_OPTIONS =
      Pattern.compile("paths?|url", Pattern.CASE_INSENSITIVE);

  /** Matches the classes of Hive's formats that read only the files in their table's directory. */
  private static final Pattern HIVE_FORMATS =
      Pattern.compile(
          "org\\.apache\\.hadoop\\.(mapred\\.(Text|SequenceFile)|hive\\.ql\\.io\\."
              + "(RCFile|avro\\.AvroContainer|orc\\.Orc|parquet\\.MapredParquet))InputFormat");

  /** Matches the table and schema properties that specify a file location. */
  private static final Pattern PLACES =
      Pattern.compile("(metadata_)?location|write\\..+\\.path", Pattern.CASE_INSENSITIVE);

  /** What a statement does at a path. A home directory allows only the uses of plain files. */
  private enum Use {
    READ_PLAIN,
    WRITE_PLAIN,
    OTHER;

    Use in(Source format) {
      return HomeDirectories.isPlainFormat(format.name()) ? this : OTHER;
    }

    Use in(Class<?> format) {
      return HomeDirectories.isPlainFormat(format) ? this : OTHER;
    }
  }

  private final SparkSession session;
  private final RequiredPrivileges privileges;

  /** How the command completes its paths; null for the session's default. */
  private Locations locations;

  /** The directory of the managed table whose partitions the command places; otherwise null. */
  private Securable tableDirectory;

  /** What the command does at the location of its storage. */
  private Use storageUse = Use.OTHER;

  PathPrivileges(SparkSession session, RequiredPrivileges privileges) {
    this.session = session;
    this.privileges = privileges;
  }

  /** Returns an instance that completes paths as Spark does for this command. */
  PathPrivileges forCommand(LogicalPlan command) {
    PathPrivileges paths = new PathPrivileges(session, privileges);
    paths.selectLocations(command);
    if (command instanceof InsertIntoDataSourceDirCommand insert) {
      paths.storageUse = Use.WRITE_PLAIN.in(Source.named(insert.provider(), session));
    }
    return paths;
  }

  private void selectLocations(LogicalPlan command) {
    TableIdentifier partitioned = null;
    if (command instanceof AlterTableAddPartitionCommand add
        && add.partitionSpecsAndLocs().exists(it -> it._2().isDefined())) {
      partitioned = add.tableName();
    } else if (command instanceof AlterTableSetLocationCommand set
        && set.partitionSpec().isDefined()) {
      partitioned = set.tableName();
    } else if (CommandTable.named(command.nodeName()).has(Trait.SCHEMA_LOCATION)) {
      locations = Locations.below(new Path(session.sessionState().conf().warehousePath()));
    }
    if (NodeField.IS_LOCAL.isSetIn(command)) {
      locations = Locations.LOCAL;
    }
    if (partitioned != null) {
      try {
        CatalogTable table = session.sessionState().catalog().getTableMetadata(partitioned);
        Path directory = new Path(table.location());
        locations = Locations.below(directory);
        tableDirectory =
            table.tableType() == CatalogTableType.MANAGED()
                ? Securable.path(directory.toString())
                : null;
      } catch (AnalysisException missing) {
        throw Errors.throwUnchecked(missing);
      }
    }
  }

  /** Adds the privileges for a reader of a source that is in no catalog. Touches no data. */
  public void addRead(
      String format, List<String> paths, java.util.Map<String, String> options, Caller caller) {
    addSource(format, paths, options, Use.READ_PLAIN, caller);
  }

  /** Like {@link #addRead}, for a writer. Its path is no pattern. */
  public void addWrite(
      String format, List<String> paths, java.util.Map<String, String> options, Caller caller) {
    addSource(format, paths, options, Use.WRITE_PLAIN, caller);
  }

  /** Like {@link #addWrite}, for a stream. It keeps a log beside its files. */
  public void addSink(
      String format, List<String> paths, java.util.Map<String, String> options, Caller caller) {
    addSource(format, paths, options, Use.OTHER, caller);
  }

  private void addSource(
      String format,
      List<String> paths,
      java.util.Map<String, String> options,
      Use use,
      Caller caller) {
    Source source = Source.named(format, session);
    SourceAdapter adapter = source.adapter();
    if (adapter == SourceAdapter.NOT_INSTALLED) {
      privileges.needCodeTo(
          "use the data source '" + format + "', which is in no jar of the server",
          "Unless the name is wrong, it is a source in Python or in an uploaded jar",
          caller);
    } else if (adapter.needsGrantOnName()) {
      privileges.need(Privilege.PATH, source.securable(), caller);
    }
    List<String> data = new ArrayList<>();
    paths.forEach(path -> data.addAll(adapter.locations("path", path)));
    withOptionsOfSession(source, options)
        .forEach(
            (key, value) -> {
              data.addAll(adapter.locations(key.toLowerCase(Locale.ROOT), value));
              if (adapter.configuresHadoop()) {
                addOption(key, value, caller);
              } else {
                addReferences(key, value, caller);
              }
            });
    for (String location : data) {
      if (adapter == SourceAdapter.JDBC) {
        addPath(location, caller);
      } else {
        boolean isPattern = use == Use.READ_PLAIN && adapter == SourceAdapter.FILES;
        addFile(location, isPattern, use.in(source), caller);
      }
    }
    addBasePath(options, data, caller);
  }

  /**
   * Requires PATH on {@code basePath}, because Spark checks whether it exists. An ancestor of a
   * data path is exempt, since its existence reveals nothing.
   */
  public void addBasePath(java.util.Map<?, ?> options, List<String> data, Caller caller) {
    options.forEach(
        (key, value) -> {
          if (key.toString().equalsIgnoreCase("basePath")
              && value instanceof String base
              && data.stream().noneMatch(path -> contains(base, path))) {
            addFile(base, caller);
          }
        });
  }

  private java.util.Map<String, String> withOptionsOfSession(
      Source source, java.util.Map<String, String> options) {
    java.util.Map<String, String> all = new LinkedHashMap<>(options);
    all.values().removeIf(Objects::isNull);
    String prefix = "spark.datasource." + source.name() + ".";
    CollectionConverters.asJava(session.sessionState().conf().getAllConfs())
        .forEach(
            (key, value) -> {
              if (key.startsWith(prefix)) {
                all.putIfAbsent(key.substring(prefix.length()), value);
              }
            });
    return all;
  }

  private static boolean contains(String directory, String path) {
    return (Securable.path(path).fullName() + "/")
        .startsWith(Securable.path(directory).fullName() + "/");
  }

  /** Requires PATH on a file or directory, which may be relative to Hadoop's working directory. */
  public void addFile(String path, Caller caller) {
    addFile(path, false, Use.OTHER, caller);
  }

  /** Like {@link #addFile}, for a request that only lists files. */
  public void addPlainFiles(String path, Caller caller) {
    addFile(path, false, Use.READ_PLAIN, caller);
  }

  private void addFile(String text, boolean isPattern, Use use, Caller caller) {
    addVariables(text, caller);
    try {
      Path path = new Path(text);
      boolean isRelative = !path.isAbsolute() && path.toUri().getAuthority() == null;
      if (isRelative) {
        path =
            new Path(
                FileSystem.get(session.sparkContext().hadoopConfiguration()).getWorkingDirectory(),
                path);
      }
      boolean hasLog = use == Use.READ_PLAIN && hasLogInHome(path, caller);
      for (Path root : isPattern ? Globs.roots(path) : List.of(path)) {
        for (Securable object : sessionLocations().complete(root.toString())) {
          if (isRelative
              && !Grants.current().allows(new RequiredPrivilege(caller, Privilege.PATH, object))) {
            // Name only the relative path. The full path would reveal the server's working
            // directory.
            privileges.need(
                Privilege.OWN,
                Securable.forbiddenAction(
                    "use the relative path '" + text + "'",
                    "No grant of PATH covers it. Write the absolute path to see which grant is"
                        + " needed."),
                caller);
          } else {
            need(object, hasLog ? Use.OTHER : use, caller);
          }
        }
      }
    } catch (IOException | IllegalArgumentException invalid) {
      privileges.refuse(
          "use the path '"
              + text
              + "', because it is not valid or can match files in other directories",
          caller);
    }
  }

  /**
   * Returns whether a directory in the caller's home has the log of a stream, which was put there
   * without Libra. Even the analysis would open the files that the log names.
   */
  private boolean hasLogInHome(Path path, Caller caller) throws IOException {
    Path log = new Path(path, FileStreamSink.metadataDir());
    if (!HomeDirectories.current().allowsReading(caller, Securable.path(path.toString()))) {
      return false;
    }
    FileSystem files = log.getFileSystem(session.sparkContext().hadoopConfiguration());
    try {
      return files.getFileStatus(path).isDirectory() && files.exists(log);
    } catch (FileNotFoundException missing) {
      return false;
    }
  }

  private void need(Securable path, Use use, Caller caller) {
    HomeDirectories homes = HomeDirectories.current();
    if ((use == Use.READ_PLAIN && homes.allowsReading(caller, path))
        || (use == Use.WRITE_PLAIN && homes.allowsWriting(caller, path))) {
      privileges.markHomeAsUsed();
    } else {
      privileges.need(Privilege.PATH, path, caller);
    }
  }

  private void addVariables(String path, Caller caller) {
    if (Environment.hasReference(path)) {
      needEnvironment("the path '" + path + "'", caller);
    }
  }

  /** Checks the columns that a node reads from files, or that it may write to files. */
  void addColumnsOfFiles(LogicalPlan node, Caller caller) {
    if (!Grants.current().requiresPrivilegeCheck(caller)) {
      return;
    }
    if (node instanceof LogicalRelation
        || node instanceof HiveTableRelation
        || node instanceof DataSourceV2Relation) {
      addColumns(node.schema(), caller);
    } else if (node instanceof WriteToStream stream) {
      addColumns(stream.inputQuery().schema(), caller);
    } else if (node instanceof CreateTempViewUsing view && view.userSpecifiedSchema().isDefined()) {
      addColumns(view.userSpecifiedSchema().get(), caller);
    } else if (node instanceof Command) {
      for (NodeField field : List.of(NodeField.QUERY, NodeField.SOURCE, NodeField.SOURCE_TABLE)) {
        if (field.of(node) instanceof LogicalPlan rows && rows.resolved()) {
          addColumns(rows.schema(), caller);
        }
      }
    }
  }

  /** Checks the schema of a file, which Spark passes through Hadoop's configuration. */
  public void addColumns(StructType schema, Caller caller) {
    if (Environment.isReadBySchema(schema, session)) {
      needEnvironment("the name or comment of a column", caller);
    }
    addDefaults(schema, caller);
  }

  /** Checks the default values in the schema of a file or parser. */
  public void addDefaults(DataType schema, Caller caller) {
    if (ColumnDefaults.mayHaveEffects(schema)) {
      privileges.needCodeTo(
          "use this default value in the metadata of a column",
          "Its functions can read files or load classes",
          caller);
    }
  }

  private void needEnvironment(String where, Caller caller) {
    privileges.refuseCodeOfOthers(caller);
    Environment.missingToRead(where, caller)
        .forEach(it -> privileges.need(it.privilege(), it.object(), caller));
  }

  /** Checks the options of a new table. A catalog can also store them as its properties. */
  void addTableOptions(Map<?, ?> options, Caller caller) {
    addSourceOptions(options, caller);
    addLocations(options, PLACES, caller);
  }

  /**
   * Adds the PATH privileges for the locations in {@code storage} that differ from the existing
   * ones in {@code known}.
   */
  void addStorage(CatalogStorageFormat storage, CatalogStorageFormat known, Caller caller) {
    if (!storage.locationUri().equals(known.locationUri())) {
      OptionConverters.toJava(storage.locationUri())
          .ifPresent(it -> addPath(CatalogUtils.URIToString(it), storageUse, caller));
    }
    if (!storage.properties().equals(known.properties())) {
      addSourceOptions(
          storage.properties(),
          OptionConverters.toJava(storage.locationUri()).map(CatalogUtils::URIToString).stream()
              .toList(),
          caller);
    }
    if (!storage.inputFormat().equals(known.inputFormat())) {
      addInputFormat(storage, caller);
    }
  }

  private void addInputFormat(CatalogStorageFormat storage, Caller caller) {
    if (storage.inputFormat().exists(format -> !HIVE_FORMATS.matcher(format).matches())) {
      privileges.needCode(caller);
    }
  }

  /** The new table gets the format and the options of the old one, with any URL and password. */
  void addCopiedStorage(CreateTableLikeCommand like, Caller caller) {
    CatalogTable source = storedTable(like.sourceTable());
    if (source == null
        || source.viewText().isDefined()
        || like.fileFormat().inputFormat().isDefined()) {
      return;
    }
    String provider = like.provider().orElse(source::provider).getOrElse(() -> "hive");
    addExternalData(source, provider, "copy", caller);
    // Check the source's format too: a copy in another format keeps the password, and its owner
    // could give it another URL.
    addExternalData(source, source.provider().getOrElse(() -> "hive"), "copy", caller);
    // The entry of an Iceberg table has a placeholder for a format.
    if (provider.equalsIgnoreCase("hive")
        && !source.storage().inputFormat().contains("org.apache.hadoop.mapred.FileInputFormat")) {
      addInputFormat(source.storage(), caller);
    }
  }

  /** A stored option such as {@code dbtable} can point a table at other data. */
  void addChangedStorage(AlterTableSerDePropertiesCommand alter, Caller caller) {
    CatalogTable table = storedTable(alter.tableName());
    if (table == null || table.provider().isEmpty() || alter.serdeProperties().isEmpty()) {
      return;
    }
    List<String> harmless =
        Source.named(table.provider().get(), session).adapter().harmlessOptions();
    if (alter
        .serdeProperties()
        .get()
        .keys()
        .exists(key -> harmless.stream().noneMatch(key::equalsIgnoreCase))) {
      addExternalData(table, table.provider().get(), "change", caller);
    }
  }

  /** Returns null if there is no such table, or no check that would need it. */
  private CatalogTable storedTable(TableIdentifier name) {
    return Grants.current().requiresPrivilegeCheck(Caller.current())
            && !session.sessionState().catalog().isTempView(name)
        ? TableEntries.load(name, session)
        : null;
  }

  /** Requires what the creator of a table needs for data that is not in the table's directory. */
  private void addExternalData(CatalogTable table, String provider, String verb, Caller caller) {
    addProvider(provider, caller);
    if (Source.named(provider, session).adapter() == SourceAdapter.JDBC
        && table
            .storage()
            .properties()
            .exists(
                it ->
                    it._1().equalsIgnoreCase("url")
                        && !Grants.current()
                            .allows(
                                new RequiredPrivilege(
                                    caller, Privilege.PATH, Securable.path(it._2()))))) {
      // The usual refusal would show the URL, which can have a password.
      privileges.need(
          Privilege.OWN,
          Securable.forbiddenAction(
              verb + " the options of the JDBC table " + table.qualifiedName(),
              "That needs PATH on the URL of its database."),
          caller);
    }
  }

  /**
   * Requires the PATH privilege on a whole data source, such as Kafka, if the source has no path or
   * URL that could be checked instead.
   */
  void addProvider(String name, Caller caller) {
    Source source = Source.named(name, session);
    if (!source.hasKnownLocation()) {
      privileges.need(Privilege.PATH, source.securable(), caller);
    }
  }

  /** Adds the files of a resolved reader. Spark has completed its paths, and expanded globs. */
  void addListedFiles(FileIndex files, Class<?> format, Caller caller) {
    Use use = files instanceof MetadataLogFileIndex ? Use.OTHER : Use.READ_PLAIN.in(format);
    CollectionConverters.asJava(files.rootPaths())
        .forEach(path -> need(Securable.path(path.toString()), use, caller));
  }

  /** Adds the directory of a write that has no table. */
  void addOutput(FileInsert write, Caller caller) {
    Use use = Use.WRITE_PLAIN.in(write.insert().fileFormat().getClass());
    addPath(write.directory().toString(), use, caller);
  }

  /** Requires PATH on a location in DDL or in an option, or on the URL of a database. */
  public void addPath(String url, Caller caller) {
    addPath(url, Use.OTHER, caller);
  }

  private void addPath(String url, Use use, Caller caller) {
    addVariables(url, caller);
    for (Securable object : (locations == null ? sessionLocations() : locations).resolve(url)) {
      // The owner of a managed table needs no grant for the table's own directory.
      if (tableDirectory == null
          || !object.grantKeysOfSelfAndParents().contains(tableDirectory.grantKey())) {
        need(object, use, caller);
      }
    }
  }

  private Locations sessionLocations() {
    String own = session.sessionState().conf().getConfString("fs.defaultFS", null);
    return own == null ? Locations.ofServer() : Locations.ofServer().and(own);
  }

  void addSourceOptions(Map<?, ?> options, Caller caller) {
    addSourceOptions(options, List.of(), caller);
  }

  private void addSourceOptions(Map<?, ?> options, List<String> location, Caller caller) {
    addBasePath(CollectionConverters.asJava(options), location, caller);
    addLocations(options, SOURCE_OPTIONS, caller);
    addNewOptions(options, Option.empty(), caller);
  }

  /** Checks new properties of a table, view or schema. Some formats use them as options. */
  void addProperties(Map<?, ?> properties, Option<CatalogTable> known, Caller caller) {
    addLocations(properties, PLACES, caller);
    addNewOptions(properties, known, caller);
  }

  /** Checks the options of a reader or writer, apart from those that its table has itself. */
  void addNewOptions(Map<?, ?> options, Option<CatalogTable> table, Caller caller) {
    for (var option : CollectionConverters.asJava(options).entrySet()) {
      String key = option.getKey().toString();
      Function1<Tuple2<String, String>, Object> isEqual =
          it -> it._1().equalsIgnoreCase(key) && it._2().equals(option.getValue());
      if (!table.exists(
          it -> it.storage().properties().exists(isEqual) || it.properties().exists(isEqual))) {
        addOption(key, String.valueOf(option.getValue()), caller);
      }
    }
  }

  /** Adds the privileges for the files and variables that the value of an option refers to. */
  public void addReferences(String key, String value, Caller caller) {
    if (SourceAdapter.namesFile(key)) {
      addPath(value, caller);
      // Some sources take the value for a URL, and decode it or cut it off.
      addPath(
          value
              .replaceAll("(?i)%2e", ".")
              .replaceAll("(?i)%2f", "/")
              .replaceFirst("(?s)[?#].*", ""),
          caller);
    } else if (SourceAdapter.needsCode(key, value)) {
      privileges.needCodeTo(
          "use this value of the option " + key, "It can read any file of the server", caller);
    } else if (Environment.isReadByOption(key, value)) {
      needEnvironment("the option " + key, caller);
    }
  }

  /** Checks an option that Spark may copy into Hadoop's configuration. */
  public void addOption(String key, String value, Caller caller) {
    addReferences(key, value, caller);
    if (SourceAdapter.namesFile(key)) {
      return;
    }
    SettingRules.Verdict verdict = SettingRules.ofOption(key);
    if (key.startsWith(CatalogTable.VIEW_PREFIX())) {
      privileges.refuse(
          "set the property " + key + ", which is part of a view's definition", caller);
    } else if (verdict.access() == SettingRules.Access.LOCKED && !key.startsWith("spark.")) {
      privileges.refuse("use the option " + key + ", which " + verdict.reason(), caller);
    }
  }

  private void addLocations(Map<?, ?> settings, Pattern keys, Caller caller) {
    CollectionConverters.asJava(settings)
        .forEach(
            (key, value) -> {
              if (keys.matcher(key.toString()).matches()) {
                addPath(value.toString(), caller);
              }
            });
  }
}
