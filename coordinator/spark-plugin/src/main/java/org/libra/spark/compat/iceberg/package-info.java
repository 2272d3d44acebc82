/** The parts of Iceberg's REST client through which the plug-in authenticates its requests. */
package org.libra.spark.compat.iceberg;
