#!/usr/bin/env bash
# Over Spark Connect, collect() of a LIMIT runs a task for each partition, although the first partition has enough rows.
#
# Seen with pyspark 4.1.4, Java 17, master local.
# Expected: `LIMIT 3` on 40 partitions of 100 rows runs one task, as `show()` does.
# Seen: "show(): 1 tasks" and "collect(): 41 tasks". Each partition is read, and its first rows are shuffled to one task.
# Why it matters: a preview of a large table opens a file in each partition.
#
# Prints both counts, and fails if they change.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --no-compile --disable-pip-version-check "pyspark[connect]==4.1.4"
cat >"$work/limit.py" <<'PYTHON'
import pathlib

from pyspark import SparkContext
from pyspark.sql import SparkSession

events = pathlib.Path("events").resolve()
events.mkdir()
settings = {"enabled": "true", "dir": events.as_uri(), "compress": "false", "rolling.enabled": "false"}
builder = SparkSession.builder.remote("local[2]").config("spark.connect.grpc.binding.address", "127.0.0.1")
spark = builder.config(map={f"spark.eventLog.{key}": value for key, value in settings.items()}).getOrCreate()


def tasks_so_far():
    SparkContext.getOrCreate()._jsc.sc().listenerBus().waitUntilEmpty()
    [log] = events.glob("local-*")
    return log.read_text().count('"SparkListenerTaskEnd"')


query = spark.sql("SELECT id FROM range(0, 4000, 1, 40) LIMIT 3")
query.show()
shown = tasks_so_far()
query.collect()
collected = tasks_so_far() - shown
print(f"show(): {shown} tasks\ncollect(): {collected} tasks")
assert (shown, collected) == (1, 41)
PYTHON
cd "$work"
SPARK_LOCAL_IP=127.0.0.1 "$work/venv/bin/python" limit.py 2>errors || { tail errors; exit 1; }
