"""The users of a script that `preemption::run_script` starts: one for each pool."""

import os

from .checks import wait_until
from .clients import Rest, fetch_json, spark_session

api = Rest(os.environ["REST"])


def set_pool(name, **settings):
    return api.call("PATCH", f"pools/{name}", settings)


def submit(sql, pool="default", **fields):
    return api.submit(sql, pool=pool, user=f"of-{pool}", **fields)


def run(sql, pool="default"):
    return api.rows_of(submit(sql, pool, wait=10))


def cancel_all():
    for statement in api.statements("queued") + api.statements("running"):
        api.cancel(statement)
    wait_until("Spark is idle", lambda: not api.statements("running") and not running_tasks(), seconds=300)


def session(pool):
    """A session of PySpark."""
    return spark_session(f"sc://127.0.0.1:{os.environ['CONNECT_PORT']}/;user_id=of-{pool};x-libra-pool={pool}")


def ask_spark(path):
    """Reads Spark's own REST API."""
    return fetch_json("GET", f"{SPARK_API}/{path}")


def running_tasks():
    return sum(it["activeTasks"] for it in ask_spark("executors"))


def until_tasks(count):
    wait_until(f"{count} tasks run", lambda: running_tasks() == count)


SPARK_API = f"http://127.0.0.1:{run('SET spark.ui.port')[0][1]}/api/v1/applications/{run('SET spark.app.id')[0][1]}"
