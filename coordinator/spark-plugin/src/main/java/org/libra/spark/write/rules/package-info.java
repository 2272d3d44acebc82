/** The plan rules that guard writes, record their changes, and refuse unsafe statements. */
package org.libra.spark.write.rules;
