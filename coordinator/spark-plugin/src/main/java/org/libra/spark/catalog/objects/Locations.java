package org.libra.spark.catalog.objects;

import java.net.URI;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;

/**
 * Completes the paths that users write, so that a privilege is checked in the file system that
 * Spark will use.
 *
 * @param bases the URLs against which Spark may resolve a path without a scheme
 * @param takesRelative whether Spark resolves a relative path against the bases too. Otherwise its
 *     meaning depends on the command and on the working directory, and it is refused
 */
public record Locations(List<Path> bases, boolean takesRelative) {
  /** The locations of a command with {@code LOCAL}, which uses the driver's disk. */
  public static final Locations LOCAL = new Locations(List.of(new Path("file:///")), false);

  private static final Pattern SCHEME = Pattern.compile("[A-Za-z][A-Za-z0-9+.-]*:");

  /** Matches a glob whose expansion can leave the directory in which its text begins. */
  private static final Pattern UNCONFINED_GLOB = Pattern.compile("(?s)\\\\[./]|\\{.*/.*\\}");

  /** Matches the scheme and host of an Azure container, in each of Azure's clouds. */
  private static final Pattern AZURE_CONTAINER =
      Pattern.compile(
          "(?i)^(?:abfs|wasb)s?://([^/@]+@[^/.@]+(?:\\.privatelink|\\.z\\d+)?)\\.(?:dfs|blob)\\."
              + "(core\\.(?:windows\\.net|chinacloudapi\\.cn|usgovcloudapi\\.net)|storage\\.azure\\.net)(?=/|$)");

  /**
   * Returns one spelling for all URLs of a file in Azure. An account serves the same files with two
   * protocols, each under its own host and schemes. Other URLs stay as they are.
   */
  public static String withOneAzureHost(String url) {
    Matcher container = AZURE_CONTAINER.matcher(url);
    return container.lookingAt()
        ? ("abfss://" + container.group(1) + ".dfs." + container.group(2)).toLowerCase(Locale.ROOT)
            + url.substring(container.end())
        : url;
  }

  /** Returns the locations of the server's default file system. */
  public static Locations ofServer() {
    return new Locations(List.of(new Path(defaultFileSystem().resolve("/"))), false);
  }

  /** Returns the locations below a directory, such as that of a table. */
  public static Locations below(Path directory) {
    return new Locations(List.of(directory), true);
  }

  /**
   * Adds a session's default file system. Spark uses it for most paths but not for all, so a user
   * needs the privilege both there and in the original base.
   */
  public Locations and(String fileSystem) {
    return new Locations(
        List.of(bases.get(0), new Path(URI.create(fileSystem).resolve("/"))), false);
  }

  /** Returns the objects on which a user needs PATH for a path, or for the URL of a database. */
  public List<Securable> resolve(String url) {
    boolean hasScheme = SCHEME.matcher(url).lookingAt();
    if (hasScheme && !isFile(url)) {
      // The URL of an embedded database has a path.
      return url.contains("/..")
          ? refused(url, "it leads to a parent directory")
          : List.of(Securable.path(url));
    }
    if (UNCONFINED_GLOB.matcher(url).find()) {
      return refused(url, "its pattern can match files in other directories");
    }
    if (!hasScheme && (url.isEmpty() || !(url.startsWith("/") || takesRelative))) {
      return refused(url, "it is relative");
    }
    return complete(url);
  }

  /** Returns the objects for a path that is no pattern. */
  public List<Securable> complete(String path) {
    return SCHEME.matcher(path).lookingAt()
        ? List.of(Securable.path(path))
        : bases.stream().map(base -> Securable.path(new Path(base, path).toString())).toList();
  }

  private static List<Securable> refused(String url, String reason) {
    return List.of(Securable.adminAction("use the path '" + url + "', because " + reason));
  }

  /** Returns whether this is an absolute path, with or without a scheme. */
  public static boolean isFile(String url) {
    return url.startsWith("/")
        || (SCHEME.matcher(url).lookingAt() && url.startsWith("/", url.indexOf(':') + 1));
  }

  /**
   * Returns a file's URL with scheme and host, and without a trailing slash. Other URLs stay as
   * they are.
   */
  static String canonical(String url) {
    return isFile(url) ? canonical(url, defaultFileSystem()) : url;
  }

  static String canonical(String file, URI defaultFileSystem) {
    Path path = new Path(file);
    String scheme = path.toUri().getScheme();
    // Qualify only paths of the default file system. Hadoop would add its host to other paths too.
    boolean isInDefault = scheme == null || scheme.equalsIgnoreCase(defaultFileSystem.getScheme());
    String url =
        (isInDefault ? path.makeQualified(defaultFileSystem, new Path("/")) : path).toString();
    return url.endsWith("/") ? url.substring(0, url.length() - 1) : url;
  }

  private static URI defaultFileSystem() {
    return FileSystem.getDefaultUri(
        SparkContext$.MODULE$
            .getActive()
            .map(SparkContext::hadoopConfiguration)
            .getOrElse(Configuration::new));
  }
}
