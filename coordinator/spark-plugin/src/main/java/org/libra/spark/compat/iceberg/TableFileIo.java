package org.libra.spark.compat.iceberg;

import java.util.HashMap;
import java.util.Map;
import org.apache.commons.lang3.StringUtils;
import org.libra.spark.compat.Reflection;

/**
 * Gives each table of a catalog with the user's identity the {@code FileIO} of its object store.
 *
 * <p>Iceberg's default chooses for each path, and falls back to Hadoop, which acts as Spark's own
 * user. But whoever may commit to a table can put any path into its manifests and properties.
 *
 * @param options the catalog's options, with those from its server
 */
record TableFileIo(String catalog, Map<String, String> options) {
  private static final String OPTION = "io-impl";
  private static final String PLANNING = "scan-planning-mode";

  /**
   * If the catalog's response is a loaded table, sets the FileIO class in its config. Returns the
   * response.
   */
  Object choose(Object answer) {
    if (!RestRequests.typeOf(answer).equals("LoadTableResponse")) {
      return answer;
    }
    Map<String, String> config =
        new HashMap<>(Reflection.<Map<String, String>>callGetterChain(answer, "config"));
    // A scan that the catalog's server plans creates another FileIO, from the catalog's options
    // alone.
    if ("server".equalsIgnoreCase(config.getOrDefault(PLANNING, options.get(PLANNING)))
        && mayUseHadoop(options.get(OPTION))) {
      throw refuse(
          "the catalog plans its scans. Set the option io-impl to the FileIO of the store");
    }
    if (mayUseHadoop(config.getOrDefault(OPTION, options.get(OPTION)))) {
      config.put(OPTION, classFor(Reflection.callGetterChain(answer, "tableMetadata", "location")));
      Reflection.write(answer, "config", config);
    }
    return answer;
  }

  private static boolean mayUseHadoop(String className) {
    return className == null || className.matches(".*(Hadoop|Resolving)FileIO");
  }

  private String classFor(String location) {
    return switch (StringUtils.substringBefore(location, ":")) {
      case "s3", "s3a", "s3n" -> "org.apache.iceberg.aws.s3.S3FileIO";
      case "abfs", "abfss", "wasb", "wasbs" -> "org.apache.iceberg.azure.adlsv2.ADLSFileIO";
      case "gs" -> "org.apache.iceberg.gcp.gcs.GCSFileIO";
      default ->
          throw refuse(
              "no storage key protects its location. With identity: user, a table must be in S3,"
                  + " Azure Storage or Google Cloud Storage");
    };
  }

  private RuntimeException refuse(String reason) {
    return new IllegalStateException(
        "Libra does not use this table of the catalog %s, because %s.".formatted(catalog, reason));
  }
}
