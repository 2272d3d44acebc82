/** Runs a write again that has lost a conflict, and gives all other losers one error class. */
package org.libra.spark.write.reruns;
