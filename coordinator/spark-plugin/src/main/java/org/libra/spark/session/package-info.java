/** A session's state, its restoration on another server, and the code that sessions share. */
package org.libra.spark.session;
