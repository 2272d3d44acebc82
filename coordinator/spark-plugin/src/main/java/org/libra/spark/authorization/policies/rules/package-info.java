/** Applies policies to plans, and keeps hidden values out of errors and responses. */
package org.libra.spark.authorization.policies.rules;
