"""Streams CSV files of orders from DIRECTORY/input to DIRECTORY/table: `ingest_orders.py DIRECTORY`."""

import os
import sys

from pyspark.sql import SparkSession
from pyspark.sql import functions as F


def start(spark, directory, table_format="parquet"):
    orders = spark.readStream.schema("order_id STRING, amount DECIMAL(12, 2)").csv(f"{directory}/input")
    return (
        orders.withColumn("ingested_at", F.current_timestamp())
        .writeStream.queryName("ingest_orders")  # the name in Libra's console, metrics and alerts
        # After a restart, the query continues from its checkpoint. Libra locks this directory against a second query.
        .option("checkpointLocation", f"{directory}/checkpoint")
        .start(f"{directory}/table", table_format)
    )


if __name__ == "__main__":
    print(f"process {os.getpid()} starts", flush=True)
    # If the query fails, this call raises its exception. The program then fails too, and Libra restarts it.
    start(SparkSession.builder.getOrCreate(), sys.argv[1]).awaitTermination()
