package org.libra.spark.storage;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ConfigResponse;
import org.apache.spark.connect.proto.KeyValue;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.SetCommand;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.ServerCall;
import scala.Tuple2;

/**
 * Ignores a session's attempt to set the commit protocol to Spark's default, and returns a warning.
 *
 * <p>Many programs set it out of habit, and the plug-in's protocols extend Spark's anyway. Any
 * other value is refused. This rule handles SQL {@code SET}; {@link WarningServerCall} handles
 * Spark Connect's Config requests.
 */
public final class IgnoreCommitProtocolSetting implements PlanRule {
  private static final Logger LOG = LoggerFactory.getLogger(IgnoreCommitProtocolSetting.class);
  private static final Map<String, String> DEFAULTS =
      Map.of(
          TableSettings.COMMIT_PROTOCOL_KEY,
              SQLConf.FILE_COMMIT_PROTOCOL_CLASS().defaultValueString(),
          TableSettings.STREAM_COMMIT_PROTOCOL_KEY,
              SQLConf.STREAMING_FILE_COMMIT_PROTOCOL_CLASS().defaultValueString());
  private static final String NOTICE =
      "ignored: all sessions use the server's commit protocol, so that no write loses rows";

  static boolean isSparksDefault(String key, String value) {
    return value.strip().equals(DEFAULTS.get(key))
        || (TableSettings.usesCloudCommitters()
            && key.equals(TableSettings.COMMIT_PROTOCOL_KEY)
            && value.strip().equals(TableSettings.CLOUD_COMMIT_PROTOCOL_CLASS));
  }

  /**
   * Sets the plug-in's commit protocol again if a batch program has changed it to Spark's default
   * with {@code conf.set}.
   */
  public static void undo(SparkSession session) {
    SQLConf conf = session.sessionState().conf();
    String key = TableSettings.COMMIT_PROTOCOL_KEY;
    if (TableSettings.usesLibraCommitProtocol()
        && isSparksDefault(key, conf.fileCommitProtocolClass())) {
      LOG.warn("{} is {}", key, NOTICE);
      conf.setConfString(key, TableSettings.COMMIT_PROTOCOL_CLASS);
    }
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!(plan instanceof SetCommand set) || set.kv().isEmpty()) {
      return plan;
    }
    Tuple2<String, scala.Option<String>> setting = set.kv().get();
    if (!setting._2().exists(value -> isSparksDefault(setting._1(), value))) {
      return plan;
    }
    return LocalRelation.fromExternalRows(
        set.output(), Plans.seq(List.of(RowFactory.create(setting._1(), NOTICE))));
  }

  /** Wraps a Spark Connect call, and adds a warning to its response for each ignored setting. */
  public static final class WarningServerCall<Q, A> extends SimpleForwardingServerCall<Q, A> {
    private final List<String> warnings = new ArrayList<>();

    public WarningServerCall(ServerCall<Q, A> call) {
      super(call);
    }

    @SuppressWarnings("unchecked")
    public Q withoutIgnoredSettings(Q message) {
      if (!(message instanceof ConfigRequest request) || !request.getOperation().hasSet()) {
        return message;
      }
      ConfigRequest.Builder changed = request.toBuilder();
      ConfigRequest.Set.Builder kept = changed.getOperationBuilder().getSetBuilder().clearPairs();
      for (KeyValue pair : request.getOperation().getSet().getPairsList()) {
        if (isSparksDefault(pair.getKey(), pair.getValue())) {
          warnings.add(pair.getKey() + " is " + NOTICE);
        } else {
          kept.addPairs(pair);
        }
      }
      return (Q) changed.build();
    }

    @Override
    @SuppressWarnings("unchecked")
    public void sendMessage(A message) {
      super.sendMessage(
          message instanceof ConfigResponse response
              ? (A) response.toBuilder().addAllWarnings(warnings).build()
              : message);
    }
  }
}
