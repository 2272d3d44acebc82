"""Measures the table of deploy/docs/comparison.md. Spark gets only its addresses, and the settings that the plug-in requires."""

import contextlib
import itertools
import os
import statistics
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pyarrow
from adbc_driver_flightsql import dbapi as adbc
from impala import dbapi as impyla
from libra_kit import HttpError, Rest, equal, request
from libra_kit.benchmark import OPTIONS, SCRATCH, Jvm, ask, figure
from libra_kit.lakehouse import LIBRA, PLUGIN, SPARK_HOME
from libra_kit.processes import Process, free_port
from pyhive import hive

LARGE_RESULT = "SELECT id, id * 0.5d AS half, string(id) AS name, id % 2 = 0 AS is_even FROM range({0}, {0} + 1000000)"
GROUP_BY = "SELECT id % 10, count(*), sum(amount) FROM sales WHERE amount > -{} GROUP BY 1"
# Each of these queries gets a new literal, so that Libra's result cache cannot answer.
LITERALS = itertools.count(1)
WARM_UP_QUERIES = 300


def start_spark(name, main_class, ready, settings, **variables):
    settings = settings | {"spark.ui.port": free_port(), "spark.driver.extraJavaOptions": "-XX:-UseDynamicNumberOfCompilerThreads"}
    options = [word for key, value in settings.items() for word in ("--conf", f"{key}={value}")]
    command = [SPARK_HOME / "bin/spark-submit", *options, "--class", main_class, "spark-internal"]
    spark = Process(SCRATCH / name, command, SPARK_HOME=str(SPARK_HOME), SPARK_LOCAL_IP="127.0.0.1", **variables).start()
    spark.wait_for_output(ready)
    return Jvm(spark.child.pid)


class ThriftServer:
    def __init__(self):
        self.ports = {"thrift": free_port()}
        address = {"HIVE_SERVER2_THRIFT_BIND_HOST": "127.0.0.1", "HIVE_SERVER2_THRIFT_PORT": str(self.ports["thrift"])}
        main_class = "org.apache.spark.sql.hive.thriftserver.HiveThriftServer2"
        self.spark = start_spark("thrift-server", main_class, "Starting ThriftBinaryCLIService on port", {}, **address)

    def cpu_ms(self):
        return self.spark.cpu_ms()


