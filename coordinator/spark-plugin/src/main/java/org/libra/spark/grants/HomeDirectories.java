package org.libra.spark.grants;

import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.commons.codec.digest.DigestUtils;
import org.apache.commons.lang3.StringUtils;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.internal.StaticSQLConf;
import org.libra.spark.catalog.objects.Locations;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.GuaranteeReport;
import org.libra.spark.request.Caller;
import org.libra.spark.storage.Directories;

/**
 * The directories in which users read and write plain files without a grant. A home is no grant of
 * PATH: logs, checkpoints and schema files can name other paths, and Spark would follow them.
 *
 * @param root the canonical URL of their parent; empty if there are no home directories
 * @param problem why the server's setting cannot be used; otherwise empty
 */
public record HomeDirectories(String root, String problem) {
  public static final String KEY = "spark.libra.homeDirectory";

  private static final String GUARANTEE = "Each user has a private home directory";

  /** The formats whose files name no other files. */
  private static final Set<String> PLAIN_FORMATS =
      Set.of(
          "avro", "binaryfile", "csv", "image", "json", "libsvm", "orc", "parquet", "text", "xml");

  /** Some readers take the names that they have listed for patterns, lists or URLs. */
  private static final String SPECIAL_CHARACTERS = "*?[]{}\\,:%#";

  /**
   * Matches the names that are safe as directory names. Some file systems ignore case, or a
   * trailing dot.
   */
  private static final Pattern PLAIN_NAME = Pattern.compile("[a-z0-9][a-z0-9._@-]{0,63}(?<!\\.)");

  /** Matches the settings of Spark and Hadoop that name a directory with the data of all users. */
  private static final Pattern DATA_KEYS =
      Pattern.compile(
          ".*\\.(warehouse(\\.dir)?|sharedDirectory|checkpointLocation|(checkpoint|eventLog)\\.dir)");

  private static volatile HomeDirectories current = new HomeDirectories("", "");

  /** Reads the setting of the process. That of a session never counts. */
  public static void configure(SparkContext context) {
    current = of(context.conf(), context.hadoopConfiguration());
  }

  public static HomeDirectories current() {
    return current;
  }

  static HomeDirectories of(SparkConf conf, Configuration hadoop) {
    String value = conf.get(KEY, "").strip();
    if (value.isEmpty()) {
      return new HomeDirectories("", "");
    }
    String problem;
    try {
      boolean isValid =
          Locations.isFile(value)
              && StringUtils.containsNone(new Path(value).toUri().getPath(), SPECIAL_CHARACTERS);
      problem =
          isValid
              ? overlap(value, conf, hadoop)
              : "is relative, or has one of the characters " + SPECIAL_CHARACTERS;
    } catch (IOException | IllegalArgumentException error) {
      problem = "cannot be checked: " + Errors.firstLine(error);
    }
    return problem.isEmpty()
        ? new HomeDirectories(Securable.path(value).fullName(), "")
        : new HomeDirectories("", KEY + " is '" + value + "', which " + problem);
  }

  /** A home above tables would expose them. Below a warehouse, a new table could take its place. */
  private static String overlap(String root, SparkConf conf, Configuration hadoop)
      throws IOException {
    Map<String, String> settings = new TreeMap<>(hadoop.getValByRegex("\\.warehouse\\.dir$"));
    settings.put(StaticSQLConf.WAREHOUSE_PATH().key(), conf.get(StaticSQLConf.WAREHOUSE_PATH()));
    Stream.of(conf.getAll()).forEach(it -> settings.put(it._1(), it._2()));
    String homes = comparable(root, hadoop);
    for (var setting : settings.entrySet()) {
      String value = setting.getValue();
      // The warehouse of a catalog can also be a name, such as an ARN.
      boolean isPath = Locations.isFile(value) || !(value.isBlank() || value.contains(":"));
      if (isPath && DATA_KEYS.matcher(setting.getKey()).matches()) {
        String other = comparable(value, hadoop);
        if (other.startsWith(homes) || homes.startsWith(other)) {
          return "overlaps the directory in " + setting.getKey();
        }
      }
    }
    return "";
  }

  private static String comparable(String directory, Configuration hadoop) throws IOException {
    Path path =
        Locations.isFile(directory)
            ? new Path(Securable.path(directory).fullName() + "/")
            : FileSystem.get(hadoop).makeQualified(new Path(directory));
    return Directories.nameInRegistry(path).toLowerCase(Locale.ROOT);
  }

