/** How drivers and executors get the tokens with which they call a catalog as the user. */
package org.libra.spark.catalog.identity;
