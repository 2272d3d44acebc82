/** Lists catalogs, tables, columns and functions for all ports, and fills the system tables. */
package org.libra.spark.metadata;
