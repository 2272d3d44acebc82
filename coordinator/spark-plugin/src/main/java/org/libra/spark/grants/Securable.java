package org.libra.spark.grants;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.StringJoiner;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.libra.spark.protocol.GrantMessages;

/**
 * What a right is for.
 *
 * @param name the names from the catalog down, in lower case. A path has one: its URL. {@code CODE}
 *     has none
 * @param owner the user who created it; empty if nobody did, or if it is not known
 */
public record Securable(Kind kind, List<String> name, String owner) {
  public enum Kind {
    CATALOG,
    SCHEMA,
    TABLE,
    PATH,
    CODE,
    /** A command of Spark that no grant can allow. Only administrators run it. */
    COMMAND
  }

  private static final Pattern URL_OF_FILE = Pattern.compile("[A-Za-z][A-Za-z0-9+.-]*:/.*");
  public static final Securable ALL_CODE = new Securable(Kind.CODE, List.of(), "");

  public static Securable named(Kind kind, List<String> name, String owner) {
    // Each statement comes here, and a stream would take several times as long as the loop.
    String[] lowerCase = new String[name.size()];
    for (int i = 0; i < lowerCase.length; i++) {
      lowerCase[i] = name.get(i).toLowerCase(Locale.ROOT);
    }
    return new Securable(kind, List.of(lowerCase), owner == null ? "" : owner);
  }

  public static Securable table(CatalogPlugin catalog, Identifier identifier, String owner) {
    List<String> name = new ArrayList<>(List.of(catalog.name()));
    name.addAll(List.of(identifier.namespace()));
    name.add(identifier.name());
    return named(Kind.TABLE, name, owner);
  }

  /**
   * @param url a path, such as {@code s3a://bucket/folder}, or the URL of a database
   */
  public static Securable path(String url) {
    return new Securable(Kind.PATH, List.of(canonical(url)), "");
  }

  /** Data that has no path, such as the topics of Kafka. */
  public static Securable source(Object source) {
    return new Securable(Kind.PATH, List.of("source:" + source.getClass().getSimpleName()), "");
  }

  public static Securable command(String name) {
    return new Securable(Kind.COMMAND, List.of(name), "");
  }

  /** Returns the object of a grant that Libra has sent. */
  public static Securable of(GrantMessages.Grant grant) {
    Kind kind = Kind.valueOf(grant.kind());
    return kind == Kind.PATH ? path(grant.name().get(0)) : new Securable(kind, grant.name(), "");
  }

  /** The schema of a table, or the catalog of a schema. */
  public Securable parent() {
    Kind above = name.size() == 2 ? Kind.CATALOG : Kind.SCHEMA;
    return new Securable(above, name.subList(0, name.size() - 1), "");
  }

  /** The keys of all grants that can be for this: its own, and those of everything above it. */
  public List<List<String>> keys() {
    List<List<String>> keys = new ArrayList<>();
    if (kind == Kind.PATH) {
      String url = name.get(0);
      for (int end = url.length(); end > 0; end = url.lastIndexOf('/', end - 1)) {
        keys.add(List.of("", url.substring(0, end)));
      }
      return keys;
    }
    for (int parts = name.size(); parts > 0; parts--) {
      keys.add(name.subList(0, parts));
    }
    if (kind == Kind.CODE) {
      keys.add(List.of(""));
    }
    return keys;
  }

  /** The key of the grants for exactly this. */
  public List<String> key() {
    return keys().get(0);
  }

  /** The name as SQL has it, or the path. Empty for {@code CODE}. */
  public String fullName() {
    if (kind == Kind.PATH || kind == Kind.COMMAND) {
      return name.get(0);
    }
    StringJoiner parts = new StringJoiner(".");
    for (String part : name) {
      parts.add(quoted(part));
    }
    return parts.toString();
  }

  /** As in {@code GRANT … ON}, but tables without the word TABLE, and paths without quotes. */
  @Override
  public String toString() {
    return kind == Kind.CATALOG || kind == Kind.SCHEMA ? kind + " " + fullName() : fullName();
  }

  /** The name of a table, a user or the like, in backquotes if SQL needs them. */
  static String quoted(String part) {
    boolean isPlain = !part.isEmpty();
    for (char letter : part.toCharArray()) {
      isPlain &=
          (letter >= 'a' && letter <= 'z') || (letter >= '0' && letter <= '9') || letter == '_';
    }
    return isPlain ? part : "`" + part.replace("`", "``") + "`";
  }

  /** With scheme and host, and without a slash at the end. */
  private static String canonical(String url) {
    boolean isFile = url.startsWith("/") || URL_OF_FILE.matcher(url).matches();
    if (!isFile) {
      return url;
    }
    Configuration conf =
        SparkContext$.MODULE$
            .getActive()
            .map(SparkContext::hadoopConfiguration)
            .getOrElse(Configuration::new);
    String path =
        new Path(url).makeQualified(FileSystem.getDefaultUri(conf), new Path("/")).toString();
    return path.endsWith("/") ? path.substring(0, path.length() - 1) : path;
  }
}
