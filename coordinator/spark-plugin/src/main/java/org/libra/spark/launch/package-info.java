/** How drivers run the program of a batch, and talk to coordinators. */
package org.libra.spark.launch;
