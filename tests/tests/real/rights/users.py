"""The users of a cluster, each through REST, Spark Connect and Flight SQL.

The arguments of the script: the URL of the REST API, the addresses of the two other ports, and a JSON object with the
tokens of `admin`, `alice`, `bob` and `reader`. The last one is Bob's too, but only for reading.
"""

import json
import re
import os
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

from adbc_driver_flightsql import dbapi
from pyspark.sql import SparkSession

DENIED = "LIBRA_PERMISSION_DENIED"
REST, CONNECT, FLIGHT = sys.argv[1:4]
TOKENS = json.loads(sys.argv[4])


def call(user, method, path, body=None):
    """The answer of the REST API as JSON; None if it has no body."""
    headers = {"Authorization": f"Bearer {TOKENS[user]}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{REST}/api/v1/{path}", data, headers, method=method)
    try:
        with urllib.request.urlopen(request, timeout=90) as response:
            text = response.read()
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{method} {path}: {error.read().decode()}") from error
    return json.loads(text) if text else None


def shell(commands):
    """Runs commands as an administrator, and returns what they print."""
    path = f"{Path(os.environ['LIBRA_TEST_BIN']).parent}:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "LIBRA_TOKEN": TOKENS["admin"]}
    return subprocess.check_output(["sh", "-ec", commands], env=environment, text=True)


def add_user(name, options=""):
    TOKENS[name] = shell(f"libra admin tokens create --user {name} {options}").split()[-1]


def fails(action, *words):
    """Checks that an action fails with these words."""
    try:
        result = action()
    except Exception as error:
        said = " ".join(str(getattr(error, "output", None) or error).split())
        assert all(word in said for word in words), f"{words}: {said}"
        return said
    raise AssertionError(f"no error with {words}: {result}")


def mcp(user, method, params, headers=None):
    """The result of a request to the endpoint for agents."""
    headers = {"Authorization": f"Bearer {TOKENS[user]}", "Content-Type": "application/json", **(headers or {})}
    message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
    with urllib.request.urlopen(urllib.request.Request(f"{REST}/mcp", json.dumps(message).encode(), headers), timeout=90) as response:
        return json.load(response)["result"]


def tool(user, name, headers=None, **arguments):
    """Calls a tool as an agent, waits for its statement, and returns the last text."""
    text = mcp(user, "tools/call", {"name": name, "arguments": arguments}, headers)["content"][0]["text"]
    if waiting := re.match(r"(job-\d+) is ", text):
        return tool(user, "result", jobId=waiting[1], rows=arguments.get("rows"))
    return text


def check_query_only_reads(sql, grants):
    """An administrator's agent may run the statement as a query only if it needs no right but SELECT."""
    text = tool("admin", "query", sql=sql)
    only_reads = all(grant.startswith("SELECT") for grant in grants)
    assert (" succeeded" if only_reads else DENIED) in text or "leaves nothing in its session" in text, f"query of {sql}: {text}"


def rest(user):
    def run(sql):
        statement = call(user, "POST", "sessions/default/statements?wait=40", {"code": sql})
        while statement["state"] in ("queued", "running"):
            statement = call(user, "GET", f"statements/{statement['jobId']}?wait=40")
        if statement["state"] != "succeeded":
            raise RuntimeError(statement["error"]["message"])
        return [tuple(row) for row in statement["result"]["rows"]]

    return run


def remote(user):
    return f"sc://{CONNECT}/;authorization=Bearer%20{TOKENS[user]}"


def session(user):
    return SparkSession.builder.remote(remote(user)).create()


def connect(user):
    spark = session(user)
    return lambda sql: [tuple(row) for row in spark.sql(sql).collect()]


def flight_connection(user):
    login = {"adbc.flight.sql.authorization_header": f"Bearer {TOKENS[user]}"}
    return dbapi.connect(f"grpc+tcp://{FLIGHT}", login, autocommit=True)


def flight(user):
    connection = flight_connection(user)

    def run(sql):
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return [tuple(row) for row in cursor.fetchall()]

    return run


PORTS = [rest, connect, flight]


def through_all_ports():
    """For each user, a function for each port that runs a statement and returns its rows."""
    return {user: [port(user) for port in PORTS] for user in TOKENS}
