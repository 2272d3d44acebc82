/** The proof that Spark calls the plug-in's hooks, and the settings that would undo it (I32). */
package org.libra.spark.common.proof;
