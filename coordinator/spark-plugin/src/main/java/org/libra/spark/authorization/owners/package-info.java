/** Which object a name means, who owns it, and how owners are recorded. */
package org.libra.spark.authorization.owners;
