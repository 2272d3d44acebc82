/** Keeps the files of a write few, and the job that deletes old files small. */
package org.libra.spark.write.layout;
