"""Airflow's LivyOperator and the package `livy`, unchanged, while coordinators are killed between two calls.

with_airflow.py FOLDER NODES SECONDS: see proxy.py for the last two.
"""

import os
import pathlib
import subprocess
import sys
import time

from livy import LivyBatch, LivySession, SessionKind, SessionState

import proxy

FOLDER = pathlib.Path(sys.argv[1])
PORT = proxy.start(sys.argv[2], float(sys.argv[3]))
PROGRAM = """import sys, time
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
print("rows", spark.range(int(sys.argv[1])).count())
for second in range(10):
    print("second", second, flush=True)
    time.sleep(1)
"""
# An ordinary and a deferrable task.
TASKS = """import datetime
from airflow.providers.apache.livy.operators.livy import LivyOperator
from airflow.sdk import DAG
common = {"file": "local:%s", "args": ["{{ 40 + 2 }}"], "polling_interval": 1}
with DAG("libra", schedule=None, start_date=datetime.datetime(2026, 1, 1)):
    ordinary = LivyOperator(task_id="ordinary", **common)
    ordinary >> LivyOperator(task_id="deferrable", deferrable=True, **common)
"""
JOB = FOLDER / "job.py"
JOB.write_text(PROGRAM)


def use_package(url):
    """The package `livy`: a batch, and a SQL session."""
    batch = LivyBatch.create(url, file=f"local:{JOB}", args=["7"])
    state, log = batch.wait(), batch.log(size=-1)
    assert state == SessionState.SUCCESS, log
    assert "rows 7" in log and "second 9" in log, log
    with LivySession.create(url, kind=SessionKind.SQL) as session:
        session.run("CREATE TEMPORARY VIEW v AS SELECT id FROM range(10)")
        for _ in range(20):
            assert session.download_sql("SELECT count(*) AS n FROM v")["n"][0] == 10
            time.sleep(0.5)


def run_tasks():
    """Runs the tasks as `airflow dags test` does. It fails if one of them fails."""
    dags = FOLDER / "dags"
    dags.mkdir()
    (dags / "libra.py").write_text(TASKS % JOB)
    environment = {
        **os.environ,
        "AIRFLOW_HOME": str(FOLDER),
        "AIRFLOW__CORE__LOAD_EXAMPLES": "False",
        "AIRFLOW__CORE__DAGS_FOLDER": str(dags),
        "AIRFLOW_CONN_LIVY_DEFAULT": f"livy://airflow:token@127.0.0.1:{PORT}",
    }
    for command in ["db migrate", "dags test libra"]:
        program = pathlib.Path(sys.executable).with_name("airflow")
        subprocess.run([program, *command.split()], env=environment, check=True)


use_package(f"http://127.0.0.1:{PORT}")
run_tasks()
assert proxy.kills > 2, proxy.kills
