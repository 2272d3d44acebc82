package org.libra.spark.session.settings;

import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.Metadata;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.request.Caller;

/**
 * Finds the texts with which a user would read the server's environment variables or system
 * properties. They need the privilege CODE.
 *
 * <p>Spark replaces <code>${env:A}</code> and <code>${system:a}</code> in SQL and in settings.
 * Hadoop replaces <code>${env.A}</code> and <code>${a}</code> in all that Spark puts into its
 * configuration: settings, options, paths and the schemas of files. Hadoop repeats this, so it can
 * assemble a reference from harmless parts. Therefore no reference at all may reach it.
 */
public final class Environment {
  private static final Pattern DIRECT_REFERENCE = Pattern.compile("\\$\\{(env[:.]|system:)");

  private Environment() {}

  /** Returns whether Spark or Hadoop may replace a part of the text. The text may be null. */
  public static boolean hasReference(String text) {
    return text != null && text.contains("${") && text.indexOf("${") < text.lastIndexOf('}');
  }

  /** Returns whether an option or a table property may read the environment. */
  public static boolean isReadByOption(String key, String value) {
    // All keys that Hadoop reads have a dot. Others, such as a password, can have any text.
    return hasReference(value) && (key.contains(".") || DIRECT_REFERENCE.matcher(value).find());
  }

  /** Returns whether the name or the metadata of a column of a file may read the environment. */
  public static boolean isReadBySchema(StructType schema, SparkSession session) {
    return schema.existsRecursively(
        type ->
            type instanceof StructType struct
                && Stream.of(struct.fields())
                    .anyMatch(
                        it ->
                            it.name().contains("${") || isReadByMetadata(it.metadata(), session)));
  }

  /**
   * A comment may mention a variable that Hadoop does not know, or the table would be unreadable.
   */
  private static boolean isReadByMetadata(Metadata metadata, SparkSession session) {
    String text = metadata.isEmpty() ? "" : metadata.json();
    if (!hasReference(text)) {
      return false;
    }
    Configuration hadoop = session.sessionState().newHadoopConf();
    hadoop.set("libra.probe", text);
    return DIRECT_REFERENCE.matcher(text).find() || !hadoop.get("libra.probe").equals(text);
  }

  /** Returns whether the user has given a setting a reference. The operator's values are exempt. */
  public static boolean isReadBySetting(String key, String value, SparkSession session) {
    return hasReference(value) && !SessionSettings.isConfigured(key, value, session);
  }

  /** Returns whether Spark would replace references in the value that it shows for a key. */
  public static boolean isShownBy(String key, SparkSession session) {
    SQLConf conf = session.sessionState().conf();
    // Spark shows a session's own value as it is, but not that of a fallback key or of Hadoop.
    return !conf.contains(key)
        && (hasReference(conf.getConfString(key, null))
            || hasReference(session.sharedState().hadoopConf().getRaw(key)));
  }

  /**
   * Returns what the caller lacks to use a reference: nothing with CODE.
   *
   * @param where completes the phrase "the variable reference in …"
   */
  public static List<RequiredPrivilege> missingToRead(String where, Caller caller) {
    return RequiredPrivilege.missingWithoutCode(
        caller,
        "use the variable reference in " + where,
        "It can read the server's environment or system properties");
  }
}
