package org.libra.spark.cache.listings;

import org.apache.hadoop.fs.FileStatus;

/**
 * The files at any depth below a directory.
 *
 * @param listedAt a {@link System#nanoTime}; the list shows all writes that had ended by then
 * @param isWhole whether it is known to show no part of a commit; see {@link WholeCommits}
 */
public record FileList(FileStatus[] files, long listedAt, boolean isWhole) {
  FileList(FileStatus[] files, long listedAt) {
    this(files, listedAt, false);
  }
}
