package org.libra.spark.registry;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.libra.spark.protocol.LockMessages.RegistryResponse;

class DirectoryVersionsTest {
  private static final String TABLE = "file:///t/";

  private final DirectoryVersions versions = new DirectoryVersions("r");

  private DirectoryVersions.Version listingIn(long epoch) {
    versions.update(
        new RegistryResponse(
            "r",
            "",
            0,
            List.of(),
            List.of(),
            Map.of(TABLE, 5L),
            0,
            epoch,
            List.of(),
            List.of(),
            List.of()));
    return versions.ofListing(TABLE);
  }

  @Test
  void listingHasNoVersionInEpochZero() {
    assertNull(listingIn(0));
    assertEquals(5, versions.of(TABLE).number());
  }

  @Test
  void listingGetsANewVersionOnlyInANewEpoch() {
    var first = listingIn(1);
    assertEquals(first, listingIn(1));
    long before = System.nanoTime();
    var second = listingIn(2);
    assertNotEquals(first.registryId(), second.registryId());
    assertTrue(second.learnedAt() - before >= 0);
  }
}
