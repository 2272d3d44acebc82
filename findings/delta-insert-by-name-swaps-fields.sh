#!/usr/bin/env bash
# INSERT BY NAME into a Delta table swaps the fields of a struct, without an error.
#
# Seen with pyspark 4.1.4 and delta-spark_4.1_2.13 4.4.1, Java 17, on Linux.
# Expected: BY NAME matches the fields of a struct by their names, as it does for a Parquet table.
# Seen: the row has x = 10 and y = 20, as BIGINT. A table with STRUCT<y: INT, x: INT> gets y = 10 and x = 20.
#   If the row has INT, so that no cast is needed, Delta matches the fields by name.
# Why it matters: Spark's reader of JSON infers BIGINT, and sorts fields by name. So an ordinary load has both conditions.
#
# Needs Java 17 and Maven. Prints what each table has stored, and fails if that changes.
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
from pyspark.sql import SparkSession

settings = {
    "spark.driver.extraClassPath": "jars/*",
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.databricks.delta.snapshotPartitions": "1",
    "spark.ui.enabled": "false",
}
with SparkSession.builder.master("local[1]").config(map=settings).getOrCreate() as spark:
    for source, kind in [("parquet", "BIGINT"), ("delta", "INT"), ("delta", "BIGINT")]:
        table = f"{source}_{kind}"
        spark.sql(f"CREATE TABLE {table} (z STRUCT<y: INT, x: INT>) USING {source}")
        spark.sql(f"INSERT INTO {table} BY NAME SELECT named_struct('x', {kind}(10), 'y', {kind}(20)) AS z")
        print(source, kind, spark.sql(f"SELECT z.x, z.y FROM {table}").first())
PYTHON
env -u SPARK_HOME SPARK_LOCAL_IP=127.0.0.1 PATH="$work/venv/bin:$PATH" python try.py 2>log | tee seen || { tail log; exit 1; }
diff seen - <<'END'
parquet BIGINT Row(x=10, y=20)
delta INT Row(x=10, y=20)
delta BIGINT Row(x=20, y=10)
END
