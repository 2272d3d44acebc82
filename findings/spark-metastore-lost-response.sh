#!/usr/bin/env bash
# Spark creates a schema in a Hive metastore, and reports that it already exists, if one response is lost.
#
# Seen with pyspark 4.3.0 and the Hive 2.3 metastore in its jars, on Linux with Java 17.
# Expected: CREATE SCHEMA succeeds, or fails with an error of the connection.
# Seen: it fails with SCHEMA_ALREADY_EXISTS. The schema did not exist before, and exists afterwards.
# Why: Hive's client repeats a request after a lost connection, also one that is not idempotent. Only the last error is reported.
# What helps: do not conclude from "already exists" that a statement has changed nothing.
#
# Fails if that changes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check 'pyspark==4.3.0'
cd "$work"
# Hive's metastore listens on all addresses, so it gets a network of its own.
SPARK_LOCAL_IP=127.0.0.1 unshare --map-root-user --net venv/bin/python - 2>"$work/log" <<'PYTHON' || { tail "$work/log"; exit 1; }
import atexit
import fcntl
import os
import select
import socket
import socketserver
import struct
import subprocess
import sys
import threading
import time

import pyspark
from pyspark.sql import SparkSession

SIOCSIFFLAGS, IFF_UP = 0x8914, 1
fcntl.ioctl(socket.socket(), SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
METASTORE = ("127.0.0.1", 9083)
metastore = subprocess.Popen(
    [
        "java", "-cp", f"{pyspark.__path__[0]}/jars/*", "-Ddatanucleus.schema.autoCreateAll=true",
        "-Dhive.metastore.schema.verification=false", f"-Dhive.metastore.warehouse.dir={os.getcwd()}/warehouse",
        "-Dlog4j.configurationFile=org/apache/spark/log4j2-defaults.properties", "org.apache.hadoop.hive.metastore.HiveMetaStore",
    ],
    stdout=sys.stderr,
)
atexit.register(metastore.kill)
while socket.socket().connect_ex(METASTORE):
    assert metastore.poll() is None, "the metastore did not start"
    time.sleep(0.5)
has_lost_one = threading.Event()


class Proxy(socketserver.BaseRequestHandler):
    """Closes the connection in place of the first response to `create_database`."""

    def handle(self):
        with socket.create_connection(METASTORE) as server:
            while data := (source := select.select([self.request, server], [], [])[0][0]).recv(65536):
                if source is server and b"create_database" in data and not has_lost_one.is_set():
                    return has_lost_one.set()
                (self.request if source is server else server).sendall(data)


proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 9084), Proxy)
proxy.daemon_threads = True
threading.Thread(target=proxy.serve_forever, daemon=True).start()
builder = SparkSession.builder.master("local[1]").config("hive.metastore.uris", "thrift://127.0.0.1:9084")
spark = builder.enableHiveSupport().getOrCreate()
before, outcome = spark.catalog.databaseExists("sales"), "succeeded"
try:
    spark.sql("CREATE SCHEMA sales")
except pyspark.errors.PySparkException as error:
    outcome = error.getCondition()
after = spark.catalog.databaseExists("sales")
print(f"exists before: {before}; CREATE SCHEMA: {outcome}; exists afterwards: {after}")
spark.stop()
sys.exit(0 if (before, outcome, after) == (False, "SCHEMA_ALREADY_EXISTS", True) else 1)
PYTHON
