#!/usr/bin/env bash
# In a program with two sessions of Spark Connect, the second one cannot read its own checkpoint.
#
# Seen with pyspark 4.3.0, Java 17, on Linux.
# Expected: `localCheckpoint()` returns a DataFrame of the session on which it was called.
# Seen: the client gives the DataFrame to the thread's active session, which is the first one. The server has the rows in
#   the second. So each use fails with CONNECT_INVALID_PLAN.DATAFRAME_NOT_FOUND.
# What helps: create and use each session in a thread of its own.
# Why it matters: a service has one session for each of its users. The error looks as if the server had lost state.
#
# Needs Java 17. Prints the outcome for three sessions, and fails if it changes.
set -euo pipefail
work="$(mktemp -d)"
server=
trap '[[ -z "$server" ]] || { kill "$server"; wait "$server"; } || true; rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check "pyspark[connect]==4.3.0"
cd "$work"
SPARK_LOCAL_IP=127.0.0.1 SPARK_HOME="$(echo "$work"/venv/lib/python3*/site-packages/pyspark)" venv/bin/spark-submit \
  --master 'local[1]' --conf spark.connect.grpc.binding.address=127.0.0.1 --conf spark.connect.grpc.binding.port=0 \
  --class org.apache.spark.sql.connect.service.SparkConnectServer spark-internal >log 2>&1 &
server=$!
until address="$(sed -n 's/.*Spark Connect server started at: //p' log | head -n 1)" && [[ -n "$address" ]]; do
  kill -0 "$server" || { tail log; exit 1; }
  sleep 0.5
done
venv/bin/python - "sc://$address" <<'PYTHON' | tee seen
import sys
from concurrent.futures import ThreadPoolExecutor

from pyspark.errors import PySparkException
from pyspark.sql import SparkSession


def count_in_new_session():
    session = SparkSession.builder.remote(sys.argv[1]).create()
    rows = session.range(7).localCheckpoint()
    try:
        outcome = rows.count()
    except PySparkException as error:
        outcome = error.getCondition()
    return f"own session: {rows.sparkSession is session}, count: {outcome}"


print("first:", count_in_new_session())
print("second:", count_in_new_session())
print("other thread:", ThreadPoolExecutor().submit(count_in_new_session).result())
PYTHON
diff seen - <<'END'
first: own session: True, count: 7
second: own session: False, count: CONNECT_INVALID_PLAN.DATAFRAME_NOT_FOUND
other thread: own session: True, count: 7
END
