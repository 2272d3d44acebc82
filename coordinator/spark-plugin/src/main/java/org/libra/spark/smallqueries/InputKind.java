package org.libra.spark.smallqueries;

import java.util.Optional;
import org.apache.spark.sql.execution.SparkPlan;

/** A kind of leaf that a small task can read in bounded time, and without user code. */
interface InputKind {
  /** Returns what a leaf reads; empty if the leaf is of another kind. */
  Optional<InputSize> measure(SparkPlan leaf);
}
