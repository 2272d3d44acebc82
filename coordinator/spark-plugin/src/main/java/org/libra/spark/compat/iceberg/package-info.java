/** Internals of Iceberg: how its REST client authenticates requests, and what its scans read. */
package org.libra.spark.compat.iceberg;
