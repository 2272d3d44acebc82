/**
 * A session's state and global temporary views, its restoration on another server, and the code
 * that sessions share.
 */
package org.libra.spark.session;
