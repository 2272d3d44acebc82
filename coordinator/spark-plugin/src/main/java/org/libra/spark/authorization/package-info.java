/** Checks plans and requests against the grants, and applies policies to plans. */
package org.libra.spark.authorization;
