package org.libra.spark.scheduling.diagnostics;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class NestingLimitTest {
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          SELECT ((a[f(1)]))                                                              | 4
          VALUES (1), (2), (3)                                                            | 1
          SELECT ('(((', `(((`) /* ((( */ -- (((                                          | 1
          SELECT case when a then CASE b WHEN 1 THEN (2) WHEN 3 THEN 4 END end            | 3
          SELECT CASE WHEN a THEN 1 END, CASE WHEN b THEN 2 END                           | 1
          SELECT case, t.case, case, CASE WHEN a THEN 1 END                               | 1
          BEGIN CASE WHEN a THEN SELECT 1; END CASE; CASE WHEN b THEN SELECT 2; END CASE; | 1
          SELECT ))) (1)                                                                  | 1
          """)
  void onlyBracketsAndCaseExpressionsCountAsLevels(String sql, int levels) {
    assertTrue(NestingLimit.isDeeperThan(sql, levels - 1));
    assertFalse(NestingLimit.isDeeperThan(sql, levels));
  }
}