  /** Returns a name of a directory that no other text gets. It never begins with an underscore. */
  public static String directoryName(String text) {
    if (PLAIN_NAME.matcher(text).matches()) {
      return text;
    }
    String readable = text.toLowerCase(Locale.ROOT).replaceAll("[^a-z0-9]", "");
    return StringUtils.left(readable, 31) + "~" + DigestUtils.sha256Hex(text).substring(0, 32);
  }

  /** Returns whether a home allows the data source with this short name, in lower case. */
  public static boolean isPlainFormat(String name) {
    return PLAIN_FORMATS.contains(name);
  }

  /** Returns whether a home allows this class of a file format, such as {@code CSVFileFormat}. */
  public static boolean isPlainFormat(Class<?> format) {
    String name = format.getSimpleName().toLowerCase(Locale.ROOT);
    return format.getName().startsWith("org.apache.spark.")
        && (name.equals("binaryfileformat") || isPlainFormat(name.replace("fileformat", "")));
  }

  /** Returns the URL of a user's home directory. */
  public Optional<String> homeOf(String user) {
    return directoryOf(user, "/");
  }

  /** Returns the directory of a user's managed checkpoints. It is in nobody's home. */
  public Optional<String> checkpointsOf(String user) {
    return directoryOf(user, "/_checkpoints/");
  }

  private Optional<String> directoryOf(String user, String infix) {
    return root.isEmpty() || StringUtils.isEmpty(user)
        ? Optional.empty()
        : Optional.of(root + infix + directoryName(user));
  }

  /** Returns whether the caller may read plain files at this path without a grant. */
  public boolean allowsReading(Caller caller, Securable path) {
    return namesBelow(homeOf(caller.name()), path, caller).isPresent();
  }

  /** Like {@link #allowsReading}, but excludes the home itself, and the names that logs have. */
  public boolean allowsWriting(Caller caller, Securable path) {
    return namesBelow(homeOf(caller.name()), path, caller)
        .filter(names -> !names.isEmpty() && names.stream().allMatch(HomeDirectories::isWritable))
        .isPresent();
  }

  private static boolean isWritable(String name) {
    return !Directories.isHidden(name) && StringUtils.containsNone(name, SPECIAL_CHARACTERS);
  }

  /** Returns whether this is one of the caller's managed checkpoints. */
  public boolean isCheckpointOf(Caller caller, String path) {
    return namesBelow(checkpointsOf(caller.name()), Securable.path(path), caller).isPresent();
  }

  /** Returns the steps from a directory down to a path. A read-only token gets no files. */
  private static Optional<List<String>> namesBelow(
      Optional<String> directory, Securable path, Caller caller) {
    return directory
        .filter(it -> path.kind() == Securable.Kind.PATH && !caller.hasReadOnlyToken())
        .filter(it -> (path.fullName() + "/").startsWith(it + "/"))
        .map(it -> List.of(StringUtils.split(path.fullName().substring(it.length()), '/')))
        .filter(names -> !names.contains(".."));
  }

  /** Returns advice on the caller's home for a permission error, with a trailing space; or "". */
  public String advice(List<RequiredPrivilege> missing, Caller caller) {
    List<Securable> paths =
        missing.stream()
            .filter(it -> it.caller().name().equals(caller.name()) && it.isGrantable())
            .map(RequiredPrivilege::object)
            .filter(it -> it.kind() == Securable.Kind.PATH && Locations.isFile(it.fullName()))
            .toList();
    if (paths.stream().anyMatch(it -> allowsReading(caller, it))) {
      return "A home directory holds only plain files: no tables, Delta or Iceberg logs, schema"
          + " files, checkpoints or output of streams (toTable needs no checkpointLocation). Write"
          + " below it, with names that do not begin with _ or . and have none of the characters "
          + SPECIAL_CHARACTERS
          + ". ";
    }
    return homeOf(caller.name())
        .filter(it -> !paths.isEmpty())
        .map(it -> "Plain files below your home directory " + it + " need no grant. ")
        .orElse("");
  }

  /** Returns what keeps the home directories from working, or from being private. */
  public List<GuaranteeReport> guaranteeReports(Grants grants) {
    if (!problem.isEmpty()) {
      String remedy = "choose a directory of its own (deploy/docs/home-directories.md)";
      return List.of(new GuaranteeReport(GUARANTEE, "off", problem, remedy));
    }
    if (root.isEmpty() || grants.mode != Grants.Mode.ON) {
      return List.of();
    }
    List<Securable> covering = Securable.path(root).grantKeysOfSelfAndParents();
    return grants.allGrants.stream()
        .filter(it -> covering.contains(it.object().grantKey()))
        .map(it -> it.principal() + " has PATH on " + it.object() + ", which covers all homes")
        .map(it -> new GuaranteeReport(GUARANTEE, "limited", it, "grant PATH on less"))
        .toList();
  }
}
