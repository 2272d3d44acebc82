/** Runs one task under a statement's budget. Executors get these classes with the task. */
package org.libra.spark.smallqueries.task;
