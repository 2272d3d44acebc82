/** Decides which queries take the small path: one task without exchanges, under a budget. */
package org.libra.spark.smallqueries;
