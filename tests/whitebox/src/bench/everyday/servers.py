"""The servers that are compared. Spark gets only its addresses, the table formats, and the settings that the plug-in requires."""

import contextlib
import os
import subprocess
import sys
from pathlib import Path

from libra_kit import HttpError, request
from libra_kit.benchmark import OPTIONS, SCRATCH, Jvm
from libra_kit.lakehouse import ADMIN_TOKEN, LIBRA, PLUGIN, SPARK_HOME
from libra_kit.processes import Process, free_port

CONNECT_SERVER = "org.apache.spark.sql.connect.service.SparkConnectServer"
PROCESSORS = len(os.sched_getaffinity(0))
FORMAT_JARS = ":".join(it for it in os.environ["LIBRA_TEST_LAKE"].split(":") if Path(it).name.startswith(("delta", "iceberg", "unitycatalog")))
SETTINGS = {
    # The Thrift Server always uses Hive's catalog.
    "spark.sql.catalogImplementation": "hive",
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension,org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.catalog.ice": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.ice.type": "hadoop",
    # As with `libra dev`. The driver holds all rows of a partition of a result.
    "spark.driver.memory": "2g",
    "spark.driver.extraClassPath": FORMAT_JARS,
    "spark.driver.extraJavaOptions": f"-XX:-UseDynamicNumberOfCompilerThreads {OPTIONS.java_options}",
}


class Server:
    """A Spark server. It ends with its `with` block."""

    token = None

    def __init__(self, name, main_class, ready, settings, **variables):
        self.name, self.directory = name, SCRATCH / f"{name}-{free_port()}"
        settings = SETTINGS | {"spark.ui.port": free_port(), "spark.sql.catalog.ice.warehouse": self.directory / "ice"} | settings
        options = [word for key, value in settings.items() for word in ("--conf", f"{key}={value}")]
        command = [SPARK_HOME / "bin/spark-submit", *options, "--class", main_class, "spark-internal"]
        variables |= {"SPARK_HOME": str(SPARK_HOME), "SPARK_LOCAL_IP": "127.0.0.1", "PYSPARK_PYTHON": sys.executable}
        self.processes = [Process(self.directory, command, **variables).start()]
        self.processes[0].wait_for_output(ready)
        self.spark = Jvm(self.processes[0].child.pid)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in reversed(self.processes):
            process.kill()


class ThriftServer(Server):
    def __init__(self, settings=None):
        self.ports = {"thrift": free_port()}
        address = {"HIVE_SERVER2_THRIFT_BIND_HOST": "127.0.0.1", "HIVE_SERVER2_THRIFT_PORT": str(self.ports["thrift"])}
        main_class = "org.apache.spark.sql.hive.thriftserver.HiveThriftServer2"
        super().__init__("thrift-server", main_class, "Starting ThriftBinaryCLIService on port", settings or {}, **address)


class SparkConnect(Server):
    def __init__(self, settings=None, name="spark-connect"):
        self.ports = {"connect": free_port()}
        address = {"spark.connect.grpc.binding.address": "127.0.0.1", "spark.connect.grpc.binding.port": self.ports["connect"]}
        super().__init__(name, CONNECT_SERVER, "Spark Connect server started", address | (settings or {}))


class Libra(SparkConnect):
    """With logins, privileges are on. The user `analyst` may then create schemas, and so owns all that the cases use."""

    def __init__(self, *options, settings=None, has_logins=False):
        own = {
            "spark.driver.extraClassPath": f"{FORMAT_JARS}:{PLUGIN}",
            "spark.connect.grpc.interceptor.classes": "org.libra.spark.LibraInterceptor",
            "spark.scheduler.mode": "FAIR",
            # As `libra dev` and the image do. The further task slot is the reserved one.
            "spark.master": f"local[{PROCESSORS + 1}]",
            "spark.default.parallelism": PROCESSORS,
        }
        super().__init__(own | (settings or {}), "libra")
        options += (f"--set=spark.remote=sc://127.0.0.1:{self.ports['connect']}",)
        self.ports = {name: free_port() for name in ("http", "grpc", "connect", "flight", "livy", "thrift")}
        options += tuple(f"--set=libra.node.{name}=127.0.0.1:{port}" for name, port in self.ports.items())
        if has_logins:
            logins = {"security.authentication": "token", "security.roles.admin.users": "admins", "bootstrap-token": ADMIN_TOKEN}
            options += tuple(f"--set=libra.{key}={value}" for key, value in logins.items())
        watchdog = Process(self.directory / "coordinator", [LIBRA, "serve", *options]).start()
        self.processes.append(watchdog)
        watchdog.wait_until(self.is_ready)
        [child] = "".join(it.read_text() for it in Path(f"/proc/{watchdog.child.pid}").glob("task/*/children")).split()
        self.coordinator = Path(f"/proc/{child}")
        if has_logins:
            self.token = self.admin("tokens", "create", "--user", "analyst").split()[-1]
            for catalog in ("spark_catalog", "ice"):
                self.admin("privileges", "grant", "CREATE", "CATALOG", catalog, "--to", "analyst")

    def admin(self, *words):
        variables = {"LIBRA_TOKEN": ADMIN_TOKEN, "LIBRA_ADMIN_ENDPOINT": f"127.0.0.1:{self.ports['grpc']}"}
        return subprocess.check_output([LIBRA, "admin", *words], env=variables, text=True)

    def is_ready(self):
        with contextlib.suppress(OSError, HttpError), request("GET", f"http://127.0.0.1:{self.ports['http']}/actuator/health/readiness"):
            return True

    def memory_mb(self):
        return int((self.coordinator / "statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6
