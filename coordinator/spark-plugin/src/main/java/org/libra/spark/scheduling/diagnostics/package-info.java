/**
 * Why a statement has failed: the causes of its error, fatal errors of the JVM, and its lines in
 * the driver's log.
 */
package org.libra.spark.scheduling.diagnostics;
