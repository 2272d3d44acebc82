package org.libra.spark.resultcache;

import java.util.HashMap;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.classic.SparkSession;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Selects the settings that are part of a result key.
 *
 * <p>Spark passes all settings of a session on to Hadoop, to file formats and to file systems. So a
 * setting that is not known here is part of the key.
 */
final class KeySettings {
  /**
   * The settings that differ between equal servers, Delta's record of a session's last commit, and
   * the switch for the result cache itself.
   */
  private static final Pattern IGNORED_SETTINGS =
      Pattern.compile(
          "spark[.](app[.](id|name|startTime|submitTime|attempt[.]id|initial[.].*)"
              + "|driver[.](host|port|bindAddress|appUIAddress)|ui[.](port|proxyBase)"
              + "|connect[.](grpc[.]binding[.].*|authenticate[.]token)"
              // The plug-in derives these from the usable heap, which varies with the collector.
              + "|connect[.]execute[.]reattachable[.]observerRetryBufferSize"
              + "|sql[.]codegen[.]cache[.]maxEntries"
              + "|kubernetes[.](driver[.](pod[.]name|label[.].*)|executor[.]podNamePrefix)"
              + "|databricks[.]delta[.]lastCommitVersionInSession"
              // A pool's values are part of the key, but the id of its settings is not.
              + "|libra[.]poolSettings"
              + "|.*Env[.]SPARK_LIBRA_SECRET"
              + "|yarn[.]app[.].*|.*AmIpFilter[.].*|local[.]dir|libra[.]resultCache[.]enabled)");

  /**
   * Pools, tags, descriptions, and variables: names without a dot. Only Hive's reader for ORC has a
   * setting without a dot. Where the text of a query uses one of them, the plan has its value.
   */
  private static final Pattern LABELS_AND_VARIABLES =
      Pattern.compile(
          "libra[.](pool|tags)|spark[.](job[.]description|(sql[.]thriftserver[.])?scheduler[.]pool)"
              + "|(?!columns$)[^.]+");

  private KeySettings() {}

  /**
   * Returns the settings that can change the result of a query.
   *
   * <p>Spark and Hadoop replace <code>${name}</code> in a value when they read it. So a label or a
   * variable counts if a value may refer to it.
   *
   * @param planHasReference whether a text in the plan, such as an option of a table, has <code>${
   *     </code>
   */
  static Map<String, String> of(SparkSession session, boolean planHasReference) {
    Map<String, String> settings =
        new HashMap<>(CollectionConverters.asJava(session.sessionState().conf().getAllConfs()));
    settings.keySet().removeIf(IGNORED_SETTINGS.asMatchPredicate());
    if (planHasReference
        || settings.keySet().stream().noneMatch(LABELS_AND_VARIABLES.asMatchPredicate())) {
      return settings;
    }
    StringBuilder ofServer = new StringBuilder();
    for (Map.Entry<String, String> setting : settings.entrySet()) {
      if (hasReference(setting.getValue())) {
        // A user can build the name in a reference from other references.
        if (!setting.getValue().equals(session.sparkContext().conf().get(setting.getKey(), ""))) {
          return settings;
        }
        ofServer.append(setting.getValue());
      }
    }
    for (Map.Entry<String, String> setting : session.sparkContext().hadoopConfiguration()) {
      if (hasReference(setting.getValue())) {
        ofServer.append(setting.getValue());
      }
    }
    settings
        .keySet()
        .removeIf(
            name ->
                LABELS_AND_VARIABLES.matcher(name).matches()
                    && ofServer.indexOf("{" + name + "}") < 0
                    && ofServer.indexOf(":" + name + "}") < 0);
    return settings;
  }

  /** Returns the settings with which each session of a server begins. */
  static Map<String, String> ofServer(SparkConf conf) {
    return Stream.of(conf.getAll())
        .filter(it -> !IGNORED_SETTINGS.matcher(it._1()).matches())
        .collect(Collectors.toMap(it -> it._1(), it -> it._2()));
  }

  static boolean hasReference(String text) {
    return text.contains("${");
  }
}
