#!/usr/bin/env bash
# Spark creates a partitioned table in a directory with a colon in its name, but then refuses most INSERTs into it.
#
# Seen with Apache Spark 4.3.0 (pyspark from PyPI), Java 17, master local.
# Expected: a table at `.../10:00` accepts every INSERT, or Spark refuses to create it.
# Seen: CREATE TABLE AS succeeds, and so does an INSERT into a new static partition. An INSERT into an existing
#   partition, and one with dynamic partitions, fail with "Relative path in absolute URI: 10:00/day=1".
#   Spark builds the default location of each existing partition with Hadoop's Path.suffix, which parses the name as a URI.
# Where it matters: a pipeline that names its directories by the time of day works once, and fails in its second write.
#
# Prints the outcome of each statement, and fails if one changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check pyspark==4.3.0
cd "$work"
SPARK_LOCAL_IP=127.0.0.1 "$work/venv/bin/python" - 2>/dev/null <<'PYTHON'
import os
import sys

from pyspark.errors import PySparkException
from pyspark.sql import SparkSession

builder = SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false")
spark = builder.config("spark.driver.bindAddress", "127.0.0.1").getOrCreate()
spark.sql(f"CREATE TABLE t USING parquet PARTITIONED BY (day) LOCATION '{os.getcwd()}/10:00' AS SELECT 1 AS id, 1 AS day")
seen = []
for rows in ["PARTITION (day = 1) VALUES (2)", "VALUES (3, 3)", "PARTITION (day = 4) VALUES (4)"]:
    try:
        spark.sql(f"INSERT INTO t {rows}")
        outcome = "succeeds"
    except PySparkException as error:
        outcome = str(error).splitlines()[0]
    seen.append(outcome)
    print(f"INSERT INTO t {rows:32} {outcome}")
refusal = "java.net.URISyntaxException: Relative path in absolute URI: 10:00/day=1"
sys.exit(0 if seen == [refusal, refusal, "succeeds"] else 1)
PYTHON
