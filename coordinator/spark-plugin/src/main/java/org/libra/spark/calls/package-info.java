/** The handlers of the coordinators' calls, with health checks and the report of guarantees. */
package org.libra.spark.calls;
