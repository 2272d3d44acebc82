/** Table locks: which ones a statement needs, and how it holds them. */
package org.libra.spark.write.locks;
