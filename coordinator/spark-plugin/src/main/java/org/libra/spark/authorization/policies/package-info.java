/** What a user under row filters and masks may do with a table, and may see of it. */
package org.libra.spark.authorization.policies;
