"""Measures for `libra-bench python`. Bob has PYTHON on the confined side, so Libra also validates his results. On the other he has CODE.

The arguments of `libra_kit.users` are those of the confined side. Then: the other side's port of Spark Connect and its tokens, the
number of turns, and a file for the durations.
"""

import json
import os
import sys
import time
from pathlib import Path

from libra_kit import equal, spark_session
from libra_kit.users import session
from pyspark.sql import functions as F

PORT, TOKENS, TURNS, OUTPUT = sys.argv[5], json.loads(sys.argv[6]), int(sys.argv[7]), Path(sys.argv[8])
ROWS = 10_000_000
WARM_UP_TURNS = 6


def unconfined_session(user):
    return spark_session(f"sc://127.0.0.1:{PORT}/;authorization=Bearer%20{TOKENS[user]}")


def side_of_worker(_):
    try:
        os.listdir("/")
    except PermissionError:
        return "confined"
    return "unconfined"


def milliseconds(spark, addend):
    """The function does little, so that its work does not hide the sandbox's. A new addend rules out any cache."""
    add = F.pandas_udf(lambda values: values + addend, "long")
    query = spark.range(0, ROWS, 1, 2).select(F.sum(add("id")))
    began = time.monotonic()
    equal(query.collect()[0][0], ROWS * (ROWS - 1) // 2 + ROWS * addend)
    return 1000 * (time.monotonic() - began)


sessions, lines = {}, []
for side, connect, privilege in (("confined", session, "PYTHON"), ("unconfined", unconfined_session, "CODE")):
    connect("admin").sql(f"GRANT {privilege} TO bob").collect()
    sessions[side] = connect("bob")
    equal(sessions[side].range(1).select(F.udf(side_of_worker)("id")).first()[0], side)

for turn in range(-WARM_UP_TURNS, TURNS):
    measure = "warm-up" if turn < 0 else "a pandas UDF over 10 million rows"
    for side in sorted(sessions, reverse=turn % 2 == 0):
        lines.append(json.dumps({"measure": measure, "side": side, "ms": milliseconds(sessions[side], turn)}))
OUTPUT.write_text("\n".join(lines))
for spark in sessions.values():
    spark.stop()
