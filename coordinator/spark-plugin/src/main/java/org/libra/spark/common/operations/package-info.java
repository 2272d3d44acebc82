/** The operations of this process, and the state that other packages attach to them. */
package org.libra.spark.common.operations;
