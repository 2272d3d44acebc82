/**
 * Keeps Spark's cached file lists, metadata and rows fresh. This package has the catalogs' answers
 * for one statement.
 */
package org.libra.spark.cache;
