package org.libra.spark.smallqueries.task;

import java.io.Serializable;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkConf;

/**
 * An amount of time for the small jobs of one statement, in nanoseconds. Waits for a core do not
 * count.
 *
 * @param processorNanos the processor time for rows. Compiling code and opening files do not count
 * @param elapsedNanos the time for which the tasks may hold a core
 */
record Budget(long processorNanos, long elapsedNanos) implements Serializable {
  /** The server's setting with the processor time. */
  static final String KEY = "spark.libra.smallQueries.budget";

  private static final int ELAPSED_FACTOR = 5;

  static Budget ofServer(SparkConf server) {
    long nanos = TimeUnit.MILLISECONDS.toNanos(server.getTimeAsMs(KEY, "1s"));
    return new Budget(nanos, ELAPSED_FACTOR * nanos);
  }

  Budget minus(Budget used) {
    return new Budget(processorNanos - used.processorNanos, elapsedNanos - used.elapsedNanos);
  }
}
