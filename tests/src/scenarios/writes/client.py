"""One user of `libra-chaos writes`, with three ways to Libra: `client.py USER POOL SERVER REST CONNECT FLIGHT`.

POOL selects a server group. SERVER is the server on which the user opens all sessions; empty for any server of the
group. REST, CONNECT and FLIGHT have the addresses of all coordinators, separated by commas.

Each line of standard input is an action with its arguments, such as `["read", "rest", "SELECT 1"]`. The response is a
line with `rows`, `failed` or `unknown`.
"""

import http.client
import json
import logging
import os
import sys
import time
import urllib.error
import urllib.request
import uuid
import warnings
from functools import partial

warnings.simplefilter("ignore")
# The builder of normal PySpark sessions sets this, too.
os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"

from adbc_driver_flightsql import dbapi
from pyspark.sql.connect.client import ChannelBuilder
from pyspark.sql.connect.session import SparkSession

USER, POOL, SERVER = sys.argv[1:4]
REST, CONNECT, FLIGHT = (addresses.split(",") for addresses in sys.argv[4:])
# Seconds until a client gives up if no coordinator answers.
PATIENCE = 60
# How often a statement that was not run is sent again.
ATTEMPTS = 5
# A client closes a session that nothing refers to.
all_sessions = []


def call(path, body=None, session=None):
    """Sends a request to one coordinator after the other until one answers. A statement is run only once."""
    headers = {"Content-Type": "application/json", "X-Libra-User": USER}
    if body:
        headers["X-Libra-Client-Session"] = session
        headers["Idempotency-Key"] = str(uuid.uuid4())
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            request = urllib.request.Request(f"{REST[0]}/api/v1/{path}", body, headers)
            return json.load(urllib.request.urlopen(request, timeout=120))
        except urllib.error.HTTPError as refusal:
            problem = refusal.read().decode()
            if refusal.code < 500 or time.monotonic() > deadline:
                raise RuntimeError(problem) from refusal
        except (OSError, http.client.HTTPException):
            if time.monotonic() > deadline:
                raise
        REST.append(REST.pop(0))
        time.sleep(0.1)


def ended(statement):
    """Waits until a statement has ended."""
    while statement["state"] in ("queued", "running"):
        statement = call(f"statements/{statement['jobId']}?wait=50")
    return statement


def on_own_server(open_session, run):
    """Opens sessions until one is on SERVER. The others stay open, because Libra prefers the server with fewer sessions."""
    deadline = time.monotonic() + PATIENCE
    while True:
        session = open_session()
        all_sessions.append(session)
        if not SERVER or SERVER.endswith(":" + run(session, "SET spark.connect.grpc.binding.port")[0][1]):
            return session
        assert time.monotonic() < deadline, f"{USER} gets no session on {SERVER}"


def run_by_rest(session, sql):
    body = json.dumps({"code": sql, "pool": POOL}).encode()
    statement = ended(call("sessions/default/statements?wait=50", body, session))
    if statement["state"] != "succeeded":
        raise RuntimeError(f"{statement['state']}: {statement.get('error')}")
    return statement["result"]["rows"]


rest_session = on_own_server(lambda: str(uuid.uuid4()), run_by_rest)


def rest(sql):
    return run_by_rest(rest_session, sql)


class Coordinators(ChannelBuilder):
    """One name with the addresses of all coordinators. PySpark uses the first that it reaches."""

    host = "coordinators"

    def toChannel(self):
        # A target with several addresses is not a valid authority.
        self.setChannelOption("grpc.default_authority", self.host)
        return self._insecure_channel("ipv4:" + ",".join(CONNECT))


def open_pyspark():
    return SparkSession.builder.channelBuilder(Coordinators(params={"user_id": USER, "x-libra-pool": POOL})).create()


spark = on_own_server(open_pyspark, lambda session, sql: session.sql(sql).collect())


def pyspark(sql):
    frame = spark.sql(sql)
    # Other statements have already run. To collect their result would be one more statement.
    return [list(row) for row in frame.collect()] if sql.startswith("SELECT") else []


def open_flight(address):
    headers = {"x-libra-user": USER, "x-libra-pool": POOL}
    options = {f"adbc.flight.sql.rpc.call_header.{name}": value for name, value in headers.items()}
    return dbapi.connect(f"grpc+tcp://{address}", autocommit=True, db_kwargs=options)


def run_by_flight(connection, sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return [list(row) for row in cursor.fetchall()]


# ADBC knows one coordinator at a time.
connections = {address: on_own_server(partial(open_flight, address), run_by_flight) for address in FLIGHT}


def flight(sql):
    return run_by_flight(connections[FLIGHT[0]], sql)


PORTS = {"rest": rest, "pyspark": pyspark, "flight": flight}


def read(port, sql):
    return {"rows": PORTS[port](sql)}


def look_up(sql):
    """The user's last statement with this text, after its end. None if Libra has not accepted it."""
    # A coordinator may have sent the statement to the leader just before it was killed.
    deadline = time.monotonic() + 2
    while time.monotonic() < deadline:
        for statement in call(f"statements?user={USER}&limit=20")["statements"]:
            if statement["code"] == sql:
                return ended(statement)
        time.sleep(0.2)
    return None


def write(port, sql):
    """Runs a statement. If the client gets an error, Libra's record says how the statement has ended."""
    for _ in range(ATTEMPTS):
        try:
            PORTS[port](sql)
            return {"rows": []}
        except Exception as error:
            problem = f"{type(error).__name__}: {error}"[:500]
        statement = look_up(sql)
        if statement is None:
            # Its coordinator may be dead.
            FLIGHT.append(FLIGHT.pop(0))
            continue
        if statement["state"] == "succeeded":
            return {"rows": []}
        error = statement.get("error") or {}
        problem = f"{statement['state']}: {error}"[:500]
        if error.get("errorClass") == "LIBRA_OUTCOME_UNKNOWN":
            return {"unknown": problem}
        # Libra refuses one statement after temporary views of the session were lost, and has not run it.
        if error.get("errorClass") != "LIBRA_SESSION_RESET":
            break
    return {"failed": problem}


def stream(table, checkpoint):
    """Lets a stream append its next row to a table: first (0, 0), then (1, 0), and so on."""
    source = spark.readStream.format("rate-micro-batch").option("rowsPerBatch", 1).option("numPartitions", 1)
    rows = source.load().selectExpr("CAST(value AS INT) AS id", "0 AS day")
    writer = rows.writeStream.option("checkpointLocation", checkpoint).trigger(availableNow=True)
    writer.toTable(table).awaitTermination()
    return {"rows": []}


def view_of_frame(view, table):
    spark.table(table).createOrReplaceTempView(view)
    return {"rows": []}


def view_of_path(view, table):
    path = spark.sql(f"DESCRIBE TABLE EXTENDED {table}").where("col_name = 'Location'").first().data_type
    spark.read.schema("id INT, day INT").parquet(path).createOrReplaceTempView(view)
    return {"rows": []}


def main():
    # PySpark prints the server's stack trace of each error.
    logging.disable()
    actions = [read, write, stream, view_of_frame, view_of_path]
    actions = {action.__name__: action for action in actions}
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        try:
            answer = actions[name](*arguments)
        except Exception as error:
            answer = {"failed": f"{type(error).__name__}: {error}"[:500]}
        print(json.dumps(answer), flush=True)
    # Threads of the clients would keep the process alive.
    os._exit(0)


main()
