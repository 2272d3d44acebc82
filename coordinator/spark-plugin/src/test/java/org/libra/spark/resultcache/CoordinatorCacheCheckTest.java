package org.libra.spark.resultcache;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.net.URI;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.types.StructType;
import org.junit.jupiter.api.Test;
import org.libra.spark.compat.CaseClass;
import scala.Option;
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
  void onlyAnExternalTableNeedsAPoolThatToleratesStaleness() {
    var storage =
        CaseClass.copy(
            CatalogStorageFormat.empty(), "locationUri", Option.apply(URI.create("file:/t")));
    CoordinatorCacheCheck check = new CoordinatorCacheCheck();
    for (CatalogTableType type : List.of(CatalogTableType.MANAGED(), CatalogTableType.EXTERNAL())) {
      Map<String, Object> fields =
          Map.of(
              "identifier",
              new TableIdentifier("t"),
              "tableType",
              type,
              "storage",
              storage,
              "schema",
              new StructType());
      check.addTable(Option.apply(CaseClass.create(CatalogTable.class, fields)));
      assertEquals(type == CatalogTableType.EXTERNAL(), check.needsStaleness());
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
