package org.libra.spark.session.python;

import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkEnv;
import org.apache.spark.rpc.RpcCallContext;
import org.apache.spark.rpc.RpcEndpoint;
import org.apache.spark.rpc.RpcEnv;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.util.RpcUtils;
import org.libra.spark.compat.python.WorkerInternals;
import scala.PartialFunction;
import scala.Tuple3;
import scala.reflect.ClassTag;
import scala.runtime.BoxedUnit;

/**
 * Tells each JVM which of its sessions are still open, and learns which executors cannot confine
 * Python. The messages use no class of the plug-in, because Spark's RPC threads may not see them.
 */
final class DriverEndpoint implements RpcEndpoint {
  private static final String NAME = "libra-python";

  /**
   * How long a reported problem is kept. An executor repeats its report while the problem lasts.
   */
  private static final long PROBLEM_LASTS_NANOS = TimeUnit.MINUTES.toNanos(1);

  private record Report(String executor, long atNanos) {}

  private final RpcEnv rpcEnv;
  private final Map<String, Report> problems = new TreeMap<>();

  DriverEndpoint(RpcEnv rpcEnv) {
    this.rpcEnv = rpcEnv;
    rpcEnv.setupEndpoint(NAME, this);
  }

  static String sessionName(String user, String id) {
    return id + "/" + user;
  }

  /** Reports this JVM's problem or "". Returns the session names and artifact ids that are open. */
  static Set<String> askOpen(SparkEnv env, String problem, Set<String> names) {
    return RpcUtils.makeDriverRef(NAME, env.conf(), env.rpcEnv())
        .askSync(new Tuple3<>(env.executorId(), problem, names), ClassTag.apply(Set.class));
  }

  /** Returns each current problem once, with one executor that has it. */
  synchronized List<String> problems() {
    problems.values().removeIf(it -> System.nanoTime() - it.atNanos() > PROBLEM_LASTS_NANOS);
    return problems.entrySet().stream()
        .map(it -> "on executor " + it.getValue().executor() + ", " + it.getKey())
        .toList();
  }

  @Override
  public RpcEnv rpcEnv() {
    return rpcEnv;
  }

  @Override
  public PartialFunction<Object, BoxedUnit> receiveAndReply(RpcCallContext call) {
    return PartialFunction.fromFunction(
        message -> {
          Tuple3<?, ?, ?> request = (Tuple3<?, ?, ?>) message;
          record((String) request._1(), (String) request._2());
          Set<String> open = new HashSet<>();
          for (SessionHolder session : WorkerInternals.openSessions()) {
            open.add(sessionName(session.userId(), session.sessionId()));
            open.add(session.session().sessionUUID());
          }
          open.retainAll((Set<?>) request._3());
          call.reply(open);
          return BoxedUnit.UNIT;
        });
  }

  private synchronized void record(String executor, String problem) {
    if (!problem.isEmpty()) {
      problems.put(problem, new Report(executor, System.nanoTime()));
    }
  }
}
