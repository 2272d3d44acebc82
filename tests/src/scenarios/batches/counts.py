"""Like Once.java, with executors: it records that it runs, counts rows with Spark, and writes its log."""

import sys
import time

from pyspark.sql import SparkSession

records, name, lines, run_ms = sys.argv[1:]
with open(f"{records}/{name}", "a") as record:
    record.write("ran\n")
spark = SparkSession.builder.getOrCreate()
assert spark.range(0, 1000, 1, 2).count() == 1000
for line in range(1, int(lines) + 1):
    print(f"line {line} of {name}")
time.sleep(int(run_ms) / 1000)
