package org.libra.spark.common;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.SparkConf;

/** Knows where Spark can have the credentials of S3, Azure Storage and Google Cloud Storage. */
public final class StoreCredentials {
  private static final String REDACTION_KEY = "spark.redaction.regex";
  private static final String SPARKS_PATTERN = "(?i)secret|password|token|access[.]?key";

  /** The secret settings of Hadoop's connectors and of Iceberg that Spark's pattern misses. */
  private static final String MORE_SECRETS =
      "|(?i:azure[.](account[.]key|sas[.]|encryption[.]encoded)"
          + "|adls[.](auth[.]shared-key|connection-string)"
          + "|account[.]private[.]key|(en|de)cryption[.-]key)";

  private static final Pattern KEY_SETTING =
      Pattern.compile(
          ".*(secret[.]key|secret-access-key|account[.](private[.])?key"
              + "|azure[.]sas[.](fixed[.]token|(?!token[.]).*[.]windows[.]net)"
              + "|fs[.](azure|gs)[.].*(client[.]secret|refresh[.]token(?![.]endpoint)|password)"
              + "|adls[.](sas-token|token)|gcs[.]oauth2[.]token)([.].*)?");

  private StoreCredentials() {}

  /** Returns the regular expression for the names of secret settings and options. */
  public static String secretNames(SparkConf conf) {
    String configured = conf.get(REDACTION_KEY, SPARKS_PATTERN);
    return configured.endsWith(MORE_SECRETS) ? configured : configured + MORE_SECRETS;
  }

  /** Makes Spark redact the keys of all stores in {@code SET}, in plans and in descriptions. */
  public static void redact(SparkConf conf) {
    conf.set(REDACTION_KEY, secretNames(conf));
  }

  /** Returns whether a setting or a variable holds a key itself, and not the name of a file. */
  public static boolean hasKey(SparkConf conf, Map<String, String> environment) {
    String variables =
        "AWS_SECRET_ACCESS_KEY AZURE_STORAGE_KEY AZURE_STORAGE_SAS_TOKEN AZURE_CLIENT_SECRET";
    return values(variables, environment).findAny().isPresent()
        || Arrays.stream(conf.getAll()).anyMatch(it -> KEY_SETTING.matcher(it._1()).matches());
  }

  /** Returns the files and directories with credentials that settings and variables name. */
  public static List<String> files(SparkConf conf, Map<String, String> environment) {
    String variables =
        "AWS_SHARED_CREDENTIALS_FILE AWS_CONFIG_FILE AWS_WEB_IDENTITY_TOKEN_FILE"
            + " AZURE_FEDERATED_TOKEN_FILE GOOGLE_APPLICATION_CREDENTIALS CLOUDSDK_CONFIG";
    Stream<String> inSettings =
        Arrays.stream(conf.getAllWithPrefix("spark.hadoop."))
            .filter(it -> it._1().matches(".*(json[.]keyfile|oauth2[.]token[.]file.*)"))
            .map(it -> it._2());
    return Stream.concat(values(variables, environment), inSettings).toList();
  }

  private static Stream<String> values(String names, Map<String, String> environment) {
    return Stream.of(names.split(" "))
        .map(name -> environment.getOrDefault(name, ""))
        .filter(value -> !value.isEmpty());
  }
}
