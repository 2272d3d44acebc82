/** Who owns an object, and how owners are recorded. */
package org.libra.spark.authorization.owners;
