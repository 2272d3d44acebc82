/**
 * The objects on which privileges are granted: their names, their paths, and the kinds of
 * privilege.
 */
package org.libra.spark.catalog.objects;
