/** Commits of plain files: job directories, committers and rollback. */
package org.libra.spark.write.files;
