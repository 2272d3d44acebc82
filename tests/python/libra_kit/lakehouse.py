"""Coordinators and Spark servers whose only catalog is `nessie.Nessie`. Start the script with `lakehouse_script` of the Rust harness."""

import base64
import contextlib
import http.client
import json
import os
import secrets
import subprocess
import sys
import uuid
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import parse_qs

from .checks import wait_until
from .clients import HttpError, Rest, request
from .processes import Process, free_port, write_properties
from .relay import Relay

ADMIN_TOKEN = "a-token-of-the-operators-choice"
LIBRA, PLUGIN = os.environ["LIBRA_TEST_BIN"], os.environ["LIBRA_TEST_PLUGIN"]
SPARK_HOME = Path(find_spec("pyspark").origin).parent
# The workers of `local-cluster` cannot find out the version of Scala.
_SPARK_VARIABLES = {"SPARK_HOME": str(SPARK_HOME), "SPARK_LOCAL_IP": "127.0.0.1", "SPARK_SCALA_VERSION": "2.13", "PYSPARK_PYTHON": sys.executable}


def new_signing_key():
    return subprocess.check_output(["openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"], text=True)


def new_ticket_key():
    return f"{secrets.token_hex(32)}\n"


def fields_of(jwt):
    """The header and the claims of a JWT, in one dictionary."""
    header, claims = (json.loads(base64.urlsafe_b64decode(f"{part}==")) for part in jwt.split(".")[:2])
    return header | claims


def token_of(exchange):
    """The token of a request to the catalog; empty if it has none."""
    return exchange.headers.get("authorization", "").removeprefix("Bearer ")


def spark_settings(nessie, directory):
    """The settings of all servers and batches. They have no storage key."""
    return nessie.spark_settings() | {
        "spark.sql.defaultCatalog": "lake",
        "spark.sql.catalogImplementation": "in-memory",
        "spark.sql.warehouse.dir": str(directory / "warehouse"),
        "spark.libra.sharedDirectory": str(directory / "shared"),
        "spark.driver.extraClassPath": nessie.class_path,
        "spark.executor.extraClassPath": nessie.class_path,
        "spark.default.parallelism": "2",
        "spark.sql.shuffle.partitions": "2",
        "spark.ui.showConsoleProgress": "false",
    }


def private_spark_home(directory):
    """The executors of `local-cluster` write below SPARK_HOME. This one keeps their logs apart from those of other tests."""
    directory.mkdir(parents=True)
    for name in ("bin", "jars", "python"):
        (directory / name).symlink_to(SPARK_HOME / name)
    return directory


class SparkServer(Process):
    """A Spark Connect server with the plug-in. Each executor is a process of its own, without the plug-in's jar."""

    def __init__(self, directory, settings, executors=2):
        home, port, ui_port = private_spark_home(directory / "home"), free_port(), free_port()
        main = ["--class", "org.apache.spark.sql.connect.service.SparkConnectServer", "spark-internal"]
        command = [home / "bin/spark-submit", "--properties-file", "spark.conf", *main]
        super().__init__(directory, command, **_SPARK_VARIABLES | {"SPARK_HOME": str(home)})
        self.address, self.ui = f"sc://127.0.0.1:{port}", f"http://127.0.0.1:{ui_port}"
        own = {
            "spark.master": f"local-cluster[{executors},3,1024]",
            "spark.scheduler.mode": "FAIR",
            "spark.scheduler.minRegisteredResourcesRatio": 1,
            "spark.scheduler.maxRegisteredResourcesWaitingTime": "300s",
            "spark.cores.max": 3 * executors,
            "spark.local.dir": directory / "local",
            "spark.ui.port": ui_port,
            "spark.driver.host": "127.0.0.1",
            "spark.driver.extraClassPath": f"{settings['spark.driver.extraClassPath']}:{PLUGIN}",
            "spark.connect.grpc.binding.address": "127.0.0.1",
            "spark.connect.grpc.binding.port": port,
            "spark.connect.grpc.interceptor.classes": "org.libra.spark.LibraInterceptor",
        }
        write_properties(directory / "spark.conf", settings | own)

    def wait_until_ready(self):
        self.wait_for_output("Spark Connect server started at")


