/** A session's state, and its restoration on another server. */
package org.libra.spark.session;
