/**
 * Makes writes safe: none runs twice, and each failure has a known outcome or says that it has
 * none. This package has the state of an attempt.
 */
package org.libra.spark.write;
