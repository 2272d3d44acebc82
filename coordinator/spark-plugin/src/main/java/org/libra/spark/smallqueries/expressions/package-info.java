/** The expressions that the small path accepts, and those that it adds to a plan. */
package org.libra.spark.smallqueries.expressions;
