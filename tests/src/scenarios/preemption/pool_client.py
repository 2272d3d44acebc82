"""A small client of the cluster that `run_script` in `mod.rs` starts."""

import json
import os
import time
import urllib.request

from pyspark.sql.connect.session import SparkSession

TIME_LIMIT = 300


def get_text(path):
    request = urllib.request.Request(f"{os.environ['REST']}/{path}", headers={"Accept": "text/html, */*"})
    with urllib.request.urlopen(request) as response:
        return response.read().decode()


def call(method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{os.environ['REST']}/api/v1/{path}", data, {"Content-Type": "application/json"}, method=method)
    with urllib.request.urlopen(request) as response:
        return json.load(response)


def set_pool(name, **settings):
    return call("PATCH", f"pools/{name}", settings)


def submit(sql, pool="default", wait=0, **fields):
    """Returns the statement. Each pool has its own user. `fields` are added to the request."""
    return call("POST", f"sessions/default/statements?wait={wait}", {"code": sql, "pool": pool, "user": f"of-{pool}", **fields})


def current(statement, wait=0):
    return call("GET", f"statements/{statement['jobId']}?wait={wait}")


def has_ended(statement):
    return statement["state"] not in ("queued", "running")


def until(what, look):
    """Returns the first true value of `look`."""
    deadline = time.monotonic() + TIME_LIMIT
    while not (found := look()):
        assert time.monotonic() < deadline, f"waited {TIME_LIMIT} s until {what}"
        time.sleep(0.1)
    return found


def rows_of(statement):
    """Waits until the statement has succeeded."""
    if not has_ended(statement):
        until(f"this ends: {statement}", lambda: has_ended(current(statement, wait=5)))
        statement = current(statement)
    assert statement["state"] == "succeeded", statement
    return statement["result"]["rows"]


def run(sql, pool="default"):
    return rows_of(submit(sql, pool, wait=10))


def active(state):
    return call("GET", f"statements?state={state}")["statements"]


def cancel_all():
    for statement in active("queued") + active("running"):
        call("POST", f"statements/{statement['jobId']}/cancel")
    until("Spark is idle", lambda: not active("running") and not running_tasks())


def session(pool):
    """A session of PySpark."""
    url = f"sc://127.0.0.1:{os.environ['CONNECT_PORT']}/;user_id=of-{pool};x-libra-pool={pool}"
    return SparkSession.builder.remote(url).create()


def ask_spark(path):
    """Reads Spark's own REST API."""
    with urllib.request.urlopen(f"{SPARK_API}/{path}") as response:
        return json.load(response)


def running_tasks():
    return sum(it["activeTasks"] for it in ask_spark("executors"))


def until_tasks(count):
    until(f"{count} tasks run", lambda: running_tasks() == count)


SPARK_API = f"http://127.0.0.1:{run('SET spark.ui.port')[0][1]}/api/v1/applications/{run('SET spark.app.id')[0][1]}"
