#!/usr/bin/env bash
# On Azurite 3.37.0, Hadoop's connector 3.4.2 lists directories twice, and a partitioned write of Spark 4.1.4 fails.
#
# In a listing of the Blob API, a directory appears as its marker blob and as a prefix. Azurite lists all prefixes first,
# and the connector removes only duplicates that are neighbours.
#
# Output seen:
#   directories: ['p=0', 'p=0', 'p=1', 'p=1']
#   the partitioned write fails with BlobNotFound: True
#
# Needs npm, Maven, Java and Python.
set -euo pipefail
work="$(mktemp -d)"
trap 'kill "${store:-}" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
npm install --prefix . --silent --ignore-scripts azurite@3.37.0
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check pyspark==4.1.4
mvn --batch-mode --quiet dependency:copy -DoutputDirectory=. -Dartifact=org.apache.hadoop:hadoop-azure:3.4.2

AZURITE_ACCOUNTS=example:ZXhhbXBsZQ== node_modules/.bin/azurite-blob --blobPort 10000 --inMemoryPersistence \
  --disableTelemetry --silent --loose --skipApiVersionCheck >log 2>&1 &
store=$!
curl --silent --output /dev/null --retry 90 --retry-delay 1 --retry-connrefused http://127.0.0.1:10000

SPARK_LOCAL_IP=127.0.0.1 python/bin/python - <<'END'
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
for p in 0, 1:
    spark.range(p, p + 1).write.parquet(f"{url}/p={p}")

path = spark._jvm.org.apache.hadoop.fs.Path(url)
listed = path.getFileSystem(spark._jsc.hadoopConfiguration()).listStatus(path)
directories = sorted(it.getPath().getName() for it in listed if it.isDirectory())
print("directories:", directories)
fails = False
try:
    spark.sql("SELECT id, id AS p FROM range(2)").write.partitionBy("p").parquet(f"{url}2")
except Exception as error:
    fails = "BlobNotFound" in str(error)
print("the partitioned write fails with BlobNotFound:", fails)
assert fails and directories == ["p=0", "p=0", "p=1", "p=1"], "the behaviour has changed"
END
