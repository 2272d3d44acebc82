package org.libra.spark.write.formats;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.libra.spark.protocol.Json;

class IcebergReceiptTest {
  @Test
  void aStoredReceiptKeepsItsOriginalJsonFieldNames() throws IOException {
    String stored =
        """
        {"table":["c","t"],"folder":"/t","uuid":"u","branch":"main","id":"i",
         "sequenceNumber":3,"lock":"l","isConditional":true}
        """;
    var receipt = new IcebergReceipt(List.of("c", "t"), "/t", "u", "main", "i", 3, "l", true);
    assertEquals(receipt, Json.read(stored, IcebergReceipt.class));
    assertEquals(
        receipt,
        Json.read(receipt.encode().substring("IcebergReceipt".length()), IcebergReceipt.class));
    assertFalse(receipt.encode().contains("directory"));
  }
}
