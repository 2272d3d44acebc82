"""Measures how soon a notebook with 50 changes goes on after its Spark server was killed.

    python tests/checks/takeover.py [--kills 3]

It needs a Python with PySpark's client, `target/release/libra`, and SPARK_HOME. First the notebook runs on one of two fixed
servers, then on a server that Libra has launched, with a spare one. The exit code is 1 if a limit is missed.
"""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cost import PLUGIN, free_port
from pyspark.sql.connect.session import SparkSession

CHECKOUT = Path(__file__).resolve().parents[2]
LIMITS_S = {"fixed servers": 5.0, "launched server": 1.0}
# The machine is quiet when its processors are idle for this share of QUIET_FOR_S.
QUIET_SHARE = 0.85
# Longer than the 5 s after which Libra replaces a spare server that was taken.
QUIET_FOR_S = 6
QUIET_WITHIN_S = 300


class Cluster:
    """A coordinator, and the Spark servers that this program starts for it."""

    def __init__(self, folder, processes):
        self.folder, self.processes, self.jar = folder, processes, folder / "plug-in.jar"
        self.ports = {name: f"127.0.0.1:{free_port()}" for name in ("HTTP", "GRPC", "CONNECT", "FLIGHT", "LIVY", "THRIFT")}
        subprocess.run([CHECKOUT / "coordinator/spark-plugin/build.sh", self.jar], check=True)

    def start(self, command, variables=None):
        log = self.processes.enter_context(open(self.folder / "log", "a"))
        variables = {**os.environ, "SPARK_LOCAL_IP": "127.0.0.1", **(variables or {})}
        process = subprocess.Popen(command, cwd=self.folder, env=variables, stdout=log, stderr=log)
        self.processes.callback(process.wait)
        self.processes.callback(process.terminate)
        return process

    def start_spark(self, port):
        settings = {
            "spark.driver.extraClassPath": self.jar,
            "spark.connect.grpc.interceptor.classes": PLUGIN + "LibraInterceptor",
            "spark.connect.grpc.binding.address": "127.0.0.1",
            "spark.connect.grpc.binding.port": port,
            "spark.ui.enabled": "false",
        }
        command = [f"{os.environ['SPARK_HOME']}/bin/spark-submit", "--master", "local[2]"]
        command += [word for key, value in settings.items() for word in ("--conf", f"{key}={value}")]
        return self.start([*command, "--class", "org.apache.spark.sql.connect.service.SparkConnectServer", "spark-internal"])

    def start_libra(self, settings):
        variables = {f"LIBRA_NODE_{name}": address for name, address in self.ports.items()}
        self.start([CHECKOUT / "target/release/libra", "serve"], variables | settings)
        until_quiet()

    def admin(self, *words):
        command = [CHECKOUT / "target/release/libra", "admin", "--endpoint", self.ports["GRPC"], *words]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def drivers(self):
        """The process ids of the servers that the coordinator has launched."""
        pattern = f"SparkSubmit .*{PLUGIN}ServerDriver .*{self.ports['HTTP']}"
        return [int(pid) for pid in subprocess.check_output(["pgrep", "-f", pattern]).split()]

    def end_drivers(self):
        with contextlib.suppress(subprocess.CalledProcessError):
            for pid in self.drivers():
                os.kill(pid, signal.SIGKILL)


def until_quiet():
    """Waits until servers have started and are warm. Both keep the processors busy."""

    def idle_s():
        return float(Path("/proc/uptime").read_text().split()[1])

    for _ in range(QUIET_WITHIN_S // QUIET_FOR_S):
        before = idle_s()
        time.sleep(QUIET_FOR_S)
        if idle_s() - before >= QUIET_SHARE * QUIET_FOR_S * os.cpu_count():
            return
    raise TimeoutError("the machine is not quiet")


def notebook(cluster):
    """A session with 50 changes: 44 in SQL, and 6 views of DataFrames."""
    spark = SparkSession.builder.remote(f"sc://{cluster.ports['CONNECT']}").create()
    for n in range(11):
        spark.sql(f"SET notebook.key{n} = {n}")
        spark.sql(f"DECLARE VARIABLE limit{n} INT DEFAULT {n}")
        spark.sql(f"CREATE TEMPORARY FUNCTION plus{n}(x BIGINT) RETURNS BIGINT RETURN x + {n}")
        spark.sql(f"CREATE TEMPORARY VIEW numbers{n} AS SELECT id FROM range({n + 10})")
    for n in range(6):
        spark.table(f"numbers{n}").where("id % 2 = 0").createOrReplaceTempView(f"even{n}")
    return spark


def cell_s(spark):
    """Runs a cell that needs objects of each kind. Returns how long it took."""
    began = time.monotonic()
    assert spark.sql("SELECT plus3(count(*)) + limit2 FROM even0").collect()[0][0] == 10
    return time.monotonic() - began


def kill_and_run(spark, pid):
    """How long the cell takes without a kill, and directly after one."""
    cell_s(spark)
    until_quiet()
    usual = cell_s(spark)
    os.kill(pid, signal.SIGKILL)
    return usual, cell_s(spark)


def on_fixed_servers(cluster, kills):
    ports = [free_port(), free_port()]
    servers = [cluster.start_spark(port) for port in ports]
    cluster.start_libra({"LIBRA_SPARK_REMOTE": f"sc://127.0.0.1:{ports[0]}"})
    spark = notebook(cluster)
    cluster.admin("servers", "add", f"sc://127.0.0.1:{ports[1]}")
    for kill in range(kills):
        if kill > 0:
            servers[1] = cluster.start_spark(ports[1])
        yield kill_and_run(spark, servers[0].pid)
        servers.reverse()
        ports.reverse()
    spark.stop()


def in_launched_servers(cluster, kills):
    cluster.processes.callback(cluster.end_drivers)
    launch = {"MASTER": "local[2]", "SPARK_HOME": os.environ["SPARK_HOME"], "JAR": str(cluster.jar)}
    settings = {f"LIBRA_SPARK_LAUNCH_{key}": value for key, value in launch.items()}
    cluster.start_libra({"LIBRA_SESSION_MODE": "ISOLATED", "LIBRA_SPARK_SERVER_GROUPS": "default.spare=1", **settings})
    spark = notebook(cluster)
    for _ in range(kills):
        pid = spark.sql("SELECT reflect('java.lang.ProcessHandle', 'current')").collect()[0][0]
        assert int(pid) in cluster.drivers(), pid
        yield kill_and_run(spark, int(pid))
    spark.stop()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=3)
    kills = parser.parse_args().kills
    is_missed = False
    for (name, limit), measure in zip(LIMITS_S.items(), (on_fixed_servers, in_launched_servers)):
        with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as processes:
            for usual, after in measure(Cluster(Path(folder), processes), kills):
                ratio = f"{after / usual:.1f} times as long as without a kill"
                print(f"{name}: {after:.2f} s after the kill, {ratio}; at most {limit} s", flush=True)
                is_missed |= after > limit
    return is_missed


if __name__ == "__main__":
    sys.exit(main())
