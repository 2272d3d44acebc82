"""Appends 0, 1, 2, … to a table, until the file in the argument exists. Its executors need tokens too."""

import itertools
import os
import sys
import time

from pyspark.sql import SparkSession

spark = SparkSession.builder.getOrCreate()
try:
    spark.table("hr.pay").show()
except Exception as error:
    print("refused:", error, flush=True)
for number in itertools.count():
    is_last = os.path.exists(sys.argv[1])
    spark.sql(f"INSERT INTO {('lake', 'signed')[number % 2]}.etl.by_batch VALUES ({number})")
    if is_last:
        break
    time.sleep(10)
print("rows:", number + 1)
