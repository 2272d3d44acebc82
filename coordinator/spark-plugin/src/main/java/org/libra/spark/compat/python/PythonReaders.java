package org.libra.spark.compat.python;

import java.io.DataInputStream;
import java.io.InputStream;
import java.lang.reflect.Field;
import java.util.Set;
import java.util.Stack;
import java.util.function.BiFunction;
import java.util.function.LongSupplier;
import org.apache.spark.TaskContext;
import org.apache.spark.api.python.BasePythonRunner;
import org.apache.spark.api.python.PythonEvalType;
import org.apache.spark.sql.execution.python.HybridRowQueue;
import org.apache.spark.sql.execution.python.PythonArrowOutput;
import org.libra.spark.compat.Reflection;

/**
 * Puts a filter between a task's Python workers and Spark's readers of their Arrow output.
 *
 * <p>Spark has no extension point there. But each reader registers a completion listener before it
 * reads. So this class replaces the task's stack of listeners, and finds the readers in them.
 * {@link ReaderProbe} checks that this works.
 */
@SuppressWarnings("serial")
public final class PythonReaders extends Stack<Object> {
  private static final String LISTENERS = "onCompleteCallbacks";
  private static final String STREAM = "stream$1";

  /** These functions may return any number of rows. Spark joins other results with queued rows. */
  private static final Set<Integer> MAP_TYPES =
      Set.of(
          PythonEvalType.SQL_COGROUPED_MAP_ARROW_UDF(),
          PythonEvalType.SQL_COGROUPED_MAP_PANDAS_UDF(),
          PythonEvalType.SQL_GROUPED_MAP_ARROW_ITER_UDF(),
          PythonEvalType.SQL_GROUPED_MAP_ARROW_UDF(),
          PythonEvalType.SQL_GROUPED_MAP_PANDAS_ITER_UDF(),
          PythonEvalType.SQL_GROUPED_MAP_PANDAS_UDF(),
          PythonEvalType.SQL_MAP_ARROW_ITER_UDF(),
          PythonEvalType.SQL_MAP_PANDAS_ITER_UDF());

  private final BiFunction<DataInputStream, LongSupplier, InputStream> filter;

  /** The queues that wait for their reader. They nest, because a window may start its child. */
  private final Stack<HybridRowQueue> queues = new Stack<>();

  private PythonReaders(BiFunction<DataInputStream, LongSupplier, InputStream> filter) {
    this.filter = filter;
  }

  /**
   * Filters the input of each reader that the task creates from now on. A second call does nothing.
   *
   * @param filter gets a worker's output, and the most rows that its next batch may have
   */
  public static void filter(
      TaskContext task, BiFunction<DataInputStream, LongSupplier, InputStream> filter) {
    synchronized (task) {
      Stack<?> present = Reflection.read(task, LISTENERS);
      if (!(present instanceof PythonReaders)) {
        PythonReaders listeners = new PythonReaders(filter);
        listeners.addAll(present);
        present.forEach(listeners::recordQueue);
        Reflection.write(task, LISTENERS, listeners);
      }
    }
  }

  @Override
  public Object push(Object listener) {
    super.push(listener);
    Object reader = captured(listener, BasePythonRunner.ReaderIterator.class);
    if (reader != null
        && Reflection.read(reader, "$outer") instanceof PythonArrowOutput<?> runner) {
      LongSupplier maxRows = maxRows((BasePythonRunner<?, ?>) runner);
      InputStream filtered = filter.apply(Reflection.read(reader, STREAM), maxRows);
      Reflection.write(reader, STREAM, new DataInputStream(filtered));
    }
    recordQueue(listener);
    return listener;
  }

  private void recordQueue(Object listener) {
    HybridRowQueue found = captured(listener, HybridRowQueue.class);
    if (found != null) {
      queues.push(found);
    }
  }

  private LongSupplier maxRows(BasePythonRunner<?, ?> runner) {
    boolean isMap = MAP_TYPES.contains(runner.evalType());
    if (!isMap && !queues.isEmpty()) {
      return queues.pop()::getNumElementsQueued;
    }
    // For input that is already in Arrow's format, Spark compares the numbers of rows itself.
    if (isMap || runner.getClass().getSimpleName().startsWith("Columnar")) {
      return () -> Integer.MAX_VALUE;
    }
    throw new IllegalStateException(
        "Libra's plug-in cannot find the input rows of " + runner.getClass().getName());
  }

  /** Returns the object of this type that a listener's Scala function holds; null if none. */
  private static <T> T captured(Object listener, Class<T> type) {
    if (listener.getClass().getEnclosingClass() != TaskContext.class) {
      return null;
    }
    Object function = Reflection.read(listener, "f$1");
    for (Field field : function.getClass().getDeclaredFields()) {
      if (type.isAssignableFrom(field.getType())) {
        return type.cast(Reflection.read(function, field.getName()));
      }
    }
    return null;
  }
}
