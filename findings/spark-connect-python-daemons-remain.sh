#!/usr/bin/env bash
# Spark Connect keeps a Python process and a thread for each closed session that has run a UDF.
#
# Seen with Apache Spark 4.3.0 (pyspark from PyPI), Java 17, Linux.
# Expected: closing a session ends its Python daemon, which no other session can use.
# Seen: ten seconds after three sessions were closed, the server still has 3 daemons and 3 threads named
#   "Idle Worker Monitor".
# What helps: restart a long-lived server regularly.
#
# Prints both numbers, and fails if they change.
set -euo pipefail
work="$(mktemp -d)"
trap 'kill "${server:-}" 2>/dev/null || true; wait 2>/dev/null || true; rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check \
  pyspark==4.3.0 pandas==2.3.3 pyarrow==26.0.1 grpcio==1.86.1 grpcio-status==1.86.0 \
  googleapis-common-protos==1.76.0 protobuf==7.37.0 zstandard==0.26.0
SPARK_HOME="$("$work/venv/bin/python" -c 'import os, pyspark; print(os.path.dirname(pyspark.__file__))')"
export SPARK_HOME
cd "$work"
SPARK_LOCAL_IP=127.0.0.1 PYSPARK_PYTHON="$work/venv/bin/python" "$SPARK_HOME/bin/spark-submit" --master 'local[2]' \
  --conf spark.ui.enabled=false --conf spark.connect.grpc.binding.address=127.0.0.1 \
  --conf spark.connect.grpc.binding.port=0 --conf spark.sql.warehouse.dir="$work/warehouse" \
  --class org.apache.spark.sql.connect.service.SparkConnectServer spark-internal >server.log 2>&1 &
server=$!
until port="$(sed -n 's/.*Spark Connect server started at: .*://p' server.log)" && [[ -n "$port" ]]; do
  kill -0 "$server"
  sleep 1
done
"$work/venv/bin/python" - "$port" <<'PYTHON'
import sys

from pyspark.sql import SparkSession
from pyspark.sql.connect.functions import udf

for _ in range(3):
    spark = SparkSession.builder.remote(f"sc://127.0.0.1:{sys.argv[1]}").create()
    assert spark.range(1, numPartitions=1).select(udf(lambda value: "ok", useArrow=False)("id")).first()[0] == "ok"
    spark.stop()
PYTHON
sleep 10
daemons="$(pgrep --count --parent "$server" --full pyspark.daemon || true)"
threads="$(cat /proc/"$server"/task/*/comm | grep -c '^Idle Worker Mon' || true)"
echo "after 3 closed sessions: $daemons daemons, $threads monitor threads"
[[ $daemons == 3 && $threads == 3 ]]
