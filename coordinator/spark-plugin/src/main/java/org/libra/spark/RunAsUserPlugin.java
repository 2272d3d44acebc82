package org.libra.spark;

import static org.libra.spark.common.Errors.orThrow;

import java.util.Arrays;
import java.util.Map;
import org.apache.hadoop.security.Credentials;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.hadoop.yarn.security.AMRMTokenIdentifier;
import org.apache.spark.SparkContext;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.ExecutorPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.api.plugin.SparkPlugin;
import org.apache.spark.deploy.SparkHadoopUtil;
import org.apache.spark.scheduler.cluster.CoarseGrainedClusterMessages.UpdateDelegationTokens;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import org.libra.spark.common.HadoopLogin;
import org.libra.spark.launch.Threads;

/**
 * With {@code run-as: user}, gives the driver's tokens to the executors, whenever they change.
 * Spark does that only for tokens that it has got with a keytab, and never on Standalone.
 */
public final class RunAsUserPlugin implements SparkPlugin {
  private static final long POLL_MS = 1_000;

  @Override
  public DriverPlugin driverPlugin() {
    return new DriverPlugin() {
      private SparkContext context;

      @Override
      public Map<String, String> init(SparkContext context, PluginContext plugin) {
        checkIdentity(context);
        this.context = context;
        return Map.of();
      }

      /** Spark calls this once its scheduler has started. */
      @Override
      public void registerMetrics(String application, PluginContext plugin) {
        if (context.schedulerBackend() instanceof CoarseGrainedSchedulerBackend cluster) {
          Threads.startDaemon("libra-token-updates", () -> sendChanges(context, cluster));
        }
      }

      @Override
      public Object receive(Object request) {
        return tokens();
      }
    };
  }

  @Override
  public ExecutorPlugin executorPlugin() {
    return new ExecutorPlugin() {
      /**
       * Fetches the tokens before the executor's first task, because an executor misses updates
       * that are sent while it starts.
       */
      @Override
      public void init(PluginContext plugin, Map<String, String> settings) {
        if (!plugin.executorID().equals("driver")) {
          try {
            byte[] tokens = (byte[]) plugin.ask("tokens");
            SparkHadoopUtil.get().addDelegationTokens(tokens, plugin.conf());
          } catch (Exception error) {
            throw new IllegalStateException("cannot get the user's tokens from the driver", error);
          }
        }
      }
    };
  }

  /** A keytab in {@code spark-defaults.conf} or in a program's code would replace the user. */
  private static void checkIdentity(SparkContext context) {
    String user = orThrow(UserGroupInformation::getCurrentUser).getUserName();
    if (context.conf().contains("spark.kerberos.keytab") || !user.equals(HadoopLogin.USER)) {
      throw new IllegalStateException(
          "spark.launch.hadoop.run-as is user, so Spark must run as "
              + HadoopLogin.USER
              + " and have no login of its own; remove spark.kerberos.principal and"
              + " spark.kerberos.keytab");
    }
  }

  private static void sendChanges(SparkContext context, CoarseGrainedSchedulerBackend cluster) {
    byte[] sent = null;
    while (!context.isStopped()) {
      byte[] tokens = tokens();
      if (!Arrays.equals(tokens, sent)) {
        // On YARN the scheduler also tells the application master, which starts the executors.
        cluster.driverEndpoint().send(new UpdateDelegationTokens(tokens));
        sent = tokens;
      }
      Threads.sleep(POLL_MS);
    }
  }

  /** Returns the driver's tokens as a token file, without the one that only the driver may use. */
  private static byte[] tokens() {
    Credentials shared = new Credentials();
    orThrow(UserGroupInformation::getLoginUser)
        .getCredentials()
        .getTokenMap()
        .forEach(
            (alias, token) -> {
              if (!token.getKind().equals(AMRMTokenIdentifier.KIND_NAME)) {
                shared.addToken(alias, token);
              }
            });
    return SparkHadoopUtil.get().serialize(shared);
  }
}
