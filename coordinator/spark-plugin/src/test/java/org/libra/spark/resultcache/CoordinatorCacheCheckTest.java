package org.libra.spark.resultcache;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import scala.jdk.javaapi.CollectionConverters;

class CoordinatorCacheCheckTest {
  @Test
  void sqlIsNotCacheableIfItMayDependOnTheTime() {
    for (String text :
        List.of(
            "`Now`()",
            "CURRENT_TIMESTAMP",
            "unix_timestamp( )",
            "TIMESTAMP'12:00'",
            "timestamp_ntz /**/ 'x'",
            "TIMESTAMP 'n' 'ow'",
            "DATE \"today\"",
            "TIMESTAMP :at",
            "t VERSION AS\nOF 1",
            "AS -- a\n OF",
            "IDENTIFIER (a)")) {
      assertNotEquals("", CoordinatorCacheCheck.refusalFor(text), text);
    }
    for (String text :
        List.of(
            "DATE '1998-12-01'",
            "current_date()",
            "known AS offer",
            "unix_timestamp(a)",
            "kind = 'date'",
            "date::string",
            "identifier = 1")) {
      assertEquals("", CoordinatorCacheCheck.refusalFor(text), text);
    }
  }

  @Test
  void anEntryExpiresAtTheEarliestMidnightAmongItsTimeZones() {
    VolatileExpressions expressions = new VolatileExpressions("UTC");
    expressions.addZoneOf(
        CollectionConverters.asScala(Map.of("spark.sql.session.timeZone", "Asia/Tokyo")));

    assertEquals(
        Instant.parse("2026-01-01T15:00:00Z"),
        expressions.nextVisibleTime(Instant.parse("2026-01-01T12:00:00Z")));
  }
}
