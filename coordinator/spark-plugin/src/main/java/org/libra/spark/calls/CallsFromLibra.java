package org.libra.spark.calls;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ConfigResponse;
import org.apache.spark.connect.proto.KeyValue;
import org.libra.spark.common.Errors;
import org.libra.spark.rights.CatalogObject;
import org.libra.spark.rights.GrantRequest;
import org.libra.spark.session.SessionStates;
import org.libra.spark.usage.Operations;
import org.libra.spark.usage.Profiles;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Answers a call that Libra makes to this plug-in. Spark does not see it.
 *
 * <p>It comes as a call that reads or sets a setting, with the header {@link #HEADER}. Libra passes
 * no such header on from its clients.
 */
public final class CallsFromLibra<Q, A> extends ServerCall.Listener<Q> {
  public static final Metadata.Key<String> HEADER =
      Metadata.Key.of("libra-call", Metadata.ASCII_STRING_MARSHALLER);
  private static final Logger LOG = LoggerFactory.getLogger(CallsFromLibra.class);
  private static final ObjectMapper JSON = new ObjectMapper();

  /**
   * Read: the operations of this server. {@code libra.operations/N}: those that have changed since
   * answer N.
   */
  private static final String OPERATIONS = "libra.operations";

  /** Read: the number of tasks that run now, of each operation that has some. */
  private static final String TASKS = "libra.tasks";

  /** Read: see {@link Profiles}. The id of an operation follows. */
  private static final String PROFILE = "libra.profile/";

  /** Read: the changes of grants that statements wait for. Waits for one for some seconds. */
  private static final String GRANT_REQUESTS = "libra.grant-requests";

  /** Set: the end of such a request. */
  private static final String GRANT_ANSWER = "libra.grant-answer";

  /** Read: see {@link CatalogObject}. A table, schema or catalog follows, as JSON. */
  private static final String OBJECT = "libra.object/";

  /** Read: {@link Operations#takeMissing}. */
  private static final String MISSING_RIGHTS = "libra.missing-rights";

  /** Read: {@link SessionStates#changes}. Set: {@link SessionStates#open}. */
  private static final String SESSION = "libra.session";

  /** Set: see {@link PushedState}. */
  private static final String STATE = "libra.state";

  private final ServerCall<Q, A> call;
  private Q request;

  private CallsFromLibra(ServerCall<Q, A> call) {
    this.call = call;
  }

  public static <Q, A> ServerCall.Listener<Q> answer(ServerCall<Q, A> call) {
    call.request(1);
    return new CallsFromLibra<>(call);
  }

  @Override
  public void onMessage(Q message) {
    request = message;
  }

  @Override
  @SuppressWarnings("unchecked")
  public void onHalfClose() {
    try {
      ConfigResponse.Builder response = ConfigResponse.newBuilder();
      ConfigRequest.Operation operation = ((ConfigRequest) request).getOperation();
      SparkContext context = SparkContext$.MODULE$.getActive().get();
      for (String key : operation.getGetOption().getKeysList()) {
        response.addPairs(pair(key, read(key, context)));
      }
      for (KeyValue pair : operation.getSet().getPairsList()) {
        response.addPairs(pair(pair.getKey(), set(pair, context)));
      }
      call.sendHeaders(new Metadata());
      call.sendMessage((A) response.build());
      call.close(Status.OK, new Metadata());
    } catch (IOException | RuntimeException error) {
      LOG.error("cannot answer Libra", error);
      call.close(Status.INTERNAL.withDescription(error.toString()), new Metadata());
    } catch (LinkageError error) {
      Errors.closeAsUnfit(call, error);
    }
  }

  private static KeyValue pair(String key, String value) {
    return KeyValue.newBuilder().setKey(key).setValue(value).build();
  }

  private static String read(String key, SparkContext context) throws IOException {
    if (key.startsWith(SESSION)) {
      return SessionStates.changes(JSON.readTree(key.substring(SESSION.length() + 1)));
    }
    if (key.equals(TASKS)) {
      return Operations.runningTasks(context);
    }
    if (key.equals(GRANT_REQUESTS)) {
      return GrantRequest.next();
    }
    if (key.startsWith(OBJECT)) {
      return CatalogObject.describe(JSON.readTree(key.substring(OBJECT.length())));
    }
    if (key.equals(MISSING_RIGHTS)) {
      return Operations.takeMissing();
    }
    if (key.startsWith(PROFILE)) {
      return Profiles.of(key.substring(PROFILE.length()), context);
    }
    if (!key.startsWith(OPERATIONS)) {
      throw new IllegalArgumentException("unknown key: " + key);
    }
    int slash = key.indexOf('/');
    return Operations.changedSince(
        slash < 0 ? 0 : Long.parseLong(key.substring(slash + 1)), context);
  }

  private static String set(KeyValue pair, SparkContext context) throws IOException {
    if (pair.getKey().equals(SESSION)) {
      return SessionStates.open(JSON.readTree(pair.getValue()));
    }
    if (pair.getKey().equals(GRANT_ANSWER)) {
      return GrantRequest.answer(JSON.readTree(pair.getValue()));
    }
    if (!pair.getKey().equals(STATE)) {
      throw new IllegalArgumentException("unknown key: " + pair.getKey());
    }
    return PushedState.update(JSON.readTree(pair.getValue()), context);
  }
}
