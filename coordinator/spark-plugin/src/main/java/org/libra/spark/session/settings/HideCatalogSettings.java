package org.libra.spark.session.settings;

import java.util.List;
import java.util.regex.Pattern;
import org.apache.spark.SparkConf;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ConfigResponse;
import org.apache.spark.connect.proto.KeyValue;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.SetCommand;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.ServerCall;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Hides the options of catalogs from all but administrators. Spark redacts only the secrets that it
 * knows by name. This rule handles SQL {@code SET}, and {@link InResponses} the Config requests.
 */
public record HideCatalogSettings(SparkSession session) implements PlanRule {
  private static final Pattern KEYS = SettingRules.glob("spark.sql.catalog.*.*");
  private static final String HIDDEN = "*********(redacted)";
  private static final String URL_WITH_SECRET =
      "(?i:(?<=jdbc:)\\S{0,2000}(?:password|pwd|token|secret|@)\\S*)";

  /** Returns whether the key is an option of a catalog. */
  public static boolean isHidden(String key) {
    return KEYS.matcher(key.trim()).matches();
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!(plan instanceof SetCommand set)
        || !set.kv().forall(it -> it._2().isEmpty() && isHidden(it._1()))
        || !Grants.current().restricts(Caller.current())) {
      return plan;
    }
    List<Row> rows =
        CollectionConverters.asJava(set.run(session)).stream()
            .map(row -> isHidden(row.getString(0)) ? RowFactory.create(row.get(0), HIDDEN) : row)
            .toList();
    return LocalRelation.fromExternalRows(set.output(), Plans.seq(rows));
  }

  /** Wraps a Spark Connect call, and hides the values in the response to a Config request. */
  public static final class InResponses<Q, A> extends SimpleForwardingServerCall<Q, A> {
    /** What Spark cuts off the keys of the response. Null if nothing must be hidden. */
    private String prefix;

    public InResponses(ServerCall<Q, A> call) {
      super(call);
    }

    /** Call this before Spark gets the request. */
    public void onRequest(Object message, Caller caller) {
      if (message instanceof ConfigRequest request
          && !request.getOperation().hasIsModifiable()
          && Grants.current().restricts(caller)) {
        prefix = request.getOperation().getGetAll().getPrefix();
      }
    }

    @Override
    @SuppressWarnings("unchecked")
    public void sendMessage(A message) {
      super.sendMessage(
          prefix != null && message instanceof ConfigResponse it ? (A) hide(it) : message);
    }

    private ConfigResponse hide(ConfigResponse response) {
      ConfigResponse.Builder changed = response.toBuilder();
      for (KeyValue.Builder pair : changed.getPairsBuilderList()) {
        if (pair.hasValue() && isHidden(prefix + pair.getKey())) {
          pair.setValue(HIDDEN);
        }
      }
      return changed.build();
    }
  }

  /**
   * Makes Spark redact a JDBC URL that has a secret, besides what the operator has it redact. The
   * errors of a JDBC catalog quote its URL, and a coordinator can add such a catalog at any time.
   */
  public static void redactUrls(SparkConf server) {
    String key = "spark.redaction.string.regex";
    String present = server.get(key, "");
    if (!present.contains(URL_WITH_SECRET)) {
      server.set(key, present.isEmpty() ? URL_WITH_SECRET : URL_WITH_SECRET + "|" + present);
    }
  }
}
