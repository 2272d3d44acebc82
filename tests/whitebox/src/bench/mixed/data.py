"""The tables and the statements. DuckDB computes the expected rows from the same files."""

import itertools
import json
import math
import time
from decimal import Decimal
from functools import cache

import duckdb
import numpy
import pyarrow as pa
from libra_kit import dashboard
from libra_kit.benchmark import OPTIONS, SCRATCH
from pyarrow import parquet
from servers import ADMIN, OPEN_CORES, libra

ROOT = SCRATCH / "tables"
ROWS_PER_TASK = 10_000
# With this setting, a task reads one file of `events`, as if each had 128 MB.
ONE_FILE_PER_TASK = "SET spark.sql.files.maxPartitionBytes = 4m"
ORDERS_BY_FORMAT = {"Parquet": "orders", "Delta": "orders_delta", "Iceberg": "ice.shop.orders"}
_serial_numbers = itertools.count(1)


@cache
def reference():
    """Writes the files, and returns a DuckDB that has them as tables."""
    dashboard.write_tables(ROOT)
    rng = numpy.random.default_rng(1)
    for part in range(OPEN_CORES):
        columns = {"id": numpy.arange(ROWS_PER_TASK), "customer": rng.integers(0, dashboard.ROWS["customers"], ROWS_PER_TASK)}
        (ROOT / f"events/part={part}").mkdir(parents=True)
        parquet.write_table(pa.table(columns), ROOT / f"events/part={part}/rows.parquet")
    database = duckdb.connect()
    for name in [*dashboard.ROWS, "events"]:
        database.execute(f"CREATE VIEW {name} AS FROM read_parquet('{ROOT}/{name}/**/*.parquet', hive_partitioning = true)")
    database.execute("CREATE TABLE orders_delta AS FROM orders")
    database.execute("ATTACH ':memory:' AS ice; CREATE SCHEMA ice.shop; CREATE TABLE ice.shop.orders AS FROM orders")
    return database


@cache
def create_tables(side):
    reference()
    run = side.thrift(ADMIN)
    for sql in [*dashboard.definitions(ROOT), f"CREATE TABLE events USING parquet LOCATION '{ROOT}/events'", "MSCK REPAIR TABLE events"]:
        run(sql)


@cache
def create_lake_tables():
    create_tables(libra())
    run = libra().rest(ADMIN)
    run(f"CREATE TABLE orders_delta USING delta LOCATION '{ROOT}/orders_delta' AS SELECT * FROM orders")
    run("CREATE TABLE ice.shop.orders USING iceberg AS SELECT * FROM orders")


def append_to_delta_table():
    """Commits a file as another engine does. A write through Libra would wait for the long statements."""
    table = ROOT / "orders_delta"
    version = len(list(table.glob("_delta_log/*.json")))
    file, added = table / f"{version}.parquet", f"FROM orders WHERE id % 100 = {version}"
    reference().execute(f"COPY ({added}) TO '{file}'; INSERT INTO orders_delta {added}")
    now = int(1000 * time.time())
    actions = [
        {"commitInfo": {"timestamp": now, "operation": "WRITE", "operationParameters": {}}},
        {"add": {"path": file.name, "partitionValues": {}, "size": file.stat().st_size, "modificationTime": now, "dataChange": True}},
    ]
    (table / f"_delta_log/{version:020}.json").write_text("".join(json.dumps(it) + "\n" for it in actions))


def check_rows(found, sql):
    """Compares rows with DuckDB's for the same query."""
    expect_rows(found, reference().cursor().execute(sql).fetchall(), sql)


def expect_rows(found, expected, what):
    """The last digits of a sum depend on the order of its terms. Some clients get dates as text."""

    def is_equal(one, other):
        return math.isclose(float(one), float(other)) if isinstance(other, (float, Decimal)) else str(one) == str(other)

    pairs = [pair for rows in zip(found, expected) for pair in zip(*rows, strict=True)]
    assert len(found) == len(expected) and all(itertools.starmap(is_equal, pairs)), f"{what}: {found[:5]}, not {expected[:5]}"


def small_query(table="orders"):
    """Groups 100,000 rows. No text repeats, so no cache has the result."""
    condition = f"total > {next(_serial_numbers) / 10}"
    return f"SELECT status, count(*), sum(total) FROM {table} WHERE {condition} GROUP BY status ORDER BY status"


def query_that_looks_small():
    """Joins 100,000 rows to 50 million. Its shape changes, so that Libra cannot learn that it is not small."""
    number = next(_serial_numbers)
    terms = " + ".join(["o.items", "c.age"][number >> bit & 1] for bit in range(10))
    # Spark notices a cancellation only between batches of `orders`, so each row has few matches.
    return f"SELECT max({terms} + {number}) FROM orders o JOIN customers c ON o.id % 20 = c.id % 20"


def _hashes(repeats):
    # The partition's number keeps the statement off the small path, which its tiny input would allow.
    return f"sha2(repeat(string((id + spark_partition_id()) % 10), {repeats}), 512) <> ''"


@cache
def _repeats_per_second():
    """The argument of `_hashes` with which a task takes one second on an idle Spark."""
    run, repeats = libra().rest(ADMIN), 10_000
    for turn in range(2):
        began = time.monotonic()
        run(f"SELECT count(*) + {turn} FROM range(0, {ROWS_PER_TASK}, 1, 1) WHERE {_hashes(repeats)}")
    return repeats / (time.monotonic() - began)


def work(seconds):
    """A condition on the column `id` that is always true. A task needs these seconds to evaluate it."""
    if OPTIONS.tasks == "compute":
        return _hashes(int(seconds * _repeats_per_second()))
    return f"IF(id % {ROWS_PER_TASK // 100} = 0, java_method('java.lang.Thread', 'sleep', {int(10 * seconds)}L) <> '', true)"


def long_statement(tasks, seconds):
    """Its first stage has this number of tasks, each of these seconds. It counts their rows. No text repeats."""
    rows = f"range(0, {tasks * ROWS_PER_TASK}, 1, {tasks})"
    return f"SELECT count(*) FROM {rows} WHERE {work(seconds)} AND id <> -{next(_serial_numbers)}"
