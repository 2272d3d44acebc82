package org.libra.spark.rights;

import java.util.Locale;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.CatalogUtils;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterTableAddPartitionCommand;
import org.apache.spark.sql.execution.command.AlterTableSetLocationCommand;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Locations;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;
import org.libra.spark.settings.SettingRules;
import scala.Function1;
import scala.Option;
import scala.Tuple2;
import scala.collection.immutable.Map;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/** Finds the rights that the paths, options and properties of a plan need. */
final class PathRights {

  /** Matches the data source options that specify a data location. */
  private static final Pattern SOURCE_OPTIONS =
      Pattern.compile("paths?|url", Pattern.CASE_INSENSITIVE);

  /** Matches the options that name another file or folder than that of the data. */
  private static final Pattern FILE_OPTIONS =
      Pattern.compile(
          "avro\\.?Schema\\.?Url|rowValidationXSDPath|sourceArchiveDir", Pattern.CASE_INSENSITIVE);

  /** Matches the classes of Hive's formats that read only the files in their table's folder. */
  private static final Pattern HIVE_FORMATS =
      Pattern.compile(
          "org\\.apache\\.hadoop\\.(mapred\\.(Text|SequenceFile)|hive\\.ql\\.io\\."
              + "(RCFile|avro\\.AvroContainer|orc\\.Orc|parquet\\.MapredParquet))InputFormat");

  /** Matches the table and schema properties that specify a file location. */
  private static final Pattern PLACES =
      Pattern.compile("(metadata_)?location|write\\..+\\.path", Pattern.CASE_INSENSITIVE);

  /**
   * The data sources that keep their data at a known location: the table's folder, or a path or URL
   * in the options. That location can be checked against PATH grants.
   */
  private static final Set<String> SOURCES_WITH_PLACE =
      Set.of(
          "avro",
          "binaryfile",
          "csv",
          "delta",
          "hive",
          "hudi",
          "iceberg",
          "jdbc",
          "json",
          "orc",
          "paimon",
          "parquet",
          "text",
          "xml");

  private final SparkSession session;
  private final RequiredRights rights;

  /** How the command completes its paths; null for the session's default. */
  private Locations locations;

  /** The folder of the managed table whose partitions the command places; otherwise null. */
  private Securable tableFolder;

  PathRights(SparkSession session, RequiredRights rights) {
    this.session = session;
    this.rights = rights;
  }

  /** Returns an instance that completes paths as Spark does for this command. */
  PathRights forCommand(LogicalPlan command) {
    PathRights paths = new PathRights(session, rights);
    paths.selectLocations(command);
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
    } else if (SparkClasses.SCHEMA_LOCATION_COMMANDS.contains(command.nodeName())) {
      locations = Locations.below(new Path(session.sessionState().conf().warehousePath()));
    }
    for (int i = 0; i < command.productArity(); i++) {
      if (command.productElementName(i).equals("isLocal") && (Boolean) command.productElement(i)) {
        locations = Locations.LOCAL;
      }
    }
    if (partitioned != null) {
      try {
        CatalogTable table = session.sessionState().catalog().getTableMetadata(partitioned);
        Path folder = new Path(table.location());
        locations = Locations.below(folder);
        tableFolder =
            table.tableType() == CatalogTableType.MANAGED()
                ? Securable.path(folder.toString())
                : null;
      } catch (AnalysisException missing) {
        throw Errors.throwUnchecked(missing);
      }
    }
  }

  /** Returns whether the data source of this name keeps its data at a path or URL. */
  static boolean hasKnownLocation(String source) {
    return SOURCES_WITH_PLACE.contains(source.toLowerCase(Locale.ROOT));
  }

  /** Checks the options of a new table. A catalog can also store them as its properties. */
  void addTableOptions(Map<?, ?> options, Caller caller) {
    addSourceOptions(options, caller);
    addLocations(options, PLACES, caller);
  }

  /**
   * Adds the PATH rights for the locations in {@code storage} that differ from the existing ones in
   * {@code known}.
   */
  void addStorage(CatalogStorageFormat storage, CatalogStorageFormat known, Caller caller) {
    if (!storage.locationUri().equals(known.locationUri())) {
      OptionConverters.toJava(storage.locationUri())
          .ifPresent(it -> addPath(CatalogUtils.URIToString(it), caller));
    }
    if (!storage.properties().equals(known.properties())) {
      addSourceOptions(storage.properties(), caller);
    }
    if (!storage.inputFormat().equals(known.inputFormat())
        && storage.inputFormat().exists(format -> !HIVE_FORMATS.matcher(format).matches())) {
      rights.needCode(caller);
    }
  }

  /**
   * Requires the PATH right on a whole data source, such as Kafka, if the source has no path or URL
   * that could be checked instead.
   */
  void addProvider(String name, Caller caller) {
    if (!hasKnownLocation(name)) {
      addPath("source:" + name.toLowerCase(Locale.ROOT), caller);
    }
  }

  void addCompletedPaths(Seq<Path> paths, Caller caller) {
    // Spark has completed these paths, and expanded their globs.
    CollectionConverters.asJava(paths)
        .forEach(path -> rights.need(Right.PATH, Securable.path(path.toString()), caller));
  }

  void addPath(String url, Caller caller) {
    for (Securable object : (locations == null ? sessionLocations() : locations).resolve(url)) {
      // The owner of a managed table needs no grant for the table's own folder.
      if (tableFolder == null
          || !object.grantKeysOfSelfAndParents().contains(tableFolder.grantKey())) {
        rights.need(Right.PATH, object, caller);
      }
    }
  }

  private Locations sessionLocations() {
    String own = session.sessionState().conf().getConfString("fs.defaultFS", null);
    return own == null ? Locations.ofServer() : Locations.ofServer().and(own);
  }

  void addSourceOptions(Map<?, ?> options, Caller caller) {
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

  void addOption(String key, String value, Caller caller) {
    SettingRules.Verdict verdict = SettingRules.ofOption(key);
    if (FILE_OPTIONS.matcher(key).matches()) {
      addPath(value, caller);
    } else if (key.startsWith(CatalogTable.VIEW_PREFIX())) {
      rights.refuse("set the property " + key + ", which is part of a view's definition", caller);
    } else if (verdict.access() == SettingRules.Access.LOCKED && !key.startsWith("spark.")) {
      rights.refuse("use the option " + key + ", which " + verdict.reason(), caller);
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
