/**
 * What the compiler cannot check: reflection, stack inspection, names of Spark's classes, and
 * Spark's version.
 */
package org.libra.spark.compat;
