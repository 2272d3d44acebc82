/** What operations consume, and their profiles. */
package org.libra.spark.usage;
