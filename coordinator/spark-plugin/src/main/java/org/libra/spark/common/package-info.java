/**
 * Helpers without a subject: plans, hooks, errors, SQL tokens, Spark's extensions, and the current
 * thread's operation.
 */
package org.libra.spark.common;
