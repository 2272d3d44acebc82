#!/usr/bin/env bash
# On Azurite 3.37.0, Spark 4.1.4 reads each row of a partitioned directory twice, without an error.
#
# In a listing of the Blob API, a directory appears as its marker blob and as a prefix. Azure documents one order by
# name for both. Azurite lists all prefixes first. Hadoop's connector 3.4.2 removes only duplicates that are neighbours.
#
# Output seen:
#   directories: ['p=0', 'p=0', 'p=1', 'p=1']
#   rows: [0, 0, 1, 1]
#
# Needs npm, Maven, Java and Python. PYTHON and AZURITE can name installed copies of these versions.
set -euo pipefail
work="$(mktemp -d)"
trap 'kill "${store:-}" 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
[[ -n ${AZURITE:-} ]] || npm install --prefix . --silent --ignore-scripts azurite@3.37.0
if [[ -z ${PYTHON:-} ]]; then
  python3 -m venv python
  python/bin/pip install --quiet --disable-pip-version-check pyspark==4.1.4
fi
mvn --batch-mode --quiet dependency:copy -DoutputDirectory=. -Dartifact=org.apache.hadoop:hadoop-azure:3.4.2

AZURITE_ACCOUNTS=example:ZXhhbXBsZQ== "${AZURITE:-node_modules/.bin/azurite-blob}" --blobPort 10000 --inMemoryPersistence \
  --disableTelemetry --silent --loose --skipApiVersionCheck >log 2>&1 &
store=$!
curl --silent --output /dev/null --retry 90 --retry-delay 1 --retry-connrefused http://127.0.0.1:10000

SPARK_LOCAL_IP=127.0.0.1 "${PYTHON:-python/bin/python}" - <<'END'
from pyspark.sql import SparkSession

builder = SparkSession.builder.master("local[1]").config("spark.driver.extraClassPath", "hadoop-azure-3.4.2.jar")
for key, value in {
    "account.key": "ZXhhbXBsZQ==",
    "abfs.endpoint": "127.0.0.1:10000",
    "always.use.https": "false",
    "account.hns.enabled": "false",
    "fns.account.service.type": "BLOB",
    "createRemoteFileSystemDuringInitialization": "true",
}.items():
    builder.config(f"spark.hadoop.fs.azure.{key}", value)
spark = builder.config("spark.ui.enabled", "false").getOrCreate()
url = "abfs://lake@example.dfs.core.windows.net/t"
spark.sql("SELECT id, id AS p FROM range(2)").write.partitionBy("p").parquet(url)

path = spark._jvm.org.apache.hadoop.fs.Path(url)
listed = path.getFileSystem(spark._jsc.hadoopConfiguration()).listStatus(path)
print("directories:", sorted(it.getPath().getName() for it in listed if it.isDirectory()))
rows = sorted(row.id for row in spark.read.parquet(url).collect())
print("rows:", rows)
assert rows == [0, 0, 1, 1], "the behaviour has changed"
END
