/** Private members of Delta Lake. */
package org.libra.spark.compat.delta;
