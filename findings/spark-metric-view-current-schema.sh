#!/usr/bin/env bash
# A metric view of Spark gives other numbers after USE, while an ordinary view keeps its table.
#
# Seen with pyspark 4.3.0 in local mode, on Linux with Java 17.
# Expected: `source: orders` means the table of the schema in which the view was created, as in an ordinary view.
# Seen: after USE of a schema that has its own table `orders`, the metric view sums that table, without an error.
# Why: Spark resolves the definition of a metric view with the current schema of each query.
# What helps: write the source with its catalog and schema.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check 'pyspark==4.3.0'
cd "$work"
venv/bin/python - 2>"$work/log" <<'PYTHON' || { tail "$work/log"; exit 1; }
import sys

from pyspark.sql import SparkSession

spark = SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false").getOrCreate()
for schema, amount in [("south", 20), ("north", 1)]:
    spark.sql(f"CREATE SCHEMA {schema}")
    spark.sql(f"USE {schema}")
    spark.sql(f"CREATE TABLE orders USING csv AS SELECT 'tea' AS item, {amount} AS amount")
spark.sql("CREATE VIEW ordinary AS SELECT sum(amount) AS total FROM orders")
spark.sql(
    """CREATE VIEW metrics WITH METRICS LANGUAGE YAML AS $$
version: 0.1
source: orders
dimensions:
  - name: item
    expr: item
measures:
  - name: total
    expr: sum(amount)
$$"""
)
seen = []
for schema in ["north", "south"]:
    spark.sql(f"USE {schema}")
    totals = [spark.sql(sql).first()[0] for sql in ["TABLE north.ordinary", "SELECT measure(total) FROM north.metrics"]]
    print(f"after USE {schema}: the ordinary view and the metric view give {totals}")
    seen.append(totals)
spark.stop()
sys.exit(0 if seen == [[1, 1], [1, 20]] else 1)
PYTHON
