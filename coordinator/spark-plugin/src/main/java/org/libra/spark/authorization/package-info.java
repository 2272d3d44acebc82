/** Who may do what. This package has the basic terms: the caller, a privilege and its object. */
package org.libra.spark.authorization;
