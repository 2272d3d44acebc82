"""The doctor names the remedy when real Nessie refuses Libra's tokens. No Spark runs."""

import json
import os
import sys
import time
from pathlib import Path

from libra_kit.checks import wait_until
from libra_kit.lakehouse import Cluster, new_signing_key
from libra_kit.nessie import Nessie

directory = Path(sys.argv[1])
trusted, stranger = Cluster(directory / "trusted", 2), Cluster(directory / "stranger", 1)
# Nobody has any permission.
nessie = Nessie(directory, trusted.balancer.url, settings={"nessie.server.authorization.rules.branch": "false"}).start()


def start(cluster, changes=None):
    settings = {"spark.remote": "sc://127.0.0.1:1", "spark.config.spark.sql.catalog.lake.uri": nessie.direct_uri}
    cluster.start(cluster.identity_settings("lake") | settings | (changes or {}))


def expect(cluster, *words):
    """Waits until one finding of the check `issuer` has all words. Without words, until there is no such finding."""

    def look():
        time.sleep(1)
        printed = cluster.admin("doctor --output json", check=False)
        findings = json.loads(printed[printed.index("{") :])["findings"]
        found = [f"{it['severity']}: {it['what']}; {it['nextStep']}" for it in findings if it["check"] == "issuer"]
        print(found, flush=True)
        return any(all(word in it for word in words) for it in found) if words else not found

    wait_until(f"the doctor reports {words}", look)


start(trusted, {"libra.catalogs.lake.audience": "pond"})
expect(trusted, "problem", "likely cause is the audience", "libra.catalogs.lake.audience (now `pond`)")
start(trusted)
expect(trusted)

first, second = trusted.nodes
first.write_keys("ticket-keys", ["damaged"])
expect(trusted, "problem", "keeps its former keys", "libra.issuer.ticket-keys")
first.write_keys("ticket-keys", trusted.keys["ticket-keys"])

keys = trusted.keys["signing-keys"]
keys.append(new_signing_key())
second.write_keys("signing-keys", keys)
expect(trusted, "warning", "has not reached all nodes")
first.write_keys("signing-keys", keys)
expect(trusted)

for node in trusted.nodes:
    node.variables |= {"LD_PRELOAD": os.environ["LIBRA_TEST_FAKETIME"], "FAKETIME": "-10m", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
start(trusted)
expect(trusted, "problem", "its clock differs", "NTP")

start(stranger)
expect(stranger, "problem", "likely cause is the issuer", f"trust the issuer {stranger.balancer.url}")
start(stranger, {"libra.issuer.url": "http://127.0.0.1:1"})
expect(stranger, "warning", "http://127.0.0.1:1/oauth/jwks: no answer", "libra.issuer.url")
