package org.libra.spark.compat.python;

import java.io.DataInputStream;
import java.io.InputStream;
import java.lang.reflect.Constructor;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContext;
import org.apache.spark.api.python.BasePythonRunner;
import org.apache.spark.api.python.ChainedPythonFunctions;
import org.apache.spark.api.python.PythonEvalType;
import org.apache.spark.api.python.PythonFunction;
import org.apache.spark.api.python.SimplePythonFunction;
import org.apache.spark.sql.execution.python.ArrowPythonRunner;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import scala.Option;
import scala.Tuple2;
import scala.collection.immutable.Map$;
import scala.collection.immutable.Nil$;
import scala.collection.immutable.Seq;

/**
 * Tries {@link PythonReaders} with a real reader of Spark, but without a worker. On a Spark whose
 * internals differ, that class could miss the readers without any error.
 */
public final class ReaderProbe {
  @SuppressWarnings("serial")
  private static final class FilterReached extends RuntimeException {}

  private static final class Filter extends InputStream {
    @Override
    public int read() {
      throw new FilterReached();
    }
  }

  private ReaderProbe() {}

  /** Returns why the filter has no effect, if so. Completes the task. */
  public static Optional<String> problem(TaskContext task) {
    // The settings of this thread's session may not exist yet.
    return SQLConf.withExistingConf(new SQLConf(), () -> tryFilter(task))
        .map(it -> "the plug-in cannot validate the results of Python on this Spark (" + it + ")");
  }

  private static Optional<String> tryFilter(TaskContext task) {
    try {
      PythonReaders.filter(task, (output, maxRows) -> new Filter());
      readOnce(newRunner(), task);
      return Optional.of("its reader has not used the filter");
    } catch (Exception | LinkageError error) {
      Throwable cause = ExceptionUtils.getRootCause(error);
      return cause instanceof FilterReached ? Optional.empty() : Optional.of(cause.toString());
    } finally {
      task.markTaskCompleted(Option.empty());
    }
  }

  private static <I, O> void readOnce(BasePythonRunner<I, O> runner, TaskContext task) {
    SparkEnv env = SparkEnv.get();
    var output = new DataInputStream(InputStream.nullInputStream());
    var writer = runner.newWriter(env, null, null, 0, task);
    runner
        .newReaderIterator(output, writer, 0, env, null, Option.empty(), new AtomicBoolean(), task)
        .hasNext();
  }

  /** The constructor's parameters differ between versions of Spark, so this fills them by type. */
  private static BasePythonRunner<?, ?> newRunner() throws ReflectiveOperationException {
    PythonFunction function =
        new SimplePythonFunction(new byte[0], new HashMap<>(), List.of(), "", "", List.of(), null);
    var chain = new ChainedPythonFunctions(Nil$.MODULE$.$colon$colon(function));
    Map<Class<?>, Object> arguments =
        Map.ofEntries(
            Map.entry(Seq.class, Nil$.MODULE$.$colon$colon(new Tuple2<>(chain, 0L))),
            Map.entry(int.class, PythonEvalType.SQL_MAP_ARROW_ITER_UDF()),
            Map.entry(int[][].class, new int[1][0]),
            Map.entry(StructType.class, new StructType()),
            Map.entry(String.class, "UTC"),
            Map.entry(boolean.class, false),
            Map.entry(scala.collection.immutable.Map.class, Map$.MODULE$.empty()),
            Map.entry(Option.class, Option.empty()));
    Constructor<?> constructor = ArrowPythonRunner.class.getConstructors()[0];
    return (BasePythonRunner<?, ?>)
        constructor.newInstance(
            Stream.of(constructor.getParameterTypes()).map(arguments::get).toArray());
  }
}
