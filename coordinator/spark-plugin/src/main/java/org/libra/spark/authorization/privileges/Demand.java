package org.libra.spark.authorization.privileges;

import org.libra.spark.catalog.objects.Privilege;

/**
 * The privilege that a command needs on its target.
 *
 * @param privilege the privilege that is needed if the target exists; null if none is needed
 * @param creates whether the command creates the target if it is missing
 */
record Demand(Privilege privilege, boolean creates) {
  static final Demand NONE = new Demand(null, false);
  static final Demand READ = new Demand(Privilege.SELECT, false);
}
