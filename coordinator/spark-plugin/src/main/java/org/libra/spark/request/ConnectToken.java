package org.libra.spark.request;

import java.util.Map;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.connect.config.Connect;
import org.libra.spark.compat.JdkInternals;
import org.libra.spark.compat.PrivateMembers;
import org.slf4j.LoggerFactory;

/**
 * Keeps the token of Spark's port away from sessions, which share the server's environment and get
 * a copy of its settings. The setting has only a reference that no copy can resolve.
 */
public final class ConnectToken {
  public static final String VARIABLE = "SPARK_CONNECT_AUTHENTICATE_TOKEN";
  static final String KEY = "spark.connect.authenticate.token";
  private static final String REFERENCE = "${libra:token}";

  private ConnectToken() {}

  /** Makes Spark Connect ask for this token. Call it before the port opens. */
  public static void set(SparkConf conf, String token) throws ReflectiveOperationException {
    PrivateMembers.reader(conf).bind("libra", Map.of("token", token));
    conf.set(KEY, REFERENCE);
    if (!conf.get(Connect.CONNECT_AUTHENTICATE_TOKEN()).contains(token)) {
      // Remove the setting, or the publicly known text of the reference would become the token.
      conf.remove(KEY);
      throw new IllegalStateException(
          "cannot hide the token: this version of Spark does not resolve a reference in " + KEY);
    }
  }

  /** Takes the token out of the environment. After a failure, {@link #isExposed} stays true. */
  public static void takeFromEnvironment(SparkConf conf) {
    String token = System.getenv(VARIABLE);
    if (token == null || conf.contains(KEY)) {
      return;
    }
    try {
      set(conf, token);
      JdkInternals.removeEnvironmentVariable(VARIABLE);
    } catch (ReflectiveOperationException | RuntimeException error) {
      LoggerFactory.getLogger(ConnectToken.class)
          .warn("{} stays in the environment", VARIABLE, error);
    }
  }

  /** Returns whether a token is in the settings or in the environment. */
  public static boolean isExposed(SparkConf conf) {
    return System.getenv(VARIABLE) != null || !conf.get(KEY, REFERENCE).equals(REFERENCE);
  }
}
