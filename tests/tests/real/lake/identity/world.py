"""The servers, users and tables of all cases."""

import base64
import contextlib
import json
import threading
from datetime import UTC, datetime

from libra_kit import DENIED, equal, spark_session, wait_until
from libra_kit.lakehouse import ADMIN_TOKEN, PLUGIN, Cluster, ClusterClient, SparkServer, private_spark_home, spark_settings
from libra_kit.nessie import Nessie, may_read, may_write, readable_with_all_keys

TOKEN_SECONDS = 60
TIME_LIMIT = 600
# The only value in `hr.pay`. Only Alice may see it.
SALARY = 471147114711
PAY = "SELECT salary FROM lake.hr.pay"
# The group `readers` is Dora's, in LDAP. Libra's administrators have no permissions of their own.
RULES = [
    may_write("alice", "hr"),
    may_write("bob", "sales"),
    may_write("dora", "notes"),
    may_write("erin", "etl"),
    may_read("bob", "hr.open"),
    may_read("bob", "hr.report"),
    may_read("readers", "hr.open"),
    may_read("stewards", "hr.masked"),
    "path=='hr' && op in ['READ_CONTENT_KEY', 'READ_ENTITY_VALUE']",
    "path=='default'",
]
# The same Nessie under other names, each with one more setting. `signed` vends no keys: executors ask it to sign each request.
SIGNED = {"signed": ("header.X-Iceberg-Access-Delegation", "remote-signing")}
REFUSED = {
    "cached": ("cache-enabled", "true"),
    "with_bearer": ("token", "of-a-service"),
    "with_login": ("credential", "service:password"),
    "hadoop_io": ("io-impl", "org.apache.iceberg.hadoop.HadoopFileIO"),
}


class World:
    """Three coordinators, Nessie, and two Spark servers. Only the first server runs at the beginning.

    Alice logs in with her password in LDAP, Bob and Erin with tokens. The proxy `hue` acts for Dora.
    """

    def __init__(self, directory, ldap_settings):
        self.directory, self.cluster = directory, Cluster(directory, 3)
        self.nessie = Nessie(directory, self.cluster.balancer.url, settings=readable_with_all_keys("hr.open", "hr.lent"))
        settings = self._spark_settings()
        on_servers = settings | {"spark.libra.python.sandbox": "true"}
        self.servers = [SparkServer(directory / "server-1", on_servers).start(), SparkServer(directory / "server-2", on_servers, executors=1)]
        self.nessie.start([*RULES, may_read("bob", "hr.lent")])
        self.servers[0].wait_until_ready()
        self.cluster.start(self._libra_settings(settings) | ldap_settings, is_recorded=True)

        self.tokens = {user: self.cluster.create_token(user) for user in ("alice", "bob", "erin", "hue")}
        self.admin, self.bob, self.erin = (ClusterClient(self.cluster, it) for it in (ADMIN_TOKEN, self.tokens["bob"], self.tokens["erin"]))
        self.alice = ClusterClient(self.cluster, headers={"Authorization": f"Basic {base64.b64encode(b'alice:alice-password').decode()}"})
        self.dora = ClusterClient(self.cluster, self.tokens["hue"], {"X-Libra-User": "dora"})

    def _spark_settings(self):
        (self.directory / "events").mkdir()
        settings = spark_settings(self.nessie, self.directory) | {
            "spark.libra.homeDirectory": str(self.directory / "homes"),
            "spark.libra.lateRequestSeconds": "10",
            "spark.eventLog.enabled": "true",
            "spark.eventLog.compress": "false",
            "spark.eventLog.dir": str(self.directory / "events"),
            # The date is in the key of each cached result, so it must not change.
            "spark.sql.session.timeZone": f"{12 - datetime.now(UTC).hour:+03}:00",
            # Spark must not give up a request that a case holds.
            "spark.sql.catalog.lake.rest.client.socket-timeout-ms": str(1000 * TIME_LIMIT),
        }
        for name, (key, value) in (SIGNED | REFUSED).items():
            settings |= self.nessie.spark_settings(name) | {f"spark.sql.catalog.{name}.{key}": value}
        return settings

    def _libra_settings(self, of_spark):
        fence = self.directory / "fence"
        fence.write_text('#!/bin/sh\ntest -e "$0.confirms"\n')
        fence.chmod(0o700)
        return self.cluster.identity_settings("lake", *SIGNED, *REFUSED) | {
            "libra.issuer.token-seconds": TOKEN_SECONDS,
            "libra.security.proxy-users.hue.users": "dora",
            "libra.tables.writers": "cluster",
            "libra.audit.file": "audit.log",
            "libra.audit.sql": "full",
            "libra.log.level": "info,libra=debug,ractor=warn,openraft=error,sled=warn",
            "spark.remote": self.servers[0].address,
            "spark.server-groups.own.sharing": "server-per-user",
            "spark.fence-command": fence,
            "spark.launch.master": "local-cluster[1,2,1024]",
            "spark.launch.spark-home": private_spark_home(self.directory / "launched/home"),
            # A launched server outlives its coordinators, but must not outlive the test for long.
            "spark.launch.orphan-timeout-minutes": 1,
            "spark.launch.jar": PLUGIN,
            "spark.launch.config": json.dumps(of_spark),
        }

    @contextlib.contextmanager
    def pyspark(self, user):
        """A session through Spark Connect, for a `with` block."""
        spark = spark_session(f"sc://{self.cluster.nodes[0].addresses['connect']}/;authorization=Bearer%20{self.tokens[user]}")
        try:
            yield spark
        finally:
            spark.stop()

    @contextlib.contextmanager
    def holding(self, matches, then_passes):
        """Holds the matching exchanges with the catalog until the end of a `with` block. Yields their list."""
        held, is_over = [], threading.Event()

        def passes(exchange):
            if not matches(exchange):
                return True
            held.append(exchange)
            return is_over.wait() and then_passes

        try:
            with self.nessie.relay.only(passes):
                yield held
        finally:
            is_over.set()


def until(what, look):
    return wait_until(what, look, TIME_LIMIT)


def column(user, sql, index=0, **fields):
    """One column of the result, sorted."""
    return sorted(row[index] for row in user.sql(sql, **fields))


def denied(user, sql, **fields):
    """Checks that the statement is denied, has written nothing, and does not tell the salary. Returns the message."""
    ended = user.run(sql, **fields)
    equal((ended.get("error", {}).get("errorClass"), ended.get("written", "no")), (DENIED, "no"), f"{sql}: {ended.get('error', ended)!s:.1200}")
    assert str(SALARY) not in str(ended), ended
    return ended["error"]["message"]


def is_commit(exchange, table):
    return exchange.method == "POST" and exchange.path.endswith(f"/tables/{table}")


def create_tables(world):
    for user, schema in ((world.alice, "default"), (world.alice, "hr"), (world.bob, "sales"), (world.dora, "notes"), (world.erin, "etl")):
        user.sql(f"CREATE SCHEMA {schema}")
    world.alice.sql(f"CREATE TABLE hr.pay AS SELECT {SALARY} AS salary")
    for table in ("open", "lent"):
        world.alice.sql(f"CREATE TABLE hr.{table} AS SELECT 1 AS id")
    world.cluster.admin("pools set dashboards --max-staleness-seconds 3600")
    world.cluster.admin("pools set own --server-group own")
    world.cluster.admin("privileges grant PYTHON --to alice")
    world.cluster.admin("privileges grant CODE --to erin")
