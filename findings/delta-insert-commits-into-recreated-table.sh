#!/usr/bin/env bash
# An INSERT into a Delta table that is dropped and created again meanwhile succeeds, and leaves the new table unreadable.
#
# Seen with pyspark 4.1.4 and delta-spark_4.1_2.13 4.4.1, Java 17, on Linux.
# Expected: the INSERT fails, because its table is gone, and the new table stays empty.
# Seen: the INSERT writes the old table's next version into the new table's log, and reports success. A SELECT then fails with
#   DELTA_STATE_RECOVER_ERROR if the versions happen to be contiguous, and with DELTA_VERSIONS_NOT_CONTIGUOUS otherwise.
#   The INSERT fails as expected if it has opened a data file before the DROP.
# Why it matters: many pipelines drop and create their tables, and a managed table gets the same directory again.
#
# Needs Java 17 and Maven. Prints the outcomes and the versions in the log, and fails if they change.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check pyspark==4.1.4
for artifact in io.delta:delta-{spark_4.1_2.13,storage,kernel-{api,defaults,unitycatalog}}:4.4.1 \
  io.unitycatalog:unitycatalog-{client,hadoop}:0.6.0; do
  mvn --quiet dependency:copy -DoutputDirectory="$work/jars" -Dartifact="$artifact" >log 2>&1 || { tail log; exit 1; }
done
cat >try.py <<'PYTHON'
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pyspark.sql import SparkSession

settings = {
    "spark.driver.extraClassPath": "jars/*",
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.databricks.delta.snapshotPartitions": "1",
    "spark.ui.enabled": "false",
}


def wait_for(path):
    while not path.exists():
        time.sleep(0.1)


def outcome(action):
    try:
        return action()
    except Exception as error:
        return re.search(r"DELTA_\w+", str(error)).group()


with SparkSession.builder.master("local[2]").config(map=settings).getOrCreate() as spark, ThreadPoolExecutor() as threads:
    for table, old_rows in [("young", 0), ("old", 2)]:
        started, released = Path(f"{table}.started").absolute(), Path(f"{table}.released").absolute()

        def slow(value):
            started.touch()
            wait_for(released)
            return value

        spark.udf.register("slow", slow, "long")
        spark.sql(f"CREATE TABLE {table} (id BIGINT) USING delta")
        for _ in range(old_rows):
            spark.sql(f"INSERT INTO {table} VALUES (1)")
        # The shuffle makes the INSERT open its data file only after the slow function has returned.
        insert = threads.submit(spark.sql, f"INSERT INTO {table} SELECT slow(id) FROM range(7, 8, 1, 1) DISTRIBUTE BY 1")
        wait_for(started)
        spark.sql(f"DROP TABLE {table}")
        spark.sql(f"CREATE TABLE {table} (name STRING) USING delta")
        released.touch()
        print(table, "INSERT:", outcome(lambda: insert.result() and "succeeded"))
        print(table, "versions:", sorted(int(it.stem) for it in Path("spark-warehouse", table, "_delta_log").glob("*.json")))
        print(table, "SELECT:", outcome(lambda: spark.table(table).collect()))
PYTHON
env -u SPARK_HOME SPARK_LOCAL_IP=127.0.0.1 PATH="$work/venv/bin:$PATH" python try.py 2>log | tee seen || { tail log; exit 1; }
diff seen - <<'END'
young INSERT: succeeded
young versions: [0, 1]
young SELECT: DELTA_STATE_RECOVER_ERROR
old INSERT: succeeded
old versions: [0, 3]
old SELECT: DELTA_VERSIONS_NOT_CONTIGUOUS
END
