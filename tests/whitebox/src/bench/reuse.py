"""Measures for `libra-bench reuse`: `reuse.py TPCH_FOLDER THRIFT_PORT`. Prints each duration as a line of JSON."""

import itertools
import json
import os
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pyhive import hive

from libra_kit.pools import api, run

TPCH, THRIFT_PORT = Path(sys.argv[1]), int(sys.argv[2])
VIEWERS, SECONDS_BETWEEN_WRITES = 8, 60
QUERIES = [(TPCH / f"q{number}.sql").read_text().strip().rstrip(";") for number in range(1, 13)]
SPARK_PID = run("SELECT reflect('java.lang.ProcessHandle', 'current')")[0][0]


def on_thrift_server():
    cursor = hive.connect("127.0.0.1", THRIFT_PORT).cursor()

    def ask(sql):
        cursor.execute(sql)
        return cursor.fetchall()

    return ask


def on_libra(reuse):
    return lambda sql: api.sql(sql, reuse=reuse)


SIDES = {"Thrift Server": on_thrift_server, "without reuse": lambda: on_libra(False), "with reuse": lambda: on_libra(True)}


def note(measure, side, ms):
    print(json.dumps({"measure": measure, "side": side, "ms": ms}))


def dashboard(side):
    """One minute that begins with a write. Each viewer begins with another query."""
    viewers = [SIDES[side]() for _ in range(VIEWERS)]
    began = time.monotonic()
    viewers[0]("INSERT INTO lineitem SELECT * FROM lineitem LIMIT 100")

    def view(number):
        for done in itertools.count():
            if time.monotonic() - began > SECONDS_BETWEEN_WRITES:
                return done
            viewers[number](QUERIES[(number + done) % len(QUERIES)])

    with ThreadPoolExecutor(VIEWERS) as threads:
        answers = sum(threads.map(view, range(VIEWERS)))
    note("dashboard", side, 1000 * (time.monotonic() - began) / answers)


def clocks():
    ticks = Path(f"/proc/{SPARK_PID}/stat").read_text().split()[13:15]
    return {"time": time.monotonic(), "processor time": sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")}


def new_queries(kind, queries):
    """A comment makes each query new. The sides take turns."""
    for turn, sql in enumerate(queries):
        # Otherwise the first side would pay for the code that Spark generates.
        on_libra(False)(sql)
        for side in sorted(["with reuse", "without reuse"], reverse=turn % 2 == 0):
            before = clocks()
            SIDES[side]()(f"/* {uuid.uuid4()} */ {sql}")
            for what, after in clocks().items():
                note(f"new query, {kind}, {what}", side, 1000 * (after - before[what]))


def prepare(ask):
    for table in TPCH.glob("*.parquet"):
        ask(f"CREATE TABLE {table.stem} USING parquet AS SELECT * FROM parquet.`{table}`")
    return [len(ask(sql)) for sql in QUERIES]


with ThreadPoolExecutor() as both:
    ours, theirs = both.map(prepare, [on_libra(False), on_thrift_server()])
assert [min(it, 1000) for it in theirs] == ours, (ours, theirs)
for name in SIDES:
    dashboard(name)
new_queries("TPC-H", QUERIES + QUERIES[::-1])
run("CREATE TABLE days USING parquet PARTITIONED BY (day) AS SELECT id, int(id / 500) AS day FROM range(100000)")
for name, text in [
    ("small", "SELECT o_orderstatus, count(*) FROM orders GROUP BY 1"),
    ("one of 200 partitions", "SELECT id % 10, count(*) FROM days WHERE day = 7 GROUP BY 1"),
]:
    new_queries("warm-up", [text] * 4)
    new_queries(name, [text] * 30)
