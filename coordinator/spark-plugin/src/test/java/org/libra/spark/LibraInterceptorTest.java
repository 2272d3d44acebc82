package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ConfigResponse;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.apache.spark.sql.classic.SparkSession;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.CallRequest;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.usage.OperationTracker;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.MethodDescriptor;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

class LibraInterceptorTest {
  private static final String VERSION = String.valueOf(Protocol.VERSION);

  /** These tests run without Spark. An earlier test of this JVM may have stopped its own. */
  @BeforeAll
  static void forgetStoppedContext() throws IllegalAccessException {
    FieldUtils.writeStaticField(DriverContext.class, "last", null, true);
  }

  @Test
  void requestsAreRefusedUntilSparkHasStarted() {
    SparkSession.clearDefaultSession();
    assertEquals(List.of("Libra's rules are not in Spark yet"), execute(VERSION));
  }

  @Test
  void onlyCallsAndStatementsOfTheSameProtocolAreServed() {
    assertEquals("[]", ask(VERSION, "take-missing-privileges").get(0));
    String refusal =
        "LIBRA_PLUGIN_MISMATCH: Libra's plug-in speaks protocol 10, but the coordinator speaks"
            + " protocol %s: start Spark with the plug-in of the coordinator's release.";
    for (String other : List.of("9", "11", "x")) {
      assertEquals(List.of(refusal.formatted(other)), ask(other, "take-missing-privileges"));
      assertEquals(List.of(refusal.formatted(other)), execute(other));
    }
  }

  @Test
  void anInvalidPluginCallReturnsADescriptiveError() {
    assertEquals(
        List.of("java.lang.IllegalArgumentException: unknown call: other"), ask(VERSION, "other"));
    assertEquals(
        List.of("java.io.IOException: expected OperationKey, but got null"),
        ask(VERSION, "stopped-write"));
  }

  /**
   * Makes a call as a coordinator with this protocol version does. Returns the result, and then why
   * the call was closed.
   */
  private static List<String> ask(String version, String call) {
    OperationTracker.takeMissingPrivileges();
    List<String> events = new ArrayList<>();
    Metadata headers = new Metadata();
    headers.put(Protocol.PLUGIN_CALL_HEADER, version);
    ConfigRequest.Builder request = ConfigRequest.newBuilder();
    request
        .getOperationBuilder()
        .getGetWithDefaultBuilder()
        .addPairsBuilder()
        .setKey(Protocol.CALL_KEY)
        .setValue(Json.write(new CallRequest(call, null)));
    ServerCall.Listener<Object> listener =
        new LibraInterceptor()
            .interceptCall(
                new Call(events, SparkConnectServiceGrpc.getConfigMethod()), headers, null);
    listener.onMessage(request.build());
    listener.onHalfClose();
    return events;
  }

  /** Sends a request through the interceptor. Returns what happens to the request. */
  private static List<String> execute(String version) {
    Metadata headers = new Metadata();
    headers.put(Protocol.PLUGIN_CALL_HEADER, version);
    List<String> events = new ArrayList<>();
    ServerCall.Listener<Object> spark =
        new ServerCall.Listener<>() {
          @Override
          public void onHalfClose() {
            events.add("Spark runs it");
          }
        };
    ServerCall.Listener<Object> listener =
        new LibraInterceptor()
            .interceptCall(
                new Call(events, SparkConnectServiceGrpc.getExecutePlanMethod()),
                headers,
                (call, passed) -> spark);
    listener.onMessage(ExecutePlanRequest.getDefaultInstance());
    listener.onHalfClose();
    return events;
  }

  /** A call that records why it is closed. */
  private static final class Call extends ServerCall<Object, Object> {
    private final List<String> events;
    private final MethodDescriptor<?, ?> method;

    Call(List<String> events, MethodDescriptor<?, ?> method) {
      this.method = method;
      this.events = events;
    }

    @Override
    public void close(Status status, Metadata trailers) {
      events.add(status.getDescription());
    }

    @Override
    public void request(int messages) {}

    @Override
    public void sendHeaders(Metadata headers) {}

    @Override
    public void sendMessage(Object message) {
      ((ConfigResponse) message).getPairsList().forEach(pair -> events.add(pair.getValue()));
    }

    @Override
    public boolean isCancelled() {
      return false;
    }

    @Override
    @SuppressWarnings("unchecked")
    public MethodDescriptor<Object, Object> getMethodDescriptor() {
      return (MethodDescriptor<Object, Object>) method;
    }
  }
}
