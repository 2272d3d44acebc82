package org.libra.spark.session.python;

import java.io.Serializable;
import org.libra.spark.catalog.identity.TokenRelay;
import org.libra.spark.compat.iceberg.IcebergAuth;

/** Like {@link ExecutorSetup}, but installs the client of the {@link TokenRelay}. */
record CatalogSetup(Serializable code) implements Serializable {
  private Object readResolve() {
    IcebergAuth.ifMissing(
        () -> ExecutorSetup.callInOwnLoader(TokenRelay.class, "installOnExecutor"));
    return code;
  }
}
