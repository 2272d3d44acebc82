/**
 * The table function {@code uploaded_file()}, on which {@code libra load} is built. The driver gets
 * the file from a coordinator, checks all of it, and keeps its rows as blocks that executors fetch.
 * So a load needs no shared storage, and a bad line fails it before its write begins.
 */
package org.libra.spark.write.load;
