#!/usr/bin/env bash
# Spark writes a bucketed Hive table without buckets if the session has read the table before.
#
# Seen with pyspark 4.3.0, on Linux with Java 17.
# Expected: an INSERT writes one file for each bucket.
# Seen: the files 00000_0… and 00001_0… without the read, and a single file part-00000… after it.
# Why: Spark caches the relation of the read, which has no buckets, and the INSERT uses it again.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check pyspark==4.3.0
cd "$work"
venv/bin/python - 2>"$work/log" <<'PYTHON' || { tail "$work/log"; exit 1; }
import sys

from pyspark.sql import SparkSession

spark = SparkSession.builder.master("local[1]").config("spark.driver.host", "127.0.0.1")
spark = spark.config("spark.ui.enabled", "false").enableHiveSupport().getOrCreate()
seen = {}
for table in ["unread", "was_read"]:
    spark.sql(f"CREATE TABLE {table} (id BIGINT) STORED AS parquet CLUSTERED BY (id) INTO 2 BUCKETS")
    if table == "was_read":
        spark.table(table).collect()
    spark.sql(f"INSERT INTO {table} SELECT id FROM range(0, 2, 1, 1)")
    seen[table] = sorted(file.rsplit("/", 1)[1][:7] for file in spark.table(table).inputFiles())
print(seen)
spark.stop()
sys.exit(0 if seen == {"unread": ["00000_0", "00001_0"], "was_read": ["part-00"]} else 1)
PYTHON
