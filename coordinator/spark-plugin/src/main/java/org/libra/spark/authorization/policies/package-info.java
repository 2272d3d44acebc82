/** Row filters and masks: their definitions, their plan nodes, and the uses that they allow. */
package org.libra.spark.authorization.policies;
