"""The servers that are compared, and their clients. Each server starts when a case first needs it."""

import os
import subprocess
from collections import Counter
from contextlib import closing, contextmanager
from functools import cache

import data
from host import ask, is_selected
from libra_kit import Rest, fetch_json, spark_session
from libra_kit.benchmark import Jvm
from libra_kit.metastore_proxy import MetastoreProxy
from pyhive import hive

CATALOG_CALL_SECONDS = 0.005
SETTINGS = {
    "spark.driver.memory": "3g",
    # The time of a JIT thread that has ended could not be subtracted.
    "spark.driver.extraJavaOptions": "-XX:-UseDynamicNumberOfCompilerThreads",
    "spark.extraListeners": "Probe",
    # Spark's default, which the harness changes. Without it, plain Spark would list the files for each query.
    "spark.sql.filesourceTableRelationCacheSize": "1000",
}
FORMAT_SETTINGS = {
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension,org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.catalog.ice": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.ice.type": "hadoop",
    "spark.sql.catalog.ice.warehouse": data.url(data.ROOT),
}


class Spark(Jvm):
    """A server of a `SparkKind`. Without the warehouse, it has its catalog in memory, and no delays."""

    def __init__(self, name, kind, has_warehouse=True):
        self.name, self.catalog_calls = name, []
        settings, class_path = dict(SETTINGS), data.classes()
        if has_warehouse:
            hadoop = data.HADOOP_SETTINGS | {"hive.metastore.uris": MetastoreProxy(data.metastore(), CATALOG_CALL_SECONDS, self.catalog_calls).uri}
            settings |= {f"spark.hadoop.{key}": value for key, value in hadoop.items()}
            settings |= {"spark.sql.catalogImplementation": "hive", "spark.sql.warehouse.dir": data.url(data.ROOT)}
            if is_selected("delta") or is_selected("iceberg"):
                settings |= FORMAT_SETTINGS
                class_path += f":{data.format_jars()}"
        started = ask("spark", kind=kind, class_path=class_path, settings=settings)
        super().__init__(started.pid)
        self.port = started.port
        self.probe = f"http://127.0.0.1:{(self.process / 'cwd/probe.port').read_text()}"

    def take_counts(self):
        """The answer of `Probe`, with the calls to the catalog."""
        counts = fetch_json("GET", self.probe)
        counts["calls"] |= Counter(f"catalog.{it}" for it in self.catalog_calls)
        self.catalog_calls.clear()
        return counts

    def remote(self, user):
        return f"sc://127.0.0.1:{self.port}/;user_id={user}"

    @contextmanager
    def session(self, user="analyst"):
        """A new session of PySpark. The server opens it with the first request."""
        spark = spark_session(self.remote(user))
        try:
            yield spark
        finally:
            spark.stop()

    def thrift(self, user="analyst"):
        return closing(hive.connect("127.0.0.1", self.port, username=user))


class Libra(Spark):
    """A Spark server behind a coordinator, with privileges on and the result cache off."""

    def __init__(self, name, kind, has_warehouse=True):
        super().__init__(name, kind, has_warehouse)
        self.node = ask("coordinator", spark=f"sc://127.0.0.1:{self.port}", grants=data.grants())
        self.admin("settings set results.cache false")
        groups = {"analyst": "--group analysts"}
        self.tokens = {user: self.admin(f"tokens create --user {user} {groups.get(user, '')}").split()[-1] for user in data.VISIBLE}

    def admin(self, command):
        variables = os.environ | {"LIBRA_TOKEN": self.node.token, "LIBRA_ADMIN_ENDPOINT": f"127.0.0.1:{self.node.grpc}"}
        ended = subprocess.run([os.environ["LIBRA_TEST_BIN"], "admin", *command.split()], env=variables, capture_output=True, text=True)
        assert ended.returncode == 0, ended.stderr
        return ended.stdout

    @contextmanager
    def setting(self, key, value, afterwards):
        self.admin(f"settings set {key} {value}")
        try:
            yield
        finally:
            self.admin(f"settings set {key} {afterwards}")

    def remote(self, user):
        return f"sc://127.0.0.1:{self.node.connect}/;authorization=Bearer%20{self.tokens[user]}"

    def thrift(self, user="analyst"):
        return closing(hive.connect("127.0.0.1", self.node.thrift, username=user, password=self.tokens[user], auth="LDAP"))

    def rest(self, user="analyst"):
        return Rest(self.node.http, self.tokens[user])


@cache
def plain():
    return Spark("plain", "plain")


@cache
def thrift_server():
    return Spark("thrift-server", "thrift")


@cache
def libra():
    return Libra("libra", "plugin")


def rows(session, sql):
    return [tuple(row) for row in session.sql(sql).collect()]


@contextmanager
def sessions(peer, ours):
    """A new session on each of two servers, by server."""
    with peer.session() as first, ours.session() as second:
        yield {peer: first, ours: second}
