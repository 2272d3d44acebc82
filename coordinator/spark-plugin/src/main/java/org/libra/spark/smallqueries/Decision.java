package org.libra.spark.smallqueries;

/**
 * Whether a query takes the small path. A query that needs no task at all is small too.
 *
 * @param reason a sentence. It can depend on rows that a policy hides (rule 67)
 */
public record Decision(boolean isSmall, String reason) {}
