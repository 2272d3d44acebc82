/** The messages between coordinators and the plug-in. */
package org.libra.spark.protocol;
