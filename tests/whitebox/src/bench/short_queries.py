"""The short queries of `reservations.py` and `agents.py`. Prints each duration as a line of JSON."""

import itertools
import json
import time

from libra_kit.pools import run

SHORT = ["SELECT 1", "SELECT count(*) FROM range(1000)", "SELECT id % 10, count(*) FROM range(1000) GROUP BY 1 ORDER BY 1"]


def seconds(work):
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def measure(name, side, sql, pool):
    print(json.dumps({"measure": name, "side": side, "ms": 1000 * seconds(lambda: run(sql, pool))}))


def short_queries(side, count):
    for sql in itertools.islice(itertools.cycle(SHORT), count):
        measure("short queries", side, sql, "interactive")
