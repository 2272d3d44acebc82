/** Evaluates Apache Ranger's policies. */
package org.libra.spark.grants.ranger;
