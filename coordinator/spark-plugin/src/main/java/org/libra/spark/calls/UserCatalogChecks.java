package org.libra.spark.calls;

import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.SSLException;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext$;
import org.libra.spark.catalog.UserCatalogSettings;
import org.libra.spark.catalog.UserCatalogSettings.Problem;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.identity.TokenClient;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.policies.Policy;
import org.libra.spark.protocol.GuaranteeReport;
import org.libra.spark.session.settings.OperatorSession;
import scala.jdk.javaapi.OptionConverters;

/** Checks the catalogs with the user's identity. No check has a user, so none logs in. */
public final class UserCatalogChecks {
  private static final String PAGE = " (deploy/docs/catalog-adapters.md)";
  private static final Duration TIMEOUT = Duration.ofSeconds(5);

  /** Matches the settings and environment variables that give Spark a storage key or role. */
  private static final Pattern STORAGE_LOGIN =
      Pattern.compile(
          "(.*\\.)?(AWS_(SECRET_ACCESS_KEY|ROLE_ARN|PROFILE|SHARED_CREDENTIALS_FILE|CONTAINER_CREDENTIALS_\\w+)"
              + "|AZURE_(CLIENT_SECRET|FEDERATED_TOKEN_FILE|STORAGE_KEY)|GOOGLE_APPLICATION_CREDENTIALS"
              + "|secret\\.key|secret-access-key|assumed?[.-]role\\.arn|json\\.keyfile|gcs\\.oauth2\\.token"
              + "|(account\\.key|account\\.oauth2\\.client\\.secret|sas-token|sas\\.fixed\\.token)(\\..*)?)");

  private UserCatalogChecks() {}

  /** Returns, for each such catalog, whether it alone decides who reads its tables. */
  public static List<GuaranteeReport> guarantees(
      SparkConf server, Map<String, String> environment) {
    List<GuaranteeReport> reports = new ArrayList<>();
    Map<String, String> all = OperatorSession.catalogSettings(server);
    for (String name : new TreeSet<>(UserCatalogs.names())) {
      String guarantee = "The catalog " + name + " decides for each user";
      UserCatalogSettings settings = UserCatalogSettings.of(name, all);
      Optional<Problem> refusal = settings.problem();
      List<Problem> problems =
          refusal
              .map(
                  it ->
                      List.of(
                          new Problem(
                              "Libra does not use it, because " + it.reason(), it.remedy())))
              .orElseGet(() -> limits(settings, all, storageLogins(server, environment)));
      problems.forEach(
          it ->
              reports.add(
                  new GuaranteeReport(
                      guarantee,
                      refusal.isPresent() ? "off" : "limited",
                      it.reason(),
                      it.remedy() + PAGE)));
      if (problems.isEmpty()) {
        reports.add(new GuaranteeReport(guarantee, "holds", "", ""));
      }
    }
    if (Grants.current().allPolicies.stream().anyMatch(Policy::isInUserCatalog)) {
      reports.add(
          new GuaranteeReport(
              Guarantees.PRIVILEGES,
              "limited",
              "a catalog with identity: user gives readers the keys to whole tables, so a policy"
                  + " there does not restrict code, batches or other engines",
              "give restricted users neither CODE nor a login of their own at the catalog" + PAGE));
    }
    return reports;
  }

