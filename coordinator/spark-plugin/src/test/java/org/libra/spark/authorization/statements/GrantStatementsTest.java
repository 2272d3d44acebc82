package org.libra.spark.authorization.statements;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.libra.spark.common.SqlTokens;

class GrantStatementsTest {
  @Test
  void anAlterStatementIsInterceptedOnlyIfItChangesTheOwner() {
    for (String own :
        List.of(
            "ALTER TABLE t OWNER TO bob",
            "/* dbt */ alter view a . `b c`.owner set owner to `b`",
            "ALTER SCHEMA s -- why\n OWNER TO bob")) {
      assertTrue(GrantStatements.isOwn(new SqlTokens(own)), own);
    }
    for (String other :
        List.of(
            "ALTER TABLE t RENAME COLUMN owner TO boss",
            "ALTER TABLE owner RENAME TO t",
            "ALTER VIEW v AS SELECT 'OWNER TO'",
            "ALTER TABLE t SET TBLPROPERTIES ('owner to' = 'x')")) {
      assertFalse(GrantStatements.isOwn(new SqlTokens(other)), other);
    }
  }
}
