/** Pools in Spark's scheduler, reserved cores and preemption. */
package org.libra.spark.scheduling;
