"""The users of a cluster, each through REST, Spark Connect and Flight SQL.

The arguments of the script: the URL of the REST API, the addresses of the two other ports, and a JSON object with the
tokens of `admin`, `alice`, `bob` and `reader`. The last one is Bob's too, but only for reading.
"""

import json
import sys
import urllib.error
import urllib.request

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


def rest(user):
    def run(sql):
        statement = call(user, "POST", "sessions/default/statements?wait=40", {"code": sql})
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
