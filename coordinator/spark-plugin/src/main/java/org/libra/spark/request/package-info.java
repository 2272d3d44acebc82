/**
 * One request to Spark Connect: its caller, its ticket, its plan, and the threads that work for it.
 */
package org.libra.spark.request;
