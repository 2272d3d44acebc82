package org.libra.spark.protocol;

/**
 * The cores of a server's executors.
 *
 * @param used the number of tasks that run now
 * @param total the number of tasks that can run at once
 */
public record CoresReport(int used, int total) {}
