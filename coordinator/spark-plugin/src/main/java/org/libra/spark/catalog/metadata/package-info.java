/** Lists catalogs, tables, columns and functions for all ports. */
package org.libra.spark.catalog.metadata;
