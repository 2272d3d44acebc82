/** Intercepts the calls of a Spark Connect server, and prepares each request for Spark. */
package org.libra.spark.server;
