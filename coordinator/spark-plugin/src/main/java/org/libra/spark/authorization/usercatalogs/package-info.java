/** The rules for catalogs that know the user, and decide in place of Libra's grants. */
package org.libra.spark.authorization.usercatalogs;
