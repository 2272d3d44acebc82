/** Turns a physical plan into one for a single task, and falls back to the normal plan. */
package org.libra.spark.smallqueries.plan;
