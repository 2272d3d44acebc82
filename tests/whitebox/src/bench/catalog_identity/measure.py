"""Measures for `libra-bench catalog-identity`. The arguments: a directory, and the number of turns.

Each side has its own coordinator, driver and executor, so that the service account pays for no ticket. Both read one table in one Nessie.
"""

import base64
import json
import subprocess
import sys
import time
from pathlib import Path

from libra_kit import Rest, equal, fetch_json
from libra_kit.lakehouse import ADMIN_TOKEN, Cluster, SparkServer, spark_settings
from libra_kit.nessie import Nessie, may_write

DIRECTORY, TURNS = Path(sys.argv[1]), int(sys.argv[2])
WARM_UP_TURNS = 30

clusters = {side: Cluster(DIRECTORY / side, 1) for side in ("user", "service")}
issuer = clusters["user"]
nessie = Nessie(DIRECTORY, issuer.balancer.url).start([may_write("bob"), may_write("spark")])


def start(side, of_spark, of_libra):
    """Returns Bob's client."""
    cluster = clusters[side]
    settings = spark_settings(nessie, DIRECTORY / side) | {"spark.sql.catalog.lake.uri": nessie.direct_uri} | of_spark
    server = SparkServer(DIRECTORY / side / "spark", settings, executors=1).start()
    server.wait_until_ready()
    cluster.start({"spark.remote": server.address} | of_libra)
    return Rest(cluster.nodes[0].url, cluster.create_token("bob"))


def token_of_service_account():
    """Nessie trusts only one issuer, so this token is signed with its key too."""
    encode = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=")
    [key], now = fetch_json("GET", f"{issuer.balancer.url}/oauth/jwks")["keys"], int(time.time())
    claims = {"iss": issuer.balancer.url, "sub": "spark", "aud": "lake", "iat": now, "exp": now + 86400}
    text = b".".join(encode(json.dumps(it).encode()) for it in ({"alg": "ES256", "kid": key["kid"]}, claims))
    der = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", issuer.nodes[0].directory / "signing-keys"], input=text)
    # OpenSSL writes two integers in DER. A JWT has them in 32 bytes each.
    integers = (der[4 : 4 + der[3]], der[6 + der[3] :])
    return (text + b"." + encode(b"".join(it.rjust(32, b"\0")[-32:] for it in integers))).decode()


def milliseconds(bob, number):
    began = time.monotonic()
    equal(bob.sql(f"SELECT twice FROM sales.small WHERE id = {number}", cache=False), [[2 * number]])
    return 1000 * (time.monotonic() - began)


clients = {"user": start("user", {}, issuer.identity_settings("lake"))}
service_account = {"spark.sql.catalog.lake.token": token_of_service_account(), "spark.sql.catalog.lake.token-refresh-enabled": "false"}
clients["service"] = start("service", service_account, {})
admin = Rest(clients["service"].url, ADMIN_TOKEN)
admin.sql("CREATE SCHEMA sales")
admin.sql("CREATE TABLE sales.small AS SELECT id, 2 * id AS twice FROM range(0, 1000, 1, 1)")
# An owner's query would cost more calls to the catalog.
admin.sql("GRANT SELECT ON sales.small TO bob")

for turn in range(-WARM_UP_TURNS, TURNS):
    for side in sorted(clients, reverse=turn % 2 == 0):
        measure = "warm-up" if turn < 0 else "a small query"
        print(json.dumps({"measure": measure, "side": side, "ms": milliseconds(clients[side], turn % 1000)}))
equal({who for who, _, path, _ in nessie.accesses() if path.endswith("/small")}, {"bob", "spark"}, "the users in Nessie's log")