class Coordinator(Process):
    """One node. Spark reaches its token endpoint through `relay`, if the cluster is recorded."""

    def __init__(self, directory):
        super().__init__(directory, None, **_SPARK_VARIABLES, SPARK_LIBRA_PARENT=str(os.getpid()))
        self.ports = {name: free_port() for name in ("http", "grpc", "connect", "flight", "livy", "thrift")}
        self.addresses = {name: f"127.0.0.1:{port}" for name, port in self.ports.items()}
        self.url, self.relay = f"http://{self.addresses['http']}", Relay(self.ports["http"])

    def write_keys(self, name, keys):
        """Replaces the file `signing-keys` or `ticket-keys`."""
        new = self.directory / "new-keys"
        new.touch(0o600)
        new.write_text("".join(keys))
        new.replace(self.directory / name)

    def wait_until_ready(self):
        def is_ready():
            with contextlib.suppress(OSError, HttpError), request("GET", f"{self.url}/actuator/health/readiness"):
                return True

        self.wait_until(is_ready)


class Cluster:
    """Coordinators with logins and authorization. `balancer` leads to any running one, and its URL is the issuer."""

    def __init__(self, directory, size):
        self.nodes = [Coordinator(directory / f"node-{number + 1}") for number in range(size)]
        self.balancer = Relay(*(it.ports["http"] for it in self.nodes))
        # The newest key is the last.
        self.keys = {"signing-keys": [new_signing_key()], "ticket-keys": [new_ticket_key()]}

    def identity_settings(self, *catalogs):
        """The settings that give these catalogs the user's identity."""
        settings = {"libra.issuer.url": self.balancer.url} | {f"libra.issuer.{name}": name for name in self.keys}
        for name in catalogs:
            settings |= {f"libra.catalogs.{name}.identity": "user", f"libra.catalogs.{name}.audience": "lake"}
        return settings

    def start(self, settings, is_recorded=False):
        """Starts all nodes, and waits for them."""
        common = {
            "libra.security.authentication": "token",
            "libra.security.roles.admin.users": "admins",
            "libra.bootstrap-token": ADMIN_TOKEN,
            "libra.authorization": "on",
            "libra.node.watchdog": "false",
            "libra.cluster.heartbeat-ms": 250,
            "libra.cluster.election-ms": [1000, 2000],
            "libra.cluster.lease-ms": 4000,
            **{f"libra.cluster.peers.{number}": node.addresses["grpc"] for number, node in enumerate(self.nodes, 1)},
        }
        for number, node in enumerate(self.nodes, 1):
            own = {"libra.node.id": number} | {f"libra.node.{name}": address for name, address in node.addresses.items()}
            if is_recorded:
                own["libra.node.advertise-http"] = f"127.0.0.1:{node.relay.port}"
            for name, keys in self.keys.items():
                node.write_keys(name, keys)
            node.command = [LIBRA, "serve", *(f"--set={key}={value}" for key, value in (common | own | settings).items())]
            node.start()
        for node in self.nodes:
            node.wait_until_ready()

    def admin(self, line, check=True):
        """Runs `libra admin`, and returns all that it prints."""
        endpoints = ",".join(it.addresses["grpc"] for it in self.nodes if it.child)
        variables = {"LIBRA_TOKEN": ADMIN_TOKEN, "LIBRA_ADMIN_ENDPOINT": endpoints}
        done = subprocess.run([LIBRA, "admin", *line.split()], env=variables, capture_output=True, text=True)
        if check and done.returncode:
            raise RuntimeError(f"libra admin {line}: {done.stderr}{done.stdout}")
        return done.stderr + done.stdout

    def create_token(self, user, options=""):
        return self.admin(f"tokens create --user {user} {options}").split()[-1]

    def token_requests(self):
        """The ticket and the exchange of each recorded request for a token."""
        exchanges = [it for node in self.nodes for it in node.relay.exchanges if (it.method, it.path) == ("POST", "/oauth/token")]
        return [(parse_qs(it.body.decode())["client_secret"][0], it) for it in exchanges]


class ClusterClient(Rest):
    """A client of the REST API that repeats a request at other coordinators. It never repeats a statement."""

    def __init__(self, cluster, token=None, headers=None):
        super().__init__(cluster.nodes[0].url, token, headers)
        self.nodes = cluster.nodes

    def call(self, method, path, body=None):
        headers = self.headers | {"Idempotency-Key": str(uuid.uuid4())}

        def ask():
            for node in self.nodes:
                try:
                    return [Rest(node.url, headers=headers).call(method, path, body)]
                except HttpError as error:
                    if error.status != 503:
                        raise
                except (OSError, http.client.HTTPException):
                    pass

        return wait_until(f"an answer to {method} {path}", ask)[0]
