package org.libra.spark.smallqueries.task;

import com.google.common.base.Throwables;
import java.io.InterruptedIOException;
import java.io.Serializable;
import java.nio.channels.ClosedByInterruptException;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.spark.NarrowDependency;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkEnv;
import org.apache.spark.SparkThrowable;
import org.apache.spark.TaskContext;
import org.apache.spark.rdd.RDD;
import org.apache.spark.scheduler.JobWaiter;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.util.Utils;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.smallqueries.task.GiveUp.Reason;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.collection.Iterator;
import scala.concurrent.Await;
import scala.concurrent.duration.Duration;
import scala.runtime.AbstractFunction2;
import scala.runtime.BoxedUnit;

/** Runs a job of one task, under what is left of the budget of this thread's statement. */
public final class SmallJob {
  private static final Logger LOG = LoggerFactory.getLogger(SmallJob.class);

  private static final Attachment<Budget> LEFT = Attachment.whileRunning();

  private static final class OnlyElement
      extends AbstractFunction2<TaskContext, Iterator<byte[]>, byte[]> implements Serializable {
    private static final long serialVersionUID = 1;

    @Override
    public byte[] apply(TaskContext task, Iterator<byte[]> elements) {
      return elements.next();
    }
  }

  private SmallJob() {}

  /** Returns a sentence if the server's setting of the budget is invalid. */
  public static Optional<String> objectionToBudget(SparkConf server) {
    try {
      if (Budget.ofServer(server).processorNanos() > 0) {
        return Optional.empty();
      }
    } catch (NumberFormatException notATime) {
      LOG.debug("the budget is no time", notATime);
    }
    return Optional.of(
        "%s is %s; allowed: a positive time such as 1s."
            .formatted(Budget.KEY, server.get(Budget.KEY)));
  }

  /**
   * Returns the rows of all partitions; empty if the job has given up or failed. Throws only if the
   * statement is cancelled. The caller needs no SQL execution.
   *
   * @param unsafeRows must have no shuffle
   */
  public static Optional<List<InternalRow>> collect(
      RDD<InternalRow> unsafeRows, int columns, SparkSession session) {
    try {
      return Optional.of(
          SQLExecution.withSQLConfPropagated(session, () -> collectOrGiveUp(unsafeRows, columns)));
    } catch (Exception error) {
      throwIfCancellation(error);
      return Optional.empty();
    }
  }

  /** Like {@link #collect}, within a SQL execution. Pass its exceptions to {@link #reasonOf}. */
  public static List<InternalRow> collectOrGiveUp(RDD<InternalRow> unsafeRows, int columns) {
    SparkContext context = unsafeRows.context();
    Operation statement = Operations.findOfThread();
    Budget whole = Budget.ofServer(context.conf());
    Budget left = statement.getOrAttach(LEFT, () -> whole);
    if (left.processorNanos() <= 0 || left.elapsedNanos() <= 0) {
      throw new GiveUp(Reason.ELAPSED_TIME);
    } else if (hasShuffle(unsafeRows)) {
      throw new GiveUp(Reason.UNKNOWN_PLAN);
    }
    BudgetedRdd job = new BudgetedRdd(new ConcatenatedRdd<>(unsafeRows), left);
    TaskResult result = new TaskResult(Errors.orThrow(() -> run(job, context)));
    statement.update(LEFT, now -> Objects.requireNonNullElse(now, whole).minus(result.used()));
    return result.rows(columns);
  }

  /**
   * Takes processor time that the driver has spent on rows from the budget of this thread's
   * statement. Throws {@link GiveUp} if the budget is used up, or if the thread is interrupted.
   */
  public static void chargeWorkOnDriver(long nanos) {
    Budget whole = Budget.ofServer(SparkEnv.get().conf());
    Budget used = new Budget(nanos, 0);
    Budget left =
        Operations.findOfThread()
            .update(LEFT, now -> Objects.requireNonNullElse(now, whole).minus(used));
    if (left.processorNanos() <= 0 || Thread.currentThread().isInterrupted()) {
      throw new GiveUp(Reason.PROCESSOR_TIME);
    }
  }

  private static boolean hasShuffle(RDD<?> rdd) {
    return rdd.dependencies()
        .exists(it -> !(it instanceof NarrowDependency<?>) || hasShuffle(it.rdd()));
  }

  /** SparkContext would first read the function's byte code, and serialize the function. */
  private static byte[] run(BudgetedRdd rdd, SparkContext context) throws Exception {
    Properties properties = Utils.cloneProperties(context.getLocalProperties());
    properties.setProperty(DriverContext.SMALL_JOB_PROPERTY, "true");
    AtomicReference<byte[]> result = new AtomicReference<>();
    JobWaiter<byte[]> job =
        context
            .dagScheduler()
            .submitJob(
                rdd,
                new OnlyElement(),
                Plans.seq(List.<Object>of(0)),
                rdd.creationSite(),
                (partition, bytes) -> {
                  result.set(bytes);
                  return BoxedUnit.UNIT;
                },
                properties);
    try {
      Await.result(job.completionFuture(), Duration.Inf());
    } catch (InterruptedException cancellation) {
      job.cancel();
      throw cancellation;
    }
    return result.get();
  }

  /** Returns why an attempt has ended with this error. Throws the error if it is a cancellation. */
  public static Reason reasonOf(Throwable error) {
    throwIfCancellation(error);
    return error instanceof GiveUp giveUp ? giveUp.reason() : Reason.ERROR;
  }

  /** Throws an error that has ended an attempt, if the normal plan must not run either. */
  public static void throwIfCancellation(Throwable error) {
    List<Throwable> causes = Throwables.getCausalChain(error);
    if (Thread.currentThread().isInterrupted()
        || causes.stream().anyMatch(SmallJob::isCancellation)) {
      throw Errors.throwUnchecked(error);
    }
    LOG.debug("a small query gives up", error);
  }

  private static boolean isCancellation(Throwable error) {
    return error instanceof InterruptedException
        || error instanceof ClosedByInterruptException
        || error.getClass() == InterruptedIOException.class
        || (error instanceof SparkThrowable known
            && "SPARK_JOB_CANCELLED".equals(known.getCondition()));
  }
}
