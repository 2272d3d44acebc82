/** Installs the plug-in's hooks and settings in Spark, in their order. */
package org.libra.spark.hooks;
