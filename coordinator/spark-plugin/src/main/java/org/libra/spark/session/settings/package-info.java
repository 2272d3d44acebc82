/** The settings that are locked, hidden or refused. */
package org.libra.spark.session.settings;
