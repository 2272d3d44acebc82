"""Nessie as an Iceberg REST catalog with logins and permissions. It vends temporary keys for its own MinIO.

It needs the variables of `tests/lake.sh`, and installs the rest. Scripts use the class `Nessie`. Others run it as a program:

    PYTHONPATH=tests/python python3 -m libra_kit.nessie DIRECTORY --issuer URL --write alice=hr --read bob=hr.open

The program prints one line of JSON when the catalog is ready, and serves until it is killed.
"""

import argparse
import json
import os
import re
import signal
import subprocess
from pathlib import Path

from .processes import QUICK_JVM, Process, free_port, write_properties
from .relay import Relay

ROOT_USER, ROOT_PASSWORD = "nessie", "a-key-that-only-nessie-has"
_BRANCH_OPERATIONS = ["VIEW_REFERENCE", "READ_ENTRIES", "LIST_COMMIT_LOG", "COMMIT_CHANGE_AGAINST_REFERENCE"]


def _jars(*artifacts):
    return subprocess.check_output([Path(__file__).parents[2] / "jar.sh", *artifacts], text=True).strip()


def _java_21():
    cache = os.environ.get("LIBRA_CACHE_DIR") or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "libra"
    java = Path(cache, "java-21/bin/java")
    if not java.exists():
        subprocess.check_output(["micromamba", "create", "--quiet", "--yes", "--prefix", java.parents[1], "--channel", "conda-forge", "openjdk=21"])
    return java


def may_write(who, name=""):
    """A rule: a user or group may do everything with this namespace or table. Without a name, with all."""
    return f"(role=='{who}' || '{who}' in roles)" + (f" && (path+'.').startsWith('{name}.')" if name else "")


def may_read(who, name=""):
    """A rule: a user or group may list and read this namespace or table."""
    return f"{may_write(who, name)} && op in ['READ_CONTENT_KEY', 'READ_ENTITY_VALUE']"


def readable_with_all_keys(*tables):
    """Settings for tables that have readers who may not write. The keys that Nessie 0.99 vends to such a reader cannot read the table."""
    resources = [f"arn:aws:s3:::lake/{it.replace('.', '/')}_*" for it in tables]
    statements = [json.dumps({"Effect": "Allow", "Action": "s3:GetObject", "Resource": it}) for it in resources]
    return {f"nessie.catalog.service.s3.default-options.client-iam.statements[{number}]": it for number, it in enumerate(statements)}


