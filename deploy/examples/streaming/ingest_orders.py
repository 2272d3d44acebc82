"""Streams CSV files of orders from FOLDER/input to FOLDER/table: `ingest_orders.py FOLDER`."""

import os
import sys

from pyspark.sql import SparkSession
from pyspark.sql import functions as F


def start(spark, folder, table_format="parquet"):
    orders = spark.readStream.schema("order_id STRING, amount DECIMAL(12, 2)").csv(f"{folder}/input")
    return (
        orders.withColumn("ingested_at", F.current_timestamp())
        .writeStream.queryName("ingest_orders")  # the name in Libra's console, metrics and alerts
        # After a restart, the query continues from its checkpoint. Libra locks this folder against a second query.
        .option("checkpointLocation", f"{folder}/checkpoint")
        .start(f"{folder}/table", table_format)
    )


if __name__ == "__main__":
    print(f"process {os.getpid()} starts", flush=True)
    # If the query fails, this call raises its exception. The program then fails too, and Libra restarts it.
    start(SparkSession.builder.getOrCreate(), sys.argv[1]).awaitTermination()
