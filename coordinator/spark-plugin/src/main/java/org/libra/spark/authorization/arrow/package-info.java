/** Validates the Arrow data of users without CODE before Spark decodes it. */
package org.libra.spark.authorization.arrow;
