package org.libra.spark.registry;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;

/** The threads of these tests name no registry, like those of a client that bypasses Libra. */
class LockRegistriesTest {
  private final LockRegistries registries = new LockRegistries();

  @Test
  void writingToSharedTablesFailsUntilACoordinatorConnects() {
    registries.requireForAllStatements();
    assertNull(registries.current());
    IOException refusal = assertThrows(IOException.class, registries::forWrite);
    assertTrue(refusal.getMessage().contains("no coordinator of Libra has contacted it"));
    assertFalse(registries.hasUnregisteredWrites());
  }

  @Test
  void writingToSharedTablesUsesTheMostRecentlySeenLockRegistry() throws Exception {
    registries.requireForAllStatements();
    for (String id : List.of("first", "restored", "first")) {
      LockRegistryClient registry = registries.withId(id);
      // With a request to report, the poll returns at once.
      registry.requestLock("orders", false);
      registry.awaitNextReport(null);
      assertSame(registry, registries.forWrite());
    }
  }

  @Test
  void writingToPrivateTablesNeedsNoLockRegistry() throws IOException {
    registries.withId("first");
    assertNull(registries.current());
    assertFalse(registries.hasUnregisteredWrites());
    assertNull(registries.forWrite());
    assertTrue(registries.hasUnregisteredWrites());
  }
}
