package org.libra.spark.launch;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;
import org.apache.commons.lang3.exception.ExceptionUtils;

/**
 * Why Hadoop has given no tokens, and what an operator can do.
 *
 * @param isRefusal the failure concerns this user, and a retry would not help
 */
public record TokenFailure(
    String problem,
    @JsonProperty("cure") String remedy,
    @JsonProperty("isRefusal") boolean isRefusal) {
  public static final String NO_KERBEROS = "hadoop.security.authentication is not kerberos";
  public static final String NO_USER_NAME = "has @ or /, so it is not a valid Hadoop user name";

  private static final int MAX_CHARS = 500;

  /** Java and Hadoop have no classes for these errors, so their messages are matched. */
  private record Cause(String messages, boolean isRefusal, String remedy) {}

  /**
   * The first match counts. In a remedy, {@code %1$s} is the principal, {@code %2$s} the keytab,
   * and {@code %3$s} the principal's short name.
   */
  private static final List<Cause> CAUSES =
      List.of(
          new Cause(
              "is not allowed to impersonate",
              true,
              "add the user to hadoop.proxyuser.%3$s.users or .groups in core-site.xml of HDFS,"
                  + " YARN and the metastore"),
          new Cause(
              "Unauthorized connection for super-user",
              true,
              "add this machine to hadoop.proxyuser.%3$s.hosts, and the user to .users or .groups,"
                  + " in core-site.xml of HDFS, YARN and the metastore"),
          new Cause(NO_USER_NAME, true, "use the same user names as in Hadoop"),
          new Cause(
              NO_KERBEROS,
              false,
              "set HADOOP_CONF_DIR of the coordinator to Hadoop's configuration"),
          new Cause(
              "Client not found in Kerberos database",
              false,
              "create the principal %1$s in the KDC, or correct spark.launch.hadoop.principal"),
          new Cause(
              "Unable to obtain password from user",
              false,
              "make %2$s readable, and check with `klist -k` that it has a key of %1$s"),
          new Cause(
              "Checksum failed|Pre-authentication information was invalid|Integrity check",
              false,
              "%2$s has an old key version of %1$s: write the current keys into it. No restart is"
                  + " needed"),
          new Cause(
              "Clock skew too great",
              false,
              "synchronize the clocks of this machine, the KDC and Hadoop, for example with NTP"),
          new Cause(
              "Server not found in Kerberos database",
              false,
              "correct the principals of the services in Hadoop's and Hive's configuration"),
          new Cause(
              "Can't get Kerberos realm|Cannot locate KDC",
              false,
              "name the realm and its KDC in /etc/krb5.conf, or add -Djava.security.krb5.conf=FILE"
                  + " to SPARK_SUBMIT_OPTS"),
          new Cause(
              "failure to login|LoginException",
              false,
              "start the KDC, and check its address in krb5.conf. Running statements continue until"
                  + " their tokens expire"),
          new Cause(
              "",
              false,
              "check that HDFS, YARN and the metastore run, and that this machine reaches them"));

  /** Explains an error of the token issuer, which has logged in with this principal and keytab. */
  public static TokenFailure of(Throwable error, String principal, String keytab) {
    String all = ExceptionUtils.getThrowableList(error).toString();
    Cause cause =
        CAUSES.stream()
            .filter(it -> Pattern.compile(it.messages()).matcher(all).find())
            .findFirst()
            .orElseThrow();
    String message =
        error.getMessage() == null ? ExceptionUtils.getRootCauseMessage(error) : error.getMessage();
    return new TokenFailure(
        StringUtils.abbreviate(message.lines().findFirst().orElse(""), MAX_CHARS),
        cause.remedy().formatted(principal, keytab, principal.split("[/@]")[0]),
        cause.isRefusal());
  }
}
