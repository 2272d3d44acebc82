/** The definitions of row filters and masks, and their nodes in a plan. */
package org.libra.spark.grants.policies;
