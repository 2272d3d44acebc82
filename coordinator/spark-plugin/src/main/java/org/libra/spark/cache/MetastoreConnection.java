package org.libra.spark.cache;

import org.libra.spark.compat.ForwardingProxy.OriginalCall;
import org.libra.spark.compat.HiveClients;
import org.libra.spark.compat.hive.EmbeddedStore;

/** Sends calls to a Hive metastore. For an embedded one, it lends the caller the shared store. */
final class MetastoreConnection {
  private final HiveClients clients;

  /** Null for a remote metastore. */
  private EmbeddedStore embedded;

  private volatile boolean knowsKindOfMetastore;

  MetastoreConnection(HiveClients clients) {
    this.clients = clients;
  }

  Object send(OriginalCall call) throws Throwable {
    if (knowsKindOfMetastore && embedded == null) {
      return call.run();
    }
    synchronized (clients.connectionLock()) {
      if (!knowsKindOfMetastore) {
        embedded = clients.newEmbeddedStore();
        knowsKindOfMetastore = true;
      }
      boolean hasLent = embedded != null && embedded.lend();
      try {
        return call.run();
      } finally {
        if (hasLent) {
          embedded.takeBack();
        }
      }
    }
  }
}
