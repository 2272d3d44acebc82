/** Protects the rows that the tables of a declarative pipeline have before a run. */
package org.libra.spark.write.pipelines;
