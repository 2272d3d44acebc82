"""Nessie for the soak test. The arguments: a directory, and the issuer's URL unless Spark runs without Libra.

It writes the issuer's keys into the directory, prints one line of JSON, and serves until it is killed.
"""

import json
import signal
import sys
from pathlib import Path

from libra_kit.lakehouse import new_signing_key, new_ticket_key
from libra_kit.nessie import Nessie, may_write

directory, issuer = Path(sys.argv[1]), sys.argv[2] if sys.argv[2:] else None
for name, key in ("signing-keys", new_signing_key()), ("ticket-keys", new_ticket_key()):
    (directory / name).touch(0o600)
    (directory / name).write_text(key)

# Nessie does not know the CA of the test.
nessie = Nessie(directory, issuer, settings={"quarkus.oidc.tls.verification": "none"}).start([may_write("alice", "soak")])
settings = nessie.spark_settings() | {
    # The relay would remember all requests.
    "spark.sql.catalog.lake.uri": nessie.direct_uri,
    # Libra's default, for plain Spark too. Each statement gets its storage key anew, so none needs a renewal.
    "spark.sql.catalog.lake.cache-enabled": "false",
}
# The servers have Delta's extension too.
del settings["spark.sql.extensions"]
print(json.dumps({"uri": nessie.direct_uri, "jars": nessie.class_path, "settings": settings}), flush=True)
signal.pause()
