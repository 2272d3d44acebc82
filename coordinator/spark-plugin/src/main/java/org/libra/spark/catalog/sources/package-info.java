/** One adapter for each kind of data source: its name in grants, and where it finds its data. */
package org.libra.spark.catalog.sources;
