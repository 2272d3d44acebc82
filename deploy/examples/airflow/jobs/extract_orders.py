"""Writes a day's orders as Parquet files: `extract_orders.py DIRECTORY`."""

import sys

from pyspark.sql import SparkSession

spark = SparkSession.builder.getOrCreate()
# A real job would read a source system here.
orders = spark.range(500).selectExpr("id AS order_id", "id % 100 + 1 AS product", "id % 3 + 1 AS quantity")
orders.write.mode("overwrite").parquet(sys.argv[1])
print(f"extracted {orders.count()} orders")
