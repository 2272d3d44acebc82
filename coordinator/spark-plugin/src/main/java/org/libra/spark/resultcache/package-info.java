/** The keys of the result cache, and the conditions for the coordinator cache. */
package org.libra.spark.resultcache;