class Libra:
    def __init__(self, *options, driver_memory="1g"):
        settings = {
            "spark.driver.extraClassPath": PLUGIN,
            "spark.connect.grpc.interceptor.classes": "org.libra.spark.LibraInterceptor",
            "spark.connect.grpc.binding.address": "127.0.0.1",
            "spark.connect.grpc.binding.port": (spark_port := free_port()),
            "spark.scheduler.mode": "FAIR",
            "spark.driver.memory": driver_memory,
            # The Thrift Server always uses Hive's catalog.
            "spark.sql.catalogImplementation": "hive",
        }
        self.spark = start_spark("spark", "org.apache.spark.sql.connect.service.SparkConnectServer", "Spark Connect server started", settings)
        self.ports = {name: free_port() for name in ("http", "grpc", "connect", "flight", "livy", "thrift")}
        options += tuple(f"--set=libra.node.{name}=127.0.0.1:{port}" for name, port in self.ports.items())
        command = [LIBRA, "serve", f"--set=spark.remote=sc://127.0.0.1:{spark_port}", *options]
        watchdog = Process(SCRATCH / "libra", command).start()
        watchdog.wait_until(self.is_ready)
        [child] = "".join(it.read_text() for it in Path(f"/proc/{watchdog.child.pid}").glob("task/*/children")).split()
        self.coordinator = Path(f"/proc/{child}")

    def is_ready(self):
        with contextlib.suppress(OSError, HttpError), request("GET", f"http://127.0.0.1:{self.ports['http']}/actuator/health/readiness"):
            return True

    def cpu_ms(self):
        ticks = (self.coordinator / "stat").read_text().rsplit(") ", 1)[1].split()[11:13]
        return self.spark.cpu_ms() + 10 * sum(map(int, ticks))

    def memory_mb(self):
        return int((self.coordinator / "statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6


class ThriftClient:
    """PyHive with its blocking call. impyla fetches the large result, because it decodes columns much faster."""

    def __init__(self, server):
        self.port = server.ports["thrift"]
        self.connection = hive.connect("127.0.0.1", self.port, username="analyst")

    def rows(self, sql):
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.execute(sql)
            return cursor.fetchall()

    def count_large_result(self, sql):
        with impyla.connect("127.0.0.1", self.port, user="analyst", auth_mechanism="PLAIN") as connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return len(cursor.fetchall())

    def close(self):
        self.connection.close()


class RestClient:
    def __init__(self, server):
        self.api = Rest(f"http://127.0.0.1:{server.ports['http']}")

    def rows(self, sql):
        return self.api.rows_of(self.api.submit(sql, wait=50))

    def count_large_result(self, sql):
        url = f"{self.api.url}/api/v1/statements/{self.api.submit(sql, wait=50)['jobId']}/result"
        with request("GET", url, headers={"Accept": "application/vnd.apache.arrow.stream"}) as response:
            return pyarrow.ipc.open_stream(response.read()).read_all().num_rows

    def close(self):
        """Each request has its own connection."""


class FlightClient:
    def __init__(self, server):
        self.connection = adbc.connect(f"grpc://127.0.0.1:{server.ports['flight']}", autocommit=True)

    def rows(self, sql):
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall()

    def count_large_result(self, sql):
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetch_arrow_table().num_rows

    def close(self):
        self.connection.close()


class Side:
    """One port of one server."""

    def __init__(self, name, server, client_class):
        self.name, self.server, self.connect = name, server, lambda: client_class(server)
        self.client = self.connect()


def select_one(client, times=1):
    for _ in range(times):
        equal([list(row) for row in client.rows("SELECT 1")], [[1]])


def elapsed_ms(action):
    began = time.perf_counter()
    action()
    return (time.perf_counter() - began) * 1000


def median_ms(times, action):
    return statistics.median(elapsed_ms(action) for _ in range(times))


def connect_and_query(side):
    clients = []

    def first_query():
        clients.append(side.connect())
        select_one(clients[-1])

    median = median_ms(5, first_query)
    for client in clients:
        client.close()
    return median


def throughput(side, clients=8, each=20):
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(clients) as pool:
        connected = [stack.enter_context(contextlib.closing(side.connect())) for _ in range(clients)]
        list(pool.map(select_one, connected))
        return clients * each * 1000 / elapsed_ms(lambda: list(pool.map(lambda it: select_one(it, each), connected)))


def processor_time(side, times=60):
    before = side.server.cpu_ms()
    select_one(side.client, times)
    return (side.server.cpu_ms() - before) / times


def group_by(side):
    return median_ms(15, lambda: equal(len(side.client.rows(GROUP_BY.format(next(LITERALS)))), 10))


def large_result(side):
    return elapsed_ms(lambda: equal(side.client.count_large_result(LARGE_RESULT.format(next(LITERALS))), 1_000_000))


MEASURES = [
    ("connect and first SELECT 1", "ms", connect_and_query),
    ("SELECT 1", "ms", lambda side: median_ms(40, lambda: select_one(side.client))),
    ("GROUP BY on 100,000 rows", "ms", group_by),
    ("SELECT 1 with 8 clients", "queries/s", throughput),
    ("processor time of SELECT 1", "ms", processor_time),
    ("1,000,000 rows into Python", "ms", large_result),
]


def compare(sides, name, unit, measure):
    """The first side is the peer. It runs before each other side, so that both JVMs get equally warm. The first turn is a warm-up."""
    values = {side: [] for side in sides}
    for turn in range(OPTIONS.turns + 1):
        for side in (it for port in sides[1:] for it in (sides[0], port)):
            value = measure(side)
            if turn:
                values[side].append(value)
                ask("row", measure=name, side=side.name, value=value, unit=unit)
    for side in sides:
        figure(f"{name}, {side.name}", statistics.median(values[side]), unit)
    for side in sides[1:]:
        figure(f"{name}, {side.name}, ratio", statistics.median(values[side]) / statistics.median(values[sides[0]]))


def peak_memory_mb(process):
    """0 for a process that has ended."""
    _, found, rest = (process / "status").read_text().partition("VmHWM:")
    return int(rest.split()[0]) * 1024 / 1e6 if found else 0


def export(command, file, rows):
    """Runs a command that prints the rows. Returns its seconds, and its peak memory in MB."""
    with file.open("wb") as out:
        began, peak = time.perf_counter(), 0
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out)
        # The peak that the kernel reports at the end includes the memory of this script before `exec`.
        while process.poll() is None:
            peak = max(peak, peak_memory_mb(Path(f"/proc/{process.pid}")))
            time.sleep(0.02)
        seconds = time.perf_counter() - began
    equal(process.returncode, 0, command)
    with file.open("rb") as saved:
        if file.suffix == ".arrow":
            equal(sum(it.num_rows for it in pyarrow.ipc.open_stream(saved)), rows, command)
        else:
            equal(sum(b"true" in line or b"false" in line for line in saved), rows, command)
    return seconds, peak


def compare_exports(rows):
    """Most rows are beyond what Libra stores. The ratios are those of a tenth, because beeline takes a minute for a million."""
    peer = ThriftServer()
    # The driver holds all rows of a partition. It gets as much memory as with `libra dev`.
    libra = Libra("--set=libra.results.max-bytes=32MiB", driver_memory="2g")
    url = f"http://127.0.0.1:{libra.ports['http']}"
    jdbc = f"jdbc:hive2://127.0.0.1:{peer.ports['thrift']}/default;fetchSize=10000"
    beeline = ["java", "-cp", SPARK_HOME / "jars/*", "org.apache.hive.beeline.BeeLine", "-u", jdbc, "-n", "analyst"]

    def with_curl(sql):
        result = f"{url}/api/v1/statements/{Rest(url).submit(sql)['jobId']}/result?follow=true"
        return ["curl", "--silent", "--fail", "--noproxy", "*", "--header", "Accept: text/csv", result]

    clients = {
        "beeline.csv": lambda sql: [*beeline, "--silent=true", "--outputformat=csv2", "-e", sql],
        **{f"libra-sql.{it}": lambda sql, it=it: [LIBRA, "sql", "--url", url, "--format", it, sql] for it in ("csv", "jsonl", "arrow")},
        "curl.csv": with_curl,
    }

    def measure(name, count):
        sql = LARGE_RESULT.replace("1000000", str(count)).format(next(LITERALS))
        return export(clients[name](sql), SCRATCH / name, count)

    before = libra.memory_mb()
    for name in clients:
        measure(name, rows // 100)
    turns = [{name: measure(name, rows // 10) for name in clients} for _ in range(OPTIONS.turns)]
    seconds = {name: statistics.median(turn[name][0] for turn in turns) for name in clients}
    figure("beeline.csv, a tenth of the rows", seconds["beeline.csv"], "s")
    for name in list(clients)[1:]:
        figure(f"{name}, a tenth of the rows, ratio", seconds[name] / seconds["beeline.csv"], at_most=0.5)
        all_seconds, memory = measure(name, rows)
        figure(f"{name}, all rows", all_seconds, "s")
        figure(f"{name}, memory", memory, "MB", at_most=200)
    figure("growth of the coordinator's memory", peak_memory_mb(libra.coordinator) - before, "MB", at_most=200)


def main():
    if OPTIONS.export_rows:
        return compare_exports(OPTIONS.export_rows)
    peer, libra = ThriftServer(), Libra()
    ports = [("Thrift", ThriftClient), ("REST", RestClient), ("Flight SQL", FlightClient)]
    sides = [Side("Thrift Server", peer, ThriftClient), *(Side(f"Libra, {name}", libra, client) for name, client in ports)]
    for side in sides[:2]:
        side.client.rows("CREATE TABLE sales USING parquet AS SELECT id, id % 1000 AS amount FROM range(100000)")
        select_one(side.client, WARM_UP_QUERIES)
    for name, unit, measure in MEASURES:
        compare(sides, name, unit, measure)
    figure("memory of the coordinator at the end", libra.memory_mb(), "MB")


main()
# Threads of the clients would keep this process alive.
os._exit(0)
