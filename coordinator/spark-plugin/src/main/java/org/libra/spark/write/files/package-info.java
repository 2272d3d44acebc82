/** Commits of plain files: job directories, committers, rollback and their settings. */
package org.libra.spark.write.files;
