/** The privileges and runs of declarative pipelines. */
package org.libra.spark.authorization.pipelines;
