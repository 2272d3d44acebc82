package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Base64;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.connect.proto.Plan;
import org.libra.spark.calls.probes.ProbeMessages;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.CacheMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;
import org.sparkproject.connect.protobuf.TextFormat;

/** Sends probes as a coordinator does, in the session of a client. */
record ProbeRequests(ConnectServer.Client client) {
  private static final Pattern VERDICT = Pattern.compile("value: \"\\\\\"([a-z-]+)");

  /** The first probes of a JVM can run out of time, as can each probe on a busy machine. */
  private static final int MAX_TRIES = 10;

  ProbeRequests {
    // Any request opens the session.
    client.config("get_option { keys: 'any' }");
  }

  /** Returns the plan of an SQL text, or of a message after its type, as in requests.txt. */
  static Plan planOf(String request) {
    String[] parts = (request + " ").split(" ", 2);
    String text =
        switch (parts[0]) {
          case "Relation" -> "root { %s }";
          case "Catalog" -> "root { catalog { %s } }";
          case "MlRelation" -> "root { ml_relation { %s } }";
          case "Command" -> "command { %s }";
          case "MlCommand" -> "command { ml_command { %s } }";
          default -> null;
        };
    if (text != null) {
      return Errors.orThrow(() -> TextFormat.parse(text.formatted(parts[1]), Plan.class));
    }
    Plan.Builder plan = Plan.newBuilder();
    plan.getRootBuilder().getSqlBuilder().setQuery(request);
    return plan.build();
  }

  /** Returns the first verdict other than {@code unknown}, if there is one soon. */
  String verdictOf(String request) {
    return verdictOf(request, false, null);
  }

  String verdictOf(String request, boolean isAnalysis, CacheMessages.Request cache) {
    String verdict = "unknown";
    for (int tries = 0; tries < MAX_TRIES && verdict.equals("unknown"); tries++) {
      verdict = probeOnce(request, isAnalysis, cache);
    }
    return verdict;
  }

  String probeOnce(String request, boolean isAnalysis, CacheMessages.Request cache) {
    String plan = Base64.getEncoder().encodeToString(planOf(request).toByteArray());
    var argument = new ProbeMessages.Request("u", client.session(), plan, isAnalysis, cache);
    String call = Json.write(Map.of("call", "probe", "argument", argument));
    Metadata headers = new Metadata();
    headers.put(Protocol.PLUGIN_CALL_HEADER, String.valueOf(Protocol.VERSION));
    var attach = MetadataUtils.newAttachHeadersInterceptor(headers);
    String answer =
        new ConnectServer.Client(
                ClientInterceptors.intercept(client.channel(), attach), client.session())
            .config(
                "get_with_default { pairs { key: '%s' value: '%s' } }"
                    .formatted(Protocol.CALL_KEY, call));
    Matcher verdict = VERDICT.matcher(answer);
    assertTrue(verdict.find(), answer);
    return verdict.group(1);
  }
}
