/** The grants and policies that Libra has sent, and requests to change them. */
package org.libra.spark.grants;
