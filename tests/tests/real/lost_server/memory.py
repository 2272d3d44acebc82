"""A query exhausts the driver's heap while other statements run: `memory.py REST CONNECT SPARK_UI DIRECTORY`.

When Spark has ended, the script prints `ended`, and somebody starts Spark again.
"""

import concurrent.futures
import os
import pathlib
import sys

from libra_kit import Rest, equal, fails, fetch_json, spark_session, wait_until

REST, CONNECT, UI, DIRECTORY = sys.argv[1:5]
GREEDY = "SELECT length(repeat(concat('x', id), 1000000000)) FROM range(0, 1, 1, 1)"
gate = pathlib.Path(DIRECTORY, "gate.txt")
# This query never ends while the file has a line.
LOOPS = " ".join(f"LATERAL VIEW explode(sequence(length(value), 100000)) AS {it}" for it in "xyz")
ENDLESS = f"SELECT count(*) FROM text.`{gate}` {LOOPS} WHERE hash(x, y, z) = 0"
api, spark = Rest(REST), spark_session(f"sc://{CONNECT}")


def active_stages():
    """None if Spark is down."""
    try:
        [application] = fetch_json("GET", f"{UI}/api/v1/applications")
        return fetch_json("GET", f"{UI}/api/v1/applications/{application['id']}/stages?status=active")
    except OSError:
        return None


def running_tasks():
    return sum(it["numActiveTasks"] for it in active_stages() or [])


gate.write_text("closed\n")
with concurrent.futures.ThreadPoolExecutor() as threads:
    query = api.submit(ENDLESS)
    write = api.submit(f"INSERT OVERWRITE DIRECTORY '{DIRECTORY}/out' USING csv {ENDLESS}")
    of_pyspark = threads.submit(lambda: spark.sql(ENDLESS + " AND x > 0").collect())
    wait_until("three tasks", lambda: running_tasks() == 3, seconds=300)

    culprit = api.run(GREEDY)
    equal((culprit["error"]["errorClass"], culprit["attempts"]), ("LIBRA_OUT_OF_MEMORY", 1), culprit)
    wait_until("the end of Spark", lambda: active_stages() is None, seconds=300)
    gate.write_text("")
    print("ended", flush=True)

    equal(api.rows_of(query), [[0]])
    equal(of_pyspark.result()[0][0], 0)
    api.rows_of(write)
    equal([api.current(it)["attempts"] for it in (query, write, culprit)], [2, 2, 1])
    equal("".join(it.read_text() for it in pathlib.Path(DIRECTORY, "out").glob("part-*")), "0\n")

error = fails(lambda: spark.sql(f"INSERT OVERWRITE DIRECTORY '{DIRECTORY}/out' USING csv {GREEDY}"), "LIBRA_OUT_OF_MEMORY")
[culprit] = [it for it in api.statements("failed") if it["source"] == "connect"]
equal((culprit["written"], culprit["attempts"]), ("no", 1), error)
equal("".join(it.read_text() for it in pathlib.Path(DIRECTORY, "out").glob("part-*")), "0\n")
# At its exit, PySpark would wait for a Spark server, and the last one has just ended.
os._exit(0)
