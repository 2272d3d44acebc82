#!/usr/bin/env bash
# Iceberg's `SparkSessionCatalog` does not list the tables that it keeps outside the metastore.
#
# Seen with pyspark 4.1.4, iceberg-spark-runtime-4.1_2.13 1.12.0 and sqlite-jdbc 3.50.3.0, Java 17, on Linux.
# Expected: SHOW TABLES lists a table that the same catalog has just created, and can read.
# Seen: `SparkSessionCatalog` with `type=jdbc` lists only a Parquet table, and not the Iceberg table beside it.
#   `SparkCatalog` with `type=jdbc` lists its Iceberg table.
# Why it matters: tools that browse a catalog show no Iceberg table, and nothing reports an error.
#
# Needs Java 17 and Maven. Prints the table's rows and both lists, and fails if they change.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check pyspark==4.1.4
for artifact in org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0 org.xerial:sqlite-jdbc:3.50.3.0; do
  mvn --quiet dependency:copy -DoutputDirectory="$work/jars" -Dartifact="$artifact" >log 2>&1 || { tail log; exit 1; }
done
cat >try.py <<'PYTHON'
import os

from pyspark.sql import SparkSession

settings = {"spark.driver.extraClassPath": "jars/*", "spark.ui.enabled": "false"}
for catalog, kind in [("spark_catalog", "SparkSessionCatalog"), ("named", "SparkCatalog")]:
    settings[f"spark.sql.catalog.{catalog}"] = f"org.apache.iceberg.spark.{kind}"
    store = {"type": "jdbc", "uri": f"jdbc:sqlite:{catalog}.db", "warehouse": os.path.abspath(catalog)}
    settings |= {f"spark.sql.catalog.{catalog}.{key}": value for key, value in store.items()}
with SparkSession.builder.master("local[1]").config(map=settings).getOrCreate() as spark:
    spark.sql("CREATE TABLE spark_catalog.default.of_parquet USING parquet AS SELECT 1 AS id")
    for catalog in ["spark_catalog", "named"]:
        spark.sql(f"CREATE TABLE {catalog}.default.of_iceberg USING iceberg AS SELECT 1 AS id")
        listed = [row.tableName for row in spark.sql(f"SHOW TABLES IN {catalog}.default").collect()]
        print(catalog, "reads", spark.table(f"{catalog}.default.of_iceberg").count(), "row, and lists", *listed)
PYTHON
env -u SPARK_HOME SPARK_LOCAL_IP=127.0.0.1 PATH="$work/venv/bin:$PATH" python try.py 2>log | tee seen || { tail log; exit 1; }
diff seen - <<'END'
spark_catalog reads 1 row, and lists of_parquet
named reads 1 row, and lists of_iceberg
END
