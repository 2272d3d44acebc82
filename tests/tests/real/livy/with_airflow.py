"""Airflow with the example DAG, and the package `livy`, while coordinators are killed between two calls.

with_airflow.py DIRECTORY NODES SECONDS: see proxy.py for the last two. LIBRA_URL is the REST address of one coordinator.
"""

import os
import pathlib
import sqlite3
import subprocess
import sys
import time

import proxy
from libra_kit import Rest, equal
from livy import LivyBatch, LivySession, SessionKind, SessionState

DIRECTORY = pathlib.Path(sys.argv[1])
PORT = proxy.start(sys.argv[2], float(sys.argv[3]))
PROGRAM = """import sys, time
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
print("rows", spark.range(int(sys.argv[1])).count())
for second in range(10):
    print("second", second, flush=True)
    time.sleep(1)
"""
DAGS = pathlib.Path(__file__).resolve().parents[4] / "deploy/examples/airflow/dags"
JOB = DIRECTORY / "job.py"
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


def airflow(command, **variables):
    environment = os.environ | variables | {
        "AIRFLOW_HOME": str(DIRECTORY),
        "AIRFLOW__CORE__LOAD_EXAMPLES": "False",
        "AIRFLOW__CORE__DAGS_FOLDER": str(DAGS),
        "AIRFLOW_CONN_LIVY_DEFAULT": f"livy://airflow:token@127.0.0.1:{PORT}",
    }
    subprocess.run([pathlib.Path(sys.executable).with_name("airflow"), *command.split()], cwd=DIRECTORY, env=environment, check=True)


def run_dag(url):
    """Runs the same day twice: with an ordinary LivyOperator, and with a deferrable one."""
    airflow("db migrate")
    for is_deferrable in ("False", "True"):
        airflow("dags test daily_revenue 2026-01-01", AIRFLOW__OPERATORS__DEFAULT_DEFERRABLE=is_deferrable)
        # A retry would hide that a task has noticed a kill.
        tasks = sqlite3.connect(DIRECTORY / "airflow.db").execute("SELECT state, try_number FROM task_instance")
        equal(tasks.fetchall(), [("success", 1)] * 3)
    with LivySession.create(url, kind=SessionKind.SQL) as session:
        equal(session.download_sql("SELECT orders FROM daily_revenue")["orders"].tolist(), [500])


# A view, because other tests on this Spark expect that no table has this name.
api = Rest(os.environ["LIBRA_URL"])
api.rows_of(api.submit("CREATE TEMPORARY VIEW mydata AS SELECT id, 1 AS amount FROM range(1, 1001)"))
use_package(f"http://127.0.0.1:{PORT}")
run_dag(f"http://127.0.0.1:{PORT}")
assert proxy.kills > 2, proxy.kills
