/** Metric views and global temporary views under privilege checks. */
package org.libra.spark.authorization.views;
