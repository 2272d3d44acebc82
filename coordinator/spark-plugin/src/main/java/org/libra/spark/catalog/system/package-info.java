/**
 * The tables of {@code information_schema} and {@code libra.system}, as a data source of Spark. A
 * {@link org.libra.spark.catalog.system.RowSource} from the package {@code metadata} has their
 * rows.
 */
package org.libra.spark.catalog.system;
