"""What fairness costs a user who is alone on the server, beside an older build. The sides take turns."""

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import check_output

import data
from figures import ratio, rows, scaled
from libra_kit.benchmark import OPTIONS, REPOSITORY
from servers import libra, older_libra

TPCH_QUERIES, THREADS = [1, 3, 5, 6, 12, 18], 16


def compare(name, run, warm_up, pieces):
    """`run` takes a side and a piece of work, and returns rows. Both sides must return the same."""
    sides = [libra(), older_libra()]
    seconds = {side: [] for side in sides}
    for turn, piece in enumerate(warm_up + pieces):
        results = []
        for side in sides[:: 1 if turn % 2 else -1]:
            began = time.perf_counter()
            results.append(run(side, piece))
            seconds[side].append(time.perf_counter() - began)
        data.expect_rows(*results, name)
    for side in sides:
        del seconds[side][: len(warm_up)]
        rows(name, side.name, seconds[side])
    ratio(f"{name}, time to the older Libra's", *(sum(seconds[it]) for it in sides), at_most=1.1)


def alone_tpch():
    """Six queries of TPC-H, one after the other."""
    directory = Path(OPTIONS.tpch or check_output([REPOSITORY / "tests/tpch.sh"], text=True).strip()).resolve()
    clients = {side: side.thrift("a") for side in (libra(), older_libra())}
    for client in clients.values():
        for sql in ("CREATE SCHEMA tpch", "USE tpch", "SET spark.libra.resultCache.enabled = false"):
            client(sql)
        for table in directory.glob("*.parquet"):
            client(f"CREATE TABLE {table.stem} USING parquet LOCATION '{table}'")
    texts = [(directory / f"q{number}.sql").read_text() for number in TPCH_QUERIES[: scaled(len(TPCH_QUERIES))]]
    compare("A alone, TPC-H", lambda side, sql: clients[side](sql), texts, texts * scaled(2))


def alone_threads():
    """Small statements from 16 threads. They are more than the slots, so some of them are probed."""

    def send_queries(side, texts):
        with ThreadPoolExecutor(THREADS) as threads:
            return [row for found in threads.map(side.rest("a"), texts) for row in found]

    for side in (libra(), older_libra()):
        data.create_tables(side)
    first, *others = [[data.small_query() for _ in range(THREADS * scaled(2))] for _ in range(1 + scaled(2))]
    compare(f"A alone, {THREADS} threads of small statements", send_queries, [first], others)
