/**
 * The checks before Spark touches a source: of the caller, requests, uploads, unresolved plans and
 * variables.
 */
package org.libra.spark.authorization.early;
