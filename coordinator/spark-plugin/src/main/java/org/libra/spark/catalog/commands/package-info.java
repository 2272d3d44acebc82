/** What each command reads and writes. The table is the resource {@code commands.txt}. */
package org.libra.spark.catalog.commands;
