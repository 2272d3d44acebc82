/** GRANT, REVOKE, SHOW GRANTS, OWNER TO, and the statements for policies. */
package org.libra.spark.authorization.statements;
