"""The users of a script that `run_users` starts, each through REST, Spark Connect and Flight SQL.

The arguments of the script: the URL of the REST API, the addresses of the two other ports, and a JSON object with the
tokens of `admin`, `alice`, `bob` and `reader`. The last one is Bob's too, but only for reading.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

from .clients import DENIED, Rest, spark_session

REST, CONNECT, FLIGHT = sys.argv[1:4]
TOKENS = json.loads(sys.argv[4])


def api(user, headers=None):
    return Rest(REST, TOKENS[user], headers)


def call(user, method, path, body=None):
    return api(user).call(method, path, body)


def shell(commands):
    """Runs commands as an administrator, and returns what they print."""
    path = f"{Path(os.environ['LIBRA_TEST_BIN']).parent}:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "LIBRA_TOKEN": TOKENS["admin"]}
    return subprocess.check_output(["sh", "-ec", commands], env=environment, text=True)


def add_user(name, options=""):
    TOKENS[name] = shell(f"libra admin tokens create --user {name} {options}").split()[-1]


def tool(user, name, headers=None, **arguments):
    return api(user, headers).tool(name, **arguments)


def check_query_only_reads(sql, grants):
    """An administrator's agent may run the statement as a query only if it needs no privilege but SELECT."""
    text = tool("admin", "query", sql=sql)
    only_reads = all(grant.startswith("SELECT") for grant in grants)
    assert (" succeeded" if only_reads else DENIED) in text or "creates no session state" in text, f"query of {sql}: {text}"


def rest(user):
    return lambda sql: [tuple(row) for row in api(user).sql(sql)]


def remote(user):
    return f"sc://{CONNECT}/;authorization=Bearer%20{TOKENS[user]}"


def session(user):
    return spark_session(remote(user))


def connect(user):
    spark = session(user)
    return lambda sql: [tuple(row) for row in spark.sql(sql).collect()]


def flight_connection(user):
    from adbc_driver_flightsql import dbapi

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
