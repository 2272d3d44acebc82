package org.libra.spark.write.streams;

import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.WeakHashMap;
import org.apache.spark.connect.proto.UserContext;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.request.RequestContext;
import org.sparkproject.connect.protobuf.Descriptors.FieldDescriptor;
import org.sparkproject.connect.protobuf.Message;

/**
 * Finds the streaming query that a Python function of {@code foreachBatch} works for. Such a
 * function runs in a process of its own, and calls Spark directly, without Libra's headers.
 */
public final class RunningStreams {
  /**
   * A streaming query at its last plan.
   *
   * @param context the request that has started the query
   * @param jobGroup the job group that Spark cancels when the query is stopped
   * @param session the session of the plan. A query has a clone of the session that has started it
   * @param plannedAt the {@link System#nanoTime} of the plan
   */
  public record Stream(
      RequestContext context, String jobGroup, SparkSession session, long plannedAt) {}

  private static final Map<Thread, Stream> BY_THREAD =
      Collections.synchronizedMap(new WeakHashMap<>());

  private RunningStreams() {}

  /** Call this for each plan. Does nothing unless this thread runs a streaming query. */
  public static void recordPlan(RequestContext context, SparkSession session) {
    Thread thread = Thread.currentThread();
    if (SparkThreads.isOfStream(thread)) {
      String group = DriverContext.localProperty(DriverContext.JOB_GROUP_PROPERTY);
      BY_THREAD.put(thread, new Stream(context, group, session, System.nanoTime()));
    }
  }

  private static List<Stream> all() {
    synchronized (BY_THREAD) {
      BY_THREAD.keySet().removeIf(thread -> !thread.isAlive());
      return List.copyOf(BY_THREAD.values());
    }
  }

  /**
   * Returns the running query in whose session a request was sent.
   *
   * <p>Since Spark 4.3, a function uses the query's own session. Before, it used the session that
   * has started the query, which may have several. Then the query that has begun its batch last
   * counts, provided that all have the same caller.
   */
  public static Optional<Stream> ofRequest(Object request) {
    List<Stream> running = all();
    SessionHolder holder = running.isEmpty() ? null : sessionOf((Message) request);
    if (holder == null) {
      return Optional.empty();
    }
    List<Stream> streams =
        running.stream()
            .filter(stream -> !stream.context().isStopped())
            .filter(stream -> stream.session() == holder.session() || wasStartedIn(stream, holder))
            .toList();
    return streams.stream().map(stream -> stream.context().caller()).distinct().count() == 1
        ? streams.stream().max(Comparator.comparingLong(Stream::plannedAt))
        : Optional.empty();
  }

  private static boolean wasStartedIn(Stream stream, SessionHolder holder) {
    RequestContext context = stream.context();
    return holder.sessionId().equals(context.property(DriverContext.SESSION_ID_PROPERTY))
        && holder.userId().equals(context.property(DriverContext.SESSION_USER_PROPERTY));
  }

  private static SessionHolder sessionOf(Message request) {
    FieldDescriptor session = request.getDescriptorForType().findFieldByName("session_id");
    FieldDescriptor user = request.getDescriptorForType().findFieldByName("user_context");
    if (session == null || user == null) {
      return null;
    }
    return DriverContext.connectSession(
        ((UserContext) request.getField(user)).getUserId(), (String) request.getField(session));
  }
}
