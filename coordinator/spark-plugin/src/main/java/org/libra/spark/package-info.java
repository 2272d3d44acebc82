/**
 * The classes that Spark, the JVM, a coordinator or a script loads by name. Never rename or move
 * one. No other package imports them.
 */
package org.libra.spark;
