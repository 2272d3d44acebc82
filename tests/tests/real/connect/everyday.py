"""Everyday use of PySpark: `everyday.py URL VERSION TABLE`. Fails at the first wrong result."""

import logging
import sys
import threading

import pandas
import pyspark
from pyspark.errors import PySparkException
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

URL, VERSION, TABLE = sys.argv[1:]
# PySpark prints the server's stack trace of each error.
logging.disable()


def error_of(query):
    try:
        spark.sql(query).collect()
    except PySparkException as error:
        return error.getCondition(), error.getSqlState()


def interrupted():
    """Runs a query that sleeps in Spark, and interrupts it. Returns the query's errors."""
    errors = []

    def sleep():
        spark.addTag("slow")
        try:
            spark.sql("SELECT reflect('java.lang.Thread', 'sleep', bigint(60000))").collect()
        except PySparkException as error:
            errors.append(str(error))

    sleeper = threading.Thread(target=sleep)
    sleeper.start()
    while sleeper.is_alive():
        spark.interruptTag("slow")
        sleeper.join(0.2)
    return errors


assert pyspark.__version__.startswith(VERSION), pyspark.__version__
spark = SparkSession.builder.remote(URL).create()

assert spark.sql("SELECT :n * 2 AS n", {"n": 21}).collect() == [(42,)]
assert error_of("SELECT * FROM no_such_table") == ("TABLE_OR_VIEW_NOT_FOUND", "42P01")
assert error_of("SELECT 1 / (id - 7) FROM range(10)") == ("DIVIDE_BY_ZERO", "22012")

# A plan with deeper nesting than most protobuf libraries allow.
chain = spark.range(3)
for n in range(60):
    chain = chain.withColumn("n", F.col("id") + n)
assert [row.n for row in chain.collect()] == [59, 60, 61]

# 10 MB each way.
frame = pandas.DataFrame({"id": range(10_000), "text": [f"{n:01000}" for n in range(10_000)]})
assert spark.createDataFrame(frame).toPandas().equals(frame)

spark.range(5).createOrReplaceTempView("five")
spark.sql(f"CREATE TABLE {TABLE} USING parquet AS SELECT * FROM five")
spark.sql(f"INSERT INTO {TABLE} VALUES (5)")
assert spark.table(TABLE).count() == 6
spark.sql(f"DROP TABLE {TABLE}")

(canceled,) = interrupted()
assert "OPERATION_CANCELED" in canceled, canceled

other = SparkSession.builder.remote(URL).create()
assert not other.catalog.tableExists("five")
other.stop()
if VERSION > "4.0":
    assert spark.cloneSession().table("five").count() == 5
spark.stop()
