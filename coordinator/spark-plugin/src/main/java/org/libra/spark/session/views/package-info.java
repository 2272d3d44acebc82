/** The names of temporary views that a session has lost. */
package org.libra.spark.session.views;
