/**
 * The entry points, and the order of the hooks. Settings and coordinators name the public classes,
 * so never rename or move one.
 */
package org.libra.spark;
