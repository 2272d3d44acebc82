/**
 * What readers and writers of files share: operations on directories, and the settings for shared
 * tables.
 */
package org.libra.spark.storage;
