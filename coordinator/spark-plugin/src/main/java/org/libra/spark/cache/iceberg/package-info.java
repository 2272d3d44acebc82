/** Fresh loads of Iceberg tables that read no unchanged metadata again. */
package org.libra.spark.cache.iceberg;
