"""Runs the example stream into a Delta table, until the file `stop` exists. Then counts each row."""

import json
import os
import sys
from collections import Counter
from pathlib import Path

import ingest_orders
from pyspark.sql import SparkSession

directory = Path(sys.argv[1])
starts = directory / "starts"


def is_alive(pid):
    try:
        return str(directory).encode() in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False


if any(is_alive(pid) for line in starts.read_text().splitlines() for pid in line.split()[1:]):
    (directory / "overlap").touch()
with starts.open("a") as file:
    # Libra's driver leads the process group. The parent is Spark's driver.
    file.write(f"{os.getpgrp()} {os.getppid()} {os.getpid()}\n")
print("the program begins", flush=True)

spark = SparkSession.builder.getOrCreate()
query = ingest_orders.start(spark, directory, "delta")
while not (directory / "stop").exists():
    query.awaitTermination(1)
query.processAllAvailable()
query.stop()
table = spark.read.load(str(directory / "table"), "delta")
(directory / "counts").write_text(json.dumps(Counter(row.order_id for row in table.collect())))
