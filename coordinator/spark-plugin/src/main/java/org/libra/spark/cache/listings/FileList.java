package org.libra.spark.cache.listings;

import org.apache.hadoop.fs.FileStatus;

/**
 * The files at any depth below a directory.
 *
 * @param listedAt a {@link System#nanoTime}; the list shows all writes that had ended by then
 */
public record FileList(FileStatus[] files, long listedAt) {}
