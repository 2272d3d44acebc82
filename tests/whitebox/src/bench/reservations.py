"""Measures for `libra-bench reservations`: `reservations.py TPCH_DIRECTORY`. Prints each duration as a line of JSON."""

import itertools
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from libra_kit import wait_until
from libra_kit.pools import api, cancel_all, run, session, set_pool, until_tasks
from pyspark.sql.types import LongType
from short_queries import measure, seconds, short_queries

TPCH = Path(sys.argv[1])
LOW = "low-priority"
TASK_SECONDS, LONG_STATEMENTS, SHORT_QUERIES = 40, 30, 200
RANGES = ["SELECT COUNT(*) FROM range(1000000000)", "SELECT COUNT(*) FROM range(100000000)", "SELECT AVG(id) FROM range(1000000)"]
# Each has a number of rows that takes a task some seconds.
LONG = {
    "SELECT max(length(sha2(string(id), 256))) FROM %s": 1_000_000,
    "SELECT * FROM (SELECT xxhash64(id) AS id FROM %s SORT BY string(id)) WHERE monotonically_increasing_id() < 0": 1_000_000,
    "INSERT INTO written SELECT length(sha2(string(id), 512)) FROM %s": 1_000_000,
    "SELECT max(in_python(id)) FROM %s": 20_000,
}
spark = session(LOW)


def set_reservation(size):
    set_pool("interactive", reservedSlots=size, reservedCores=size)
    # The next statement brings the pools to Spark.
    run("SELECT 1")


def run_long(text, rows, tasks):
    spark.sql(text % f"range(0, {rows * tasks}, 1, {tasks})").collect()


def rows_for_long_tasks(text, rows):
    run_long(text, rows // 10, 2)
    return int(rows * TASK_SECONDS / seconds(lambda: run_long(text, rows, 2)))


def under_load(kinds, cores, side, count):
    """The first kind has the cores at first."""
    with ThreadPoolExecutor(LONG_STATEMENTS) as threads:
        for number, kind in zip(range(LONG_STATEMENTS), itertools.cycle(kinds)):
            threads.submit(run_long, *kind, cores)
            if number == 0:
                until_tasks(cores)
        wait_until("all long statements are there", lambda: len(api.statements("queued") + api.statements("running")) >= LONG_STATEMENTS)
        short_queries(side, count)
        spark.interruptAll()
        cancel_all()


run("SET spark.libra.resultCache.enabled = false")
run("CREATE TABLE written (n INT) USING parquet")
spark.udf.register("in_python", lambda id: id + sum(range(5_000)), LongType())
kinds = [(text, rows_for_long_tasks(text, rows)) for text, rows in LONG.items()]
short_queries("warm-up", 60)
for first in range(len(kinds)):
    short_queries("idle", SHORT_QUERIES // len(kinds))
    under_load(kinds[first:] + kinds[:first], 2, "with reservations", SHORT_QUERIES // len(kinds))
set_reservation(0)
# This measures only the wait for a core. Without the reserved slot, the query waits for more than five minutes.
set_pool("interactive", reservedSlots=1)
under_load(kinds, 3, "without reservations", 1)

for table in TPCH.glob("*.parquet"):
    run(f"CREATE TABLE {table.stem} USING parquet LOCATION '{table}'")
queries = [("TPC-H", (TPCH / f"q{number}.sql").read_text()) for number in range(1, 23)]
for turn, (name, sql) in enumerate(queries + [("counts of range", it) for it in RANGES * 2]):
    run(sql, LOW)
    for reservation in sorted([0, 1], reverse=turn % 2 == 0):
        set_reservation(reservation)
        measure(name, "with reservations" if reservation else "without reservations", sql, LOW)
