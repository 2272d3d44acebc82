#!/usr/bin/env bash
# Spark's Thrift Server puts double quotes around each value of a string column that has a collation.
#
# Seen with pyspark 4.3.0 and PyHive 0.7.0, on Linux with Java 17.
# Expected: a collation changes how strings compare, not their values.
# Seen: [('pen', '"pen"', 3)] for a plain string, the same string with UTF8_LCASE, and the length of the latter.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
server=''
trap '[[ -z "$server" ]] || kill -9 "$server"; rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check pyspark==4.3.0 pyhive==0.7.0 thrift==0.25.0 thrift-sasl==0.4.3
cd "$work"
export PATH="$work/venv/bin:$PATH" SPARK_LOCAL_IP=127.0.0.1 HIVE_SERVER2_THRIFT_BIND_HOST=127.0.0.1
port="$(python -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')"
HIVE_SERVER2_THRIFT_PORT="$port" spark-submit --master 'local[1]' --conf spark.ui.enabled=false \
  --class org.apache.spark.sql.hive.thriftserver.HiveThriftServer2 spark-internal >log 2>&1 &
server=$!
timeout 300 sh -c 'until grep -q "Starting ThriftBinaryCLIService" log; do sleep 1; done'
python - "$port" <<'PYTHON'
import sys

from pyhive import hive

cursor = hive.connect("127.0.0.1", int(sys.argv[1]), username="alice").cursor()
cursor.execute("SELECT 'pen', 'pen' COLLATE UTF8_LCASE AS collated, length(collated)")
seen = cursor.fetchall()
print(seen)
sys.exit(0 if seen == [("pen", '"pen"', 3)] else 1)
PYTHON