class Nessie:
    """Accepts the tokens of `issuer` for `audience`. Without an issuer, everybody may do everything. The issuer may start later.

    `uri` leads through `relay`, which sees all tokens and vended keys. `direct_uri` does not. `settings` override Nessie's.
    """

    def __init__(self, directory, issuer=None, audience="lake", settings=None):
        port, store_port = free_port(), free_port()
        self.relay, self.store_url = Relay(port), f"http://127.0.0.1:{store_port}"
        self.uri, self.direct_uri = f"{self.relay.url}/iceberg", f"http://127.0.0.1:{port}/iceberg"
        self.class_path = _jars("org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0", "org.apache.iceberg:iceberg-aws-bundle:1.12.0")

        (directory / "minio/data/lake").mkdir(parents=True, exist_ok=True)
        minio = [os.environ["LIBRA_TEST_MINIO"], "server", "data", "--certs-dir", "certs", "--address", f"127.0.0.1:{store_port}"]
        login = {"MINIO_ROOT_USER": ROOT_USER, "MINIO_ROOT_PASSWORD": ROOT_PASSWORD}
        # Nessie refuses a key with less than an hour left. With MinIO's default of one hour, that happens now and then.
        self.minio = Process(directory / "minio", minio, **login, MINIO_STS_DURATION="12h", MINIO_BROWSER="off", MINIO_UPDATE="off").start()
        jar = _jars("org.projectnessie.nessie:nessie-quarkus:0.99.0:jar:runner")
        java = [_java_21(), *QUICK_JVM, "-Xmx600m", f"-Djava.io.tmpdir={directory / 'nessie'}", "-jar", jar]
        self.process = Process(directory / "nessie", java, AWS_ACCESS_KEY_ID=ROOT_USER, AWS_SECRET_ACCESS_KEY=ROOT_PASSWORD)

        store = {
            "endpoint": self.store_url,
            "sts-endpoint": self.store_url,
            "region": "us-east-1",
            "path-style-access": "true",
            "auth-type": "APPLICATION_GLOBAL",
            "client-iam.enabled": "true",
            "client-iam.assume-role": "arn:aws:iam::123456789012:role/spark",
        }
        logins = {
            "nessie.server.authentication.enabled": "true",
            "quarkus.oidc.auth-server-url": issuer,
            "quarkus.oidc.client-id": "nessie",
            "quarkus.oidc.token.audience": audience,
            "nessie.server.authorization.enabled": "true",
            "nessie.server.authorization.rules.branch": f"op in {_BRANCH_OPERATIONS}",
        }
        self.settings = {
            "quarkus.http.host": "127.0.0.1",
            "quarkus.http.port": port,
            "quarkus.management.host": "127.0.0.1",
            "quarkus.management.port": free_port(),
            "quarkus.http.access-log.pattern": "access: %u %m %U %s",
            "quarkus.otel.sdk.disabled": "true",
            "nessie.version.store.type": "ROCKSDB",
            "nessie.version.store.persist.rocks.database-path": "data",
            "nessie.catalog.default-warehouse": "w",
            "nessie.catalog.warehouses.w.location": "s3://lake/",
            **{f"nessie.catalog.service.s3.default-options.{key}": value for key, value in store.items()},
            **(logins if issuer else {}),
            **(settings or {}),
        }

    def start(self, rules=()):
        """Starts Nessie with these rules. It reads them only now, so call this again to change them. Ports and tables stay."""
        rules = {f"nessie.server.authorization.rules.r{number}": rule for number, rule in enumerate(rules)}
        write_properties(self.process.directory / "config/application.properties", self.settings | rules)
        self.process.start().wait_for_output("Listening on")
        self.minio.wait_for_output("API: http")
        return self

    def spark_settings(self, name="lake"):
        """The settings of the catalog in Spark, without any login. Driver and executors also need `class_path`."""
        catalog = f"spark.sql.catalog.{name}"
        return {
            "spark.sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
            catalog: "org.apache.iceberg.spark.SparkCatalog",
            f"{catalog}.type": "rest",
            f"{catalog}.uri": self.uri,
            # Nessie refuses with status 500, after which Iceberg would try five more times.
            f"{catalog}.rest.client.max-retries": "1",
            f"{catalog}.view-endpoints-supported": "true",
            f"{catalog}.header.X-Iceberg-Access-Delegation": "vended-credentials",
        }

    def accesses(self):
        """Nessie's own access log, as (user, method, path, status). The user of a request without a valid token is `-`."""
        return re.findall(r"access: (\S+) (\S+) ([^?\s]+)\S* (\d+)", self.process.log.read_text())


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--issuer", metavar="URL")
    parser.add_argument("--audience", default="lake")
    for option, form in (("--write", "WHO=NAME"), ("--read", "WHO=NAME"), ("--set", "KEY=VALUE")):
        parser.add_argument(option, metavar=form, action="append", default=[], type=lambda it: it.split("=", 1))
    given = parser.parse_args()
    nessie = Nessie(given.directory.resolve(), given.issuer, given.audience, dict(given.set))
    nessie.start([may_write(*it) for it in given.write] + [may_read(*it) for it in given.read])
    print(json.dumps({"uri": nessie.uri, "classPath": nessie.class_path, "spark": nessie.spark_settings()}), flush=True)
    signal.pause()


if __name__ == "__main__":
    main()
