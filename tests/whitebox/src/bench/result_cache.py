"""Measures for `libra-bench result-cache`: `result_cache.py TPCH_DIRECTORY`. Prints each duration as a line of JSON."""

import json
import os
import sys
import time
import uuid
from pathlib import Path

from libra_kit.pools import api, run

TPCH = Path(sys.argv[1])
QUERIES = [(TPCH / f"q{number}.sql").read_text().strip().rstrip(";") for number in range(1, 13)]
SPARK_PID = run("SELECT reflect('java.lang.ProcessHandle', 'current')")[0][0]


def print_duration(measure, side, ms):
    print(json.dumps({"measure": measure, "side": side, "ms": ms}))


def clocks():
    ticks = Path(f"/proc/{SPARK_PID}/stat").read_text().split()[13:15]
    return {"time": time.monotonic(), "processor time": sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")}


def new_queries(kind, queries):
    """An unused parameter makes each query new. The sides take turns."""
    for turn, sql in enumerate(queries):
        # Otherwise the first side would pay for the code that Spark generates.
        api.sql(sql, cache=False)
        for side in sorted(["with the result cache", "without the result cache"], reverse=turn % 2 == 0):
            before = clocks()
            api.sql(sql, cache=side == "with the result cache", parameters={"unused": str(uuid.uuid4())})
            for what, after in clocks().items():
                print_duration(f"new query, {kind}, {what}", side, 1000 * (after - before[what]))


for table in TPCH.glob("*.parquet"):
    run(f"CREATE TABLE {table.stem} USING parquet AS SELECT * FROM parquet.`{table}`")
new_queries("TPC-H", QUERIES + QUERIES[::-1])
run("CREATE TABLE days USING parquet PARTITIONED BY (day) AS SELECT id, int(id / 500) AS day FROM range(100000)")
for name, text in [
    ("small", "SELECT o_orderstatus, count(*) FROM orders GROUP BY 1"),
    ("one of 200 partitions", "SELECT id % 10, count(*) FROM days WHERE day = 7 GROUP BY 1"),
]:
    new_queries("warm-up", [text] * 4)
    new_queries(name, [text] * 30)
