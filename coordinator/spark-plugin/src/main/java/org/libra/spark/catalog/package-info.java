/**
 * What Libra knows about catalogs, data sources and commands. This package has one adapter for each
 * kind of catalog.
 */
package org.libra.spark.catalog;