  private static List<Problem> limits(
      UserCatalogSettings settings, Map<String, String> all, Set<String> logins) {
    String name = settings.name();
    if (settings.className() == null) {
      return List.of(
          new Problem(
              "this server has no catalog of that name",
              "set "
                  + UserCatalogSettings.PREFIX
                  + name
                  + ", or correct the name in libra.catalogs"));
    }
    List<Problem> limits = new ArrayList<>();
    if (Grants.current().mode != Grants.Mode.ON) {
      limits.add(
          new Problem(
              "authorization is not on, so a user's code could take the tokens of others",
              "set `authorization` to `on`"));
    }
    if (!logins.isEmpty()) {
      limits.add(
          new Problem(
              "Spark has a storage key or role of its own ("
                  + String.join(", ", logins)
                  + "). With it, PATH and CODE may reach the catalog's files, and Iceberg uses it"
                  + " if the catalog gives no key",
              "remove it, or deny it the catalog's buckets"));
    }
    for (String other : new TreeSet<>(all.keySet())) {
      Map<String, String> options = UserCatalogSettings.of(other, all).options();
      if (!UserCatalogs.isUserCatalog(other)
          && options.containsKey("uri")
          && Stream.of("uri", "warehouse")
              .allMatch(it -> Objects.equals(options.get(it), settings.options().get(it)))) {
        limits.add(
            new Problem(
                "the catalog " + other + " has the same tables with the service identity",
                "remove it, or set libra.catalogs." + other + ".identity to user"));
      }
    }
    long grants =
        Grants.current().allGrants.stream()
            .filter(it -> it.object().isInCatalog() && it.object().name().get(0).equals(name))
            .count();
    if (grants > 0) {
      limits.add(
          new Problem(
              "Libra's grants in it have no effect (" + grants + ")",
              "give these permissions in the catalog, and revoke them in Libra"));
    }
    return limits;
  }

  private static Set<String> storageLogins(SparkConf server, Map<String, String> environment) {
    Map<String, String> all = new TreeMap<>(environment);
    Stream.of(server.getAll()).forEach(it -> all.put(it._1(), it._2()));
    // Unlike the iterator, getValByRegex fills in variables, which may be empty.
    OptionConverters.toJava(SparkContext$.MODULE$.getActive())
        .ifPresent(
            context ->
                context
                    .hadoopConfiguration()
                    .getValByRegex("^" + STORAGE_LOGIN.pattern())
                    .forEach((key, value) -> all.put("spark.hadoop." + key, value)));
    all.entrySet()
        .removeIf(it -> it.getValue().isBlank() || !STORAGE_LOGIN.matcher(it.getKey()).matches());
    Set<String> logins = new TreeSet<>(all.keySet());
    if (environment.containsKey("HOME")
        && new File(environment.get("HOME"), ".aws/credentials").exists()) {
      logins.add("~/.aws/credentials");
    }
    return logins;
  }

  /** Returns why no user can reach a catalog; an empty text if nothing is known against it. */
  public static String probe(String name, SparkConf server) throws InterruptedException {
    UserCatalogSettings settings =
        UserCatalogSettings.of(name, OperatorSession.catalogSettings(server));
    Optional<Problem> refusal = settings.problem();
    if (refusal.isPresent()) {
      return "Libra does not use it, because "
          + refusal.get().reason()
          + "; "
          + refusal.get().remedy();
    }
    String uri = settings.options().getOrDefault("uri", "");
    // Skip a URI with variables or a proxy, and ignore TLS errors: only Iceberg's own client
    // resolves those, and knows which certificates it trusts.
    if (!uri.startsWith("env:")
        && !uri.contains("${")
        && !settings.options().containsKey("rest.client.proxy.hostname")) {
      Exception failure = failureOf(StringUtils.stripEnd(uri, "/") + "/v1/config");
      if (failure != null && !(failure instanceof SSLException)) {
        return settings.key("uri")
            + " gives no answer ("
            + failure.getClass().getSimpleName()
            + ")";
      }
    }
    List<String> failures = new ArrayList<>();
    for (String coordinator : UserCatalogs.coordinators()) {
      Exception failure = failureOf(coordinator + "/oauth/token");
      if (failure == null) {
        return "";
      }
      failures.add(coordinator + ": " + failure.getClass().getSimpleName());
    }
    return "no token endpoint answers (" + String.join(", ", failures) + ")";
  }

  /** Returns null after an answer with any status. */
  private static Exception failureOf(String url) throws InterruptedException {
    try {
      TokenClient.http()
          .send(
              HttpRequest.newBuilder(URI.create(url)).timeout(TIMEOUT).build(),
              HttpResponse.BodyHandlers.discarding());
      return null;
    } catch (IOException | IllegalArgumentException error) {
      return error;
    }
  }
}
