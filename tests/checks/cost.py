"""Measures what `SELECT 1` costs more than with an older build: time until the answer, and processor time.

    python3 tests/checks/cost.py OLDER_CHECKOUT [--calls 10000]
    python3 tests/checks/cost.py OLDER_CHECKOUT --latency --calls 1000    # only times, also of cache hits and a small INSERT
    python3 tests/checks/cost.py OLDER_CHECKOUT --latency --logins        # as a user with grants, under authorization

Both checkouts need `target/release/libra` (or that of `--profile`), and SPARK_HOME names Spark. Each build gets a metastore, and a Spark
server with its own plug-in. The calls go to them in turns. The exit code is 1 if a limit is missed.

Two JVMs differ by more than the plug-in needs. So the plug-in's time comes from Java Flight Recorder: it is the plug-in's
share of the samples, times the processor time of the JVM without its compiler and garbage collector.
"""

import argparse
import contextlib
import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

MAX_SLOWER_MS = 2.0
MAX_MORE_PROCESSOR_MS = 0.3
MAX_LATENCY_RATIO = 1.1
QUERY = "SELECT sum(id) FROM small"
# For each case of `--latency`: the statement, its pool, and the level of the result cache that must answer it.
CASES = {
    "SELECT 1": ("SELECT 1", "default", None),
    "small query": ("SELECT sum(id) FROM small WHERE id < {number}", "default", None),
    "small query of a partition": ("SELECT sum(id) FROM days WHERE day = 1 AND id < {number}", "default", None),
    "cache hit in Spark": (QUERY, "default", "spark"),
    "cache hit in the coordinator": (QUERY, "dashboards", "coordinator"),
    "INSERT": ("INSERT INTO small VALUES (1)", "default", None),
}
ADMIN_TOKEN = "the-token-of-the-benchmark"
WARM_UP_CALLS = 2_000
START_WITHIN_S = 180
PLUGIN = "org.libra.spark."
# The plug-in passes each request and each call of the parser on to Spark. What happens there is Spark's own work.
PASSES_ON = ("org.sparkproject.connect.grpc.", "java.lang.reflect.Method.invoke")
THREADS_OF_THE_JVM = ("C1 Compiler", "C2 Compiler", "GC Thread", "G1 ", "VM ", "JFR ")


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def ticks_ms(stat):
    """The processor time in a file `stat` of /proc."""
    fields = stat.read_text().rsplit(") ", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")


class Build:
    """A coordinator, its Spark server, and their Hive metastore."""

    def __init__(self, checkout, profile, directory, processes, settings_of_node):
        self.directory, self.times_ms, self.cache_levels = directory, [], []
        directory.mkdir()
        jar, spark_port, port = directory / "plug-in.jar", free_port(), free_port()
        subprocess.run([checkout / "coordinator/spark-plugin/build.sh", jar], check=True)
        settings = {
            "spark.driver.extraClassPath": jar,
            "spark.driver.extraJavaOptions": "-XX:FlightRecorderOptions:stackdepth=512 -XX:-UseDynamicNumberOfCompilerThreads",
            "spark.connect.grpc.interceptor.classes": PLUGIN + "LibraInterceptor",
            "spark.connect.grpc.binding.address": "127.0.0.1",
            "spark.connect.grpc.binding.port": spark_port,
            "spark.scheduler.mode": "FAIR",
            "spark.sql.catalogImplementation": "hive",
            # The coordinator caches nothing from an embedded catalog.
            "spark.hadoop.hive.metastore.uris": self.start_metastore(jar, processes),
            "spark.ui.port": free_port(),
        }
        spark = [f"{os.environ['SPARK_HOME']}/bin/spark-submit", "--master", "local[2]"]
        spark += [word for key, value in settings.items() for word in ("--conf", f"{key}={value}")]
        spark += ["--class", "org.apache.spark.sql.connect.service.SparkConnectServer", "spark-internal"]
        self.spark = self.start("spark", spark, processes)
        # An older build ignores variables of ports that it does not have.
        ports = {f"LIBRA_NODE_{name}": f"127.0.0.1:{free_port()}" for name in ("GRPC", "CONNECT", "FLIGHT", "LIVY", "THRIFT")}
        ports |= {"LIBRA_NODE_HTTP": f"127.0.0.1:{port}", "LIBRA_SPARK_REMOTE": f"sc://127.0.0.1:{spark_port}"}
        self.program, self.admin_port = checkout / "target" / profile / "libra", ports["LIBRA_NODE_GRPC"]
        self.token = settings_of_node.get("LIBRA_BOOTSTRAP_TOKEN")
        self.watchdog = self.start("libra", [self.program, "serve"], processes, ports | settings_of_node)
        self.connection = http.client.HTTPConnection("127.0.0.1", port)

    def start(self, name, command, processes, variables=None):
        log = processes.enter_context(open(self.directory / f"{name}.log", "w"))
        variables = {**os.environ, "SPARK_LOCAL_IP": "127.0.0.1", **(variables or {})}
        process = subprocess.Popen(command, cwd=self.directory, env=variables, stdout=log, stderr=log)
        processes.callback(process.wait)
        processes.callback(process.terminate)
        return process

    def start_metastore(self, jar, processes):
        """Returns its URI, once it listens."""
        port, deadline = free_port(), time.monotonic() + START_WITHIN_S
        java = ["java", "--add-opens=java.base/java.net=ALL-UNNAMED", "-cp", f"{jar}:{os.environ['SPARK_HOME']}/jars/*"]
        java += ["-Ddatanucleus.schema.autoCreateAll=true", "-Ddatanucleus.connectionPoolingType=HikariCP"]
        java += ["-Dhive.metastore.schema.verification=false", "-Dhive.async.log.enabled=false"]
        java += [f"-Dhive.metastore.warehouse.dir={self.directory / 'spark-warehouse'}"]
        self.start("metastore", [*java, PLUGIN + "LoopbackMetastore", "-p", str(port)], processes)
        while True:
            try:
                socket.create_connection(("127.0.0.1", port)).close()
                return f"thrift://127.0.0.1:{port}"
            except ConnectionError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.5)

    def request(self, method, path, body):
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {self.token}"} if self.token else {})
        self.connection.request(method, f"/api/v1/{path}", json.dumps(body).encode(), headers)
        return json.load(self.connection.getresponse())

    def continue_as_plain_user(self):
        self.call("GRANT SELECT, MODIFY ON TABLE small TO ann")
        self.call("GRANT SELECT ON TABLE days TO ann")
        variables = {"LIBRA_TOKEN": self.token, "LIBRA_ADMIN_ENDPOINT": self.admin_port}
        self.token = subprocess.check_output([self.program, "admin", "tokens", "create", "--user", "ann"], env=variables, text=True).split()[-1]

    def call(self, sql="SELECT 1", pool="default"):
        # A new constant keeps the query out of the result cache.
        sql = sql.format(number=len(self.times_ms))
        began = time.perf_counter()
        statement = self.request("POST", "sessions/default/statements?wait=50", {"code": sql, "pool": pool})
        self.times_ms.append((time.perf_counter() - began) * 1000)
        if statement.get("state") != "succeeded":
            raise ConnectionError(statement)
        # Builds from before the stable names have another field.
        self.cache_levels.append(statement.get("cache", {}).get("level") or statement.get("reusedBy"))

    def wait_for_first_answer(self):
        deadline = time.monotonic() + START_WITHIN_S
        while True:
            try:
                return self.call()
            except ConnectionError:
                if time.monotonic() > deadline:
                    raise
                self.connection.close()
                time.sleep(0.5)

    def processor_ms(self):
        """Processor time so far: of the coordinator, and of Spark's own threads."""
        watchdog, spark = Path(f"/proc/{self.watchdog.pid}"), Path(f"/proc/{self.spark.pid}")
        children = "".join(file.read_text() for file in watchdog.glob("task/*/children")).split()
        of_jvm = 0
        for thread in spark.glob("task/*"):
            # Threads of statements end all the time.
            with contextlib.suppress(OSError):
                of_jvm += ticks_ms(thread / "stat") if (thread / "comm").read_text().startswith(THREADS_OF_THE_JVM) else 0
        return sum(ticks_ms(Path(f"/proc/{child}/stat")) for child in children), ticks_ms(spark / "stat") - of_jvm

    def recorder(self, *command):
        subprocess.run(["jcmd", str(self.spark.pid), *command], check=True, stdout=subprocess.DEVNULL)

    def plugin_samples(self):
        """Stops the recording. Returns the number of samples in the plug-in, and of all samples."""
        file = self.directory / "samples.jfr"
        self.recorder("JFR.stop", "name=cost", f"filename={file}")
        text = subprocess.check_output(["jfr", "print", "--stack-depth", "512", "--events", "jdk.ExecutionSample", file])
        samples = text.decode().split("jdk.ExecutionSample {")[1:]
        return sum(map(is_in_plugin, samples)), len(samples)


