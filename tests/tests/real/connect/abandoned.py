"""Clients that never close their sessions, and Libra's own keys: `abandoned.py FUNCTION REST CONNECT FLIGHT`.

The node runs in ISOLATED mode with the default limits, so each user has 5 sessions.
"""

import json
import os
import sys
import urllib.request
import uuid

from adbc_driver_flightsql import dbapi
from libra_kit import fails, spark_session

REST, CONNECT, FLIGHT = sys.argv[2:]
# A client that is collected would close its session.
KEPT = []


def rest(path, body=None, **headers):
    headers = {name.replace("_", "-"): value for name, value in headers.items()} | {"Content-Type": "application/json"}
    request = urllib.request.Request(f"{REST}/api/v1/{path}", body and json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request) as response:
        return json.load(response)


def pyspark(user, parameters=""):
    KEPT.append(spark_session(f"sc://{CONNECT}/;user_id={user}{parameters}"))
    return KEPT[-1]


def adbc(user):
    options = {"adbc.flight.sql.rpc.with_cookie_middleware": "true", "username": user, "password": "unused"}
    KEPT.append(dbapi.connect(f"grpc+tcp://{FLIGHT}", autocommit=True, db_kwargs=options))
    return KEPT[-1]


def over_connect(user):
    spark = pyspark(user)
    return lambda sql: [list(row) for row in spark.sql(sql).collect()]


def over_flight(user):
    cursor = adbc(user).cursor()

    def run(sql):
        cursor.execute(sql)
        return [list(row) for row in cursor.fetchall()]

    return run


def over_rest(user):
    session = str(uuid.uuid4())

    def run(sql):
        path = "sessions/default/statements?wait=55"
        statement = rest(path, {"code": sql}, X_Libra_User=user, X_Libra_Client_Session=session)
        assert statement["state"] == "succeeded", statement
        return statement["result"]["rows"]

    return run


def sessions(runs):
    schema = f"abandoned_{runs}"
    over_rest("admin")(f"CREATE SCHEMA IF NOT EXISTS {schema}")
    for connect in (over_connect, over_flight, over_rest):
        user = connect.__name__
        with_view, with_settings = connect(user), connect(user)
        with_view("CREATE TEMPORARY VIEW mine AS SELECT 7")
        with_settings(f"USE {schema}")
        with_settings("SET TIME ZONE 'Asia/Tokyo'")
        for number in range(runs):
            run = connect(user)
            run(f"SET my.run = {number}")
            assert run(f"SELECT {number}") == [[number]]
        own = [it for it in rest("sessions?limit=1000")["sessions"] if it["user"] == user]
        own.sort(key=lambda it: it["createdAt"])
        live = [it["state"] not in ("closing", "closed") for it in own]
        assert (len(own), sum(live), live[:2]) == (runs + 2, 5, [True, False]), live
        assert with_settings("SELECT current_schema(), current_timezone()") == [[schema, "Asia/Tokyo"]]
        assert with_view("SELECT * FROM mine") == [[7]]
    over_rest("admin")(f"DROP SCHEMA {schema}")


def keys():
    for connect in (over_connect, over_flight, over_rest):
        run = connect("ann")
        fails(lambda: run("SET libra.pool = interactive"), "x-libra-pool")
        fails(lambda: run("EXECUTE IMMEDIATE 'SET libra.tags = a'"), "x-libra-tags")
    fails(lambda: pyspark("bob").conf.set("libra.pool", "interactive"), "x-libra-pool")
    fails(lambda: pyspark("bob", ";libra.pool=interactive").sql("SELECT 1").collect(), "x-libra-pool")
    headers = {"x_libra_pool": "interactive", "x_libra_tags": "a, b"}
    statement = rest("sessions/named/statements", {"code": "SELECT 1"}, **headers)
    assert (statement["pool"], statement["tags"]) == ("interactive", ["a", "b"]), statement
    option = {"adbc.flight.sql.session.option.libra.pool": "interactive"}
    fails(lambda: adbc("bob").adbc_connection.set_options(**option), "x-libra-pool")
    list_option = {"adbc.flight.sql.session.optionstringlist.my.list": '["a", "b"]'}
    fails(lambda: adbc("bob").adbc_connection.set_options(**list_option), "invalid value")


{"few_sessions": lambda: sessions(5), "sessions": lambda: sessions(30), "keys": keys}[sys.argv[1]]()
os._exit(0)
