"""Extracts a day's orders with a PySpark batch, then appends their revenue to a table exactly once."""

import os
import time
from pathlib import Path

import requests
from airflow.providers.apache.livy.operators.livy import LivyOperator
from airflow.sdk import dag, task
from airflow.sdk.exceptions import AirflowFailException

API = os.environ.get("LIBRA_URL", "http://localhost:8080") + "/api/v1"
LOGIN = {"Authorization": f"Bearer {os.environ['LIBRA_TOKEN']}"} if "LIBRA_TOKEN" in os.environ else {}
# `cargo dev` runs Spark on this machine. For a cluster, set both variables to URLs such as s3a://bucket/directory.
JOBS = os.environ.get("JOBS_URL", f"local:{Path(__file__).resolve().parents[1]}/jobs")
STAGING = os.environ.get("STAGING_URL", f"file:{Path.cwd()}/data/staging")
POOL = "low-priority"


def run_statement(sql, key):
    """Returns the ended statement. Libra runs it only once, however often a request with this key arrives."""
    url, body = f"{API}/sessions/default/statements?wait=30", {"code": sql, "pool": POOL}
    while True:
        try:
            response = requests.post(url, json=body, headers=LOGIN | {"Idempotency-Key": key}, timeout=90)
        except requests.RequestException as error:
            print(f"Libra is unavailable: {error}")
        else:
            if response.status_code not in (429, 502, 503, 504):
                if not response.ok:
                    raise AirflowFailException(response.text)
                if response.json()["state"] not in ("queued", "running"):
                    return response.json()
        time.sleep(2)


@task(retries=2)
def write_once(sql, ds=None, ti=None):
    """Runs a write once for each day. Airflow retries the task only if the write has changed nothing."""
    # An earlier try may have died while its statement ran. The key of that try finds the statement.
    for number in range(1, ti.try_number + 1):
        statement = run_statement(sql, key=f"{ti.dag_id}/{ti.task_id}/{ds}/{number}")
        outcome = f"{statement['jobId']} {statement['state']}, written: {statement['written']}"
        if statement["written"] == "yes":
            return outcome
        if statement["written"] == "unknown":
            raise AirflowFailException(f"{outcome}. Check the table. {statement.get('error')}")  # no retry
    raise RuntimeError(f"{outcome}. {statement.get('error')}")


@dag(schedule="@daily")
def daily_revenue():
    # The job overwrites its output, so a retry is safe. The address of Libra is in the connection `livy_default`.
    extract = LivyOperator(
        task_id="extract",
        file=f"{JOBS}/extract_orders.py",
        args=[STAGING + "/{{ ds }}"],
        queue=POOL,  # Livy's queue selects Libra's pool
        polling_interval=2,
        retries=2,
    )
    create = write_once.override(task_id="create")(
        "CREATE TABLE IF NOT EXISTS daily_revenue (day DATE, orders BIGINT, revenue DECIMAL(18, 2)) USING parquet"
    )
    # An INSERT that ran twice would count the day twice. The table `mydata` serves as the price list.
    load = write_once.override(task_id="load")(
        "INSERT INTO daily_revenue SELECT DATE'{{ ds }}', count(*), sum(quantity * amount) "
        "FROM parquet.`" + STAGING + "/{{ ds }}` JOIN mydata ON product = mydata.id"
    )
    [extract, create] >> load


daily_revenue()
