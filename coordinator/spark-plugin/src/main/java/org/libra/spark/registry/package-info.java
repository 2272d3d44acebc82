/** The client of Libra's registry, which has locks, commit grants and directory versions. */
package org.libra.spark.registry;
