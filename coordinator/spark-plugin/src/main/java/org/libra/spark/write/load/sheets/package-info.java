/**
 * Reads CSV files and worksheets as people save them: with titles, empty rows, and the numbers and
 * dates of their country. Where two readings fit and differ, it names the option that decides.
 */
package org.libra.spark.write.load.sheets;
