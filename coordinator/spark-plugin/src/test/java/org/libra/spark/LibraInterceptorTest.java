package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.List;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.sql.classic.SparkSession;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.libra.spark.grants.Grants;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.MethodDescriptor;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

class LibraInterceptorTest {
  private static final ObjectMapper JSON = new ObjectMapper();

  @AfterEach
  void forget() {
    Grants.update(JSON.createObjectNode());
  }

  @Test
  void withoutItsRulesThePlugInRefusesEverythingWhileRightsAreOn() {
    // The rules are put into the server's first session.
    SparkSession.clearDefaultSession();
    assertEquals(List.of("Spark runs it"), execute());
    Grants.update(JSON.createObjectNode().put("mode", "ON"));
    assertEquals(List.of("Libra's rules are not in Spark yet"), execute());
  }

  /** Sends a request through the interceptor. Returns what happens to the request. */
  private static List<String> execute() {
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
            .interceptCall(new Call(events), new Metadata(), (call, headers) -> spark);
    listener.onMessage(ExecutePlanRequest.getDefaultInstance());
    listener.onHalfClose();
    return events;
  }

  /** A call that notes why it is closed. */
  private static final class Call extends ServerCall<Object, Object> {
    private final List<String> events;

    Call(List<String> events) {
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
    public void sendMessage(Object message) {}

    @Override
    public boolean isCancelled() {
      return false;
    }

    @Override
    public MethodDescriptor<Object, Object> getMethodDescriptor() {
      return null;
    }
  }
}
