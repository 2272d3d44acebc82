#!/usr/bin/env bash
# With Arrow's LZ4 compression, PySpark cannot read a Spark Connect result whose string column has no characters.
#
# Seen with pyspark 4.3.0 and pyarrow 26.0.1, on Linux with Java 17.
# Expected: spark.sql.execution.arrow.compression.codec changes no result.
# Seen: with lz4, an empty string, a NULL string and SHOW TABLES of an empty schema raise
#   OSError: Lz4 compressed input contains less than one frame
# `SELECT 'a'` works with lz4, and all four work with zstd.
# What helps: zstd.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check 'pyspark[connect]==4.3.0' 'pyarrow==26.0.1'
cd "$work"
SPARK_LOCAL_IP=127.0.0.1 venv/bin/python - 2>"$work/log" <<'PYTHON' || { tail "$work/log"; exit 1; }
import sys

from pyspark.sql import SparkSession

EMPTY = ["SELECT ''", "SELECT CAST(NULL AS STRING)", "SHOW TABLES"]
spark = SparkSession.builder.remote("local[1]").config("spark.connect.grpc.binding.address", "127.0.0.1").getOrCreate()
failed = []
for codec in ("zstd", "lz4"):
    spark.conf.set("spark.sql.execution.arrow.compression.codec", codec)
    for query in ["SELECT 'a'", *EMPTY]:
        try:
            print(f"{codec}, {query}: {len(spark.sql(query).collect())} rows")
        except OSError as error:
            print(f"{codec}, {query}: {error}")
            failed.append((codec, query))
spark.stop()
sys.exit(0 if failed == [("lz4", query) for query in EMPTY] else 1)
PYTHON
