/**
 * Finds the privileges that an analyzed plan needs, and checks them. This also yields its lineage.
 */
package org.libra.spark.authorization.privileges;
