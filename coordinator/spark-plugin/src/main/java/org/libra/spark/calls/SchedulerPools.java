package org.libra.spark.calls;

import java.util.List;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.Pool;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.SchedulingMode;
import org.apache.spark.scheduler.TaskScheduler;
import org.libra.spark.protocol.PoolsAndRightsUpdate;

/** Gives the pools of Spark's scheduler the weights that they have in Libra. */
final class SchedulerPools {
  private SchedulerPools() {}

  /**
   * Creates missing pools and updates existing ones. Pools that Libra does not name stay as they
   * are.
   */
  static void update(List<PoolsAndRightsUpdate.Pool> pools, SparkContext context) {
    if (!context.getSchedulingMode().equals(SchedulingMode.FAIR())) {
      return;
    }
    TaskScheduler scheduler = context.taskScheduler();
    // Spark holds this lock whenever it uses the pools.
    synchronized (scheduler) {
      for (PoolsAndRightsUpdate.Pool pool : pools) {
        scala.Enumeration.Value mode = SchedulingMode.withName(pool.schedulingMode());
        replace(scheduler.rootPool(), new Pool(pool.name(), mode, pool.minShare(), pool.weight()));
      }
    }
  }

  /**
   * Adds a pool, or replaces the pool of the same name and moves its jobs over. Spark has no way to
   * change the weight of an existing pool.
   */
  private static void replace(Pool root, Pool pool) {
    Schedulable old = root.schedulableNameToSchedulable().get(pool.name());
    if (old != null) {
      boolean isSame =
          old.weight() == pool.weight()
              && old.minShare() == pool.minShare()
              && old.schedulingMode().equals(pool.schedulingMode());
      if (isSame) {
        return;
      }
      old.schedulableQueue().forEach(pool::addSchedulable);
      pool.runningTasks_$eq(old.runningTasks());
      root.removeSchedulable(old);
    }
    root.addSchedulable(pool);
  }
}
