package org.libra.spark.protocol;

import java.util.List;

/** The part that all answers of a coordinator to a driver have in common. */
public interface ResponseToDriver {
  /** Returns false if the driver must end. */
  boolean mayContinue();

  /** Returns the REST addresses of all coordinators. The driver should try them in this order. */
  List<String> coordinators();
}
