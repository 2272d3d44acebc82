/** The limits of a pool on what a statement may scan, which act before its first task. */
package org.libra.spark.scheduling.scans;
