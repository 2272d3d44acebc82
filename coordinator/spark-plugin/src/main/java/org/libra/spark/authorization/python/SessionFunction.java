package org.libra.spark.authorization.python;

import java.io.Serializable;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.TaskContext;
import org.apache.spark.api.python.PythonBroadcast;
import org.apache.spark.api.python.PythonFunction;
import org.apache.spark.broadcast.Broadcast;
import org.apache.spark.util.CollectionAccumulator;
import org.libra.spark.authorization.arrow.WorkerOutput;
import org.libra.spark.compat.python.PythonReaders;
import org.libra.spark.session.python.PythonSandbox;
import scala.collection.immutable.Seq;

/**
 * A Python function that keeps its session and its restrictions, whichever thread plans it. For
 * example, Spark plans a cached query again in the session of whoever writes its table.
 *
 * @param session the id by which Spark selects the workers and their uploads
 * @param user keeps the workers of users apart who share a session
 * @param isRestricted whether the function's user lacks CODE
 */
record SessionFunction(PythonFunction function, String session, String user, boolean isRestricted)
    implements PythonFunction, Serializable {

  /** A task calls this before it gets a worker, and adds its own variables to the result. */
  @Override
  public Map<String, String> envVars() {
    Map<String, String> variables = new HashMap<>(function.envVars());
    if (isRestricted && TaskContext.get() != null) {
      PythonReaders.filter(TaskContext.get(), WorkerOutput::new);
    } else if (isRestricted) {
      variables.put(PythonSandbox.UNVALIDATED_VARIABLE, "true");
    }
    // Spark starts one daemon for each set of variables.
    variables.put("PYTHON_SANDBOX_USER", user);
    variables.put(PythonSandbox.SESSION_VARIABLE, session);
    return variables;
  }

  @Override
  public Seq<Object> command() {
    return function.command();
  }

  @Override
  public List<String> pythonIncludes() {
    return function.pythonIncludes();
  }

  @Override
  public String pythonExec() {
    return function.pythonExec();
  }

  @Override
  public String pythonVer() {
    return function.pythonVer();
  }

  @Override
  public List<Broadcast<PythonBroadcast>> broadcastVars() {
    return function.broadcastVars();
  }

  @Override
  public CollectionAccumulator<byte[]> accumulator() {
    return function.accumulator();
  }
}
