/** Reads the values of files exactly, and infers their types. It knows nothing about tables. */
package org.libra.spark.write.load.formats;
