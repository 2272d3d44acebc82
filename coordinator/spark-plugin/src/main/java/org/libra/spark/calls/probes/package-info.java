/** Probes, which tell a coordinator whether a waiting statement may pass the queue (I35). */
package org.libra.spark.calls.probes;