def is_in_plugin(sample):
    """Whether the plug-in works in this sample, or has called the code that does."""
    frames = [line.strip() for line in sample.partition("stackTrace = [")[2].splitlines()]
    nearest = next((at for at, frame in enumerate(frames) if frame.startswith(PLUGIN)), None)
    return nearest is not None and not frames[nearest - 1].startswith(PASSES_ON)


def in_turns(builds, calls, *statement):
    for number in range(calls):
        for build in builds if number % 2 else reversed(builds):
            build.call(*statement)


def compare_latencies(builds, calls):
    """Returns whether a limit is missed. As many calls again come first, as a warm-up."""
    for build in builds:
        build.wait_for_first_answer()
        build.call("CREATE TABLE small USING parquet AS SELECT 1 AS id")
        build.call("CREATE TABLE days USING parquet PARTITIONED BY (day) AS SELECT 1 AS id, 1 AS day")
        build.request("PUT", "pools/dashboards", {"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "maxStalenessSeconds": 600})
        if build.token:
            build.continue_as_plain_user()
    ratios = []
    for name, (sql, pool, level) in CASES.items():
        in_turns(builds, 2 * calls, sql, pool)
        if (levels := {it for build in builds for it in build.cache_levels[-calls:]}) != {level}:
            sys.exit(f"{name}: expected the cache level {level}, but got {levels}")
        before, now = (statistics.median(build.times_ms[-calls:]) for build in builds)
        print(f"{name}, p50: {before:.2f} ms before, {now:.2f} ms now, {now / before:.3f} times as long; at most {MAX_LATENCY_RATIO}", flush=True)
        ratios.append(now / before)
    return max(ratios) > MAX_LATENCY_RATIO


def measure(builds, calls):
    """For each build, in ms per call: the median time, and the processor time of coordinator and plug-in."""
    for build in builds:
        build.wait_for_first_answer()
    in_turns(builds, WARM_UP_CALLS)
    for build in builds:
        build.times_ms.clear()
        build.recorder("JFR.start", "name=cost", "settings=none", "+jdk.ExecutionSample#enabled=true", "+jdk.ExecutionSample#period=5ms")
    begins = [build.processor_ms() for build in builds]
    in_turns(builds, calls)
    ends = [build.processor_ms() for build in builds]
    for name, build, begin, end in zip(("before", "now"), builds, begins, ends):
        coordinator, spark = ((last - first) / calls for first, last in zip(begin, end))
        own, samples = build.plugin_samples()
        median, plugin = statistics.median(build.times_ms), spark * own / samples
        print(f"{name}: p50 {median:.2f} ms; processor time: coordinator {coordinator:.3f} ms, Spark {spark:.2f} ms,", end=" ")
        print(f"of that the plug-in {plugin:.3f} ms ({own} of {samples} samples)")
        yield median, coordinator + plugin


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("older", type=Path)
    parser.add_argument("--calls", type=int, default=10_000)
    parser.add_argument("--latency", action="store_true")
    parser.add_argument("--logins", action="store_true")
    parser.add_argument("--profile", default="release")
    options = parser.parse_args()
    checkouts = {"before": options.older.resolve(), "now": Path(__file__).resolve().parents[2]}
    settings = {"before": {}, "now": {}}
    if options.logins:
        logins = {"LIBRA_SECURITY_AUTHENTICATION": "token", "LIBRA_BOOTSTRAP_TOKEN": ADMIN_TOKEN}
        settings = {"before": logins | {"LIBRA_AUTHORIZATION": "on"}, "now": logins}
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as processes:
        builds = [Build(checkout, options.profile, Path(directory, name), processes, settings[name]) for name, checkout in checkouts.items()]
        if options.latency:
            return compare_latencies(builds, options.calls)
        before, now = measure(builds, options.calls)
    slower, more = now[0] - before[0], now[1] - before[1]
    print(f"p50: {slower:+.2f} ms, {now[0] / before[0]:.3f} times as long; at most {MAX_SLOWER_MS} ms")
    print(f"processor time: {more:+.3f} ms, {now[1] / before[1]:.3f} times as much; at most {MAX_MORE_PROCESSOR_MS} ms")
    return slower > MAX_SLOWER_MS or more > MAX_MORE_PROCESSOR_MS


if __name__ == "__main__":
    sys.exit(main())
