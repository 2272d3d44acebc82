#!/usr/bin/env bash
# An INSERT that narrows a number reports a division by zero as an overflow.
#
# Seen with pyspark 4.3.0, on Linux with Java 17.
# Expected: DIVIDE_BY_ZERO, whatever the type of the column.
# Seen: DIVIDE_BY_ZERO for a BIGINT column. For an INT column CAST_OVERFLOW_IN_TABLE_INSERT, with the advice to use try_cast.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check pyspark==4.3.0
cd "$work"
venv/bin/python - 2>"$work/log" <<'PYTHON' || { tail "$work/log"; exit 1; }
import re
import sys

from pyspark.sql import SparkSession

spark = SparkSession.builder.master("local[1]").config("spark.driver.host", "127.0.0.1")
spark = spark.config("spark.ui.enabled", "false").getOrCreate()
seen = {}
for kind in ["BIGINT", "INT"]:
    spark.sql(f"CREATE TABLE of_{kind} (id {kind}) USING parquet")
    try:
        spark.sql(f"INSERT INTO of_{kind} SELECT 1 DIV id FROM range(1)")
    except Exception as error:
        seen[kind] = re.search(r"\[([A-Z_]+)]", str(error))[1]
print(seen)
spark.stop()
sys.exit(0 if seen == {"BIGINT": "DIVIDE_BY_ZERO", "INT": "CAST_OVERFLOW_IN_TABLE_INSERT"} else 1)
PYTHON
