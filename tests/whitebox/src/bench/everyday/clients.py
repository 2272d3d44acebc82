"""One client for each port. `rows` runs a statement, and returns its rows as tuples."""

import contextlib
import os
import subprocess
import time

import pyarrow
from adbc_driver_flightsql import dbapi as adbc
from impala import dbapi as impyla
from libra_kit import Rest, fetch_json, request, spark_session
from pyhive import hive
from TCLIService import ttypes


class PySpark:
    name = "PySpark"

    def __init__(self, server):
        login = f"authorization=Bearer%20{server.token}" if server.token else "user_id=analyst"
        self.spark = spark_session(f"sc://127.0.0.1:{server.ports['connect']}/;{login}")

    def rows(self, sql):
        return [tuple(row) for row in self.spark.sql(sql).collect()]

    def count_large_result(self, sql):
        return len(self.spark.sql(sql).toPandas())

    def close(self):
        # `stop` would also end the threads that the other sessions of this process use.
        self.spark.client.release_session()


class Thrift:
    """PyHive with its blocking call. impyla fetches large results, because it decodes columns much faster."""

    name = "Thrift"

    def __init__(self, server):
        self.port, self.token = server.ports["thrift"], server.token
        login = {"password": server.token, "auth": "LDAP"} if server.token else {}
        self.connection = hive.connect("127.0.0.1", self.port, username="analyst", **login)

    def rows(self, sql):
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.execute(sql)
            return cursor.fetchall() if cursor.description else []

    def metadata(self, method, **patterns):
        """Calls `GetTables` or `GetColumns`, for which PyHive has no method."""
        message = getattr(ttypes, f"T{method}Req")(self.connection.sessionHandle, **patterns)
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor._operationHandle = getattr(self.connection.client, method)(message).operationHandle
            cursor._state = cursor._STATE_RUNNING
            return cursor.fetchall()

    def count_large_result(self, sql):
        with impyla.connect("127.0.0.1", self.port, user="analyst", password=self.token, auth_mechanism="PLAIN") as connection:
            with connection.cursor() as cursor:
                cursor.execute(sql)
                return len(cursor.fetchall())

    def load(self, file, table):
        self.rows(f"CREATE OR REPLACE TEMPORARY VIEW file USING csv OPTIONS (path '{file}', header true, inferSchema true)")
        self.rows(f"CREATE TABLE {table} USING parquet AS SELECT * FROM file")

    def close(self):
        self.connection.close()


class RestApi:
    name = "REST"

    def __init__(self, server):
        self.api, self.token = Rest(f"http://127.0.0.1:{server.ports['http']}", server.token), server.token

    def rows(self, sql):
        return [tuple(row) for row in self.api.sql(sql)]

    def count_large_result(self, sql):
        url = f"{self.api.url}/api/v1/statements/{self.api.submit(sql)['jobId']}/result?follow=true"
        with request("GET", url, headers=self.api.headers | {"Accept": "application/vnd.apache.arrow.stream"}) as response:
            return pyarrow.ipc.open_stream(response.read()).read_all().num_rows

    def load(self, file, table):
        variables = {"LIBRA_URL": self.api.url} | ({"LIBRA_TOKEN": self.token} if self.token else {})
        subprocess.run([os.environ["LIBRA_TEST_BIN"], "load", file, "--table", table], env=variables, capture_output=True, check=True)

    def close(self):
        """Each request has its own connection."""


class FlightSql:
    name = "Flight SQL"

    def __init__(self, server):
        login = {"adbc.flight.sql.authorization_header": f"Bearer {server.token}"} if server.token else {}
        self.connection = adbc.connect(f"grpc://127.0.0.1:{server.ports['flight']}", db_kwargs=login, autocommit=True)

    def rows(self, sql):
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall()

    def count_large_result(self, sql):
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetch_arrow_table().num_rows

    def close(self):
        self.connection.close()


class Livy:
    name = "Livy"

    def __init__(self, server):
        self.url = f"http://127.0.0.1:{server.ports['livy']}/sessions"
        self.headers = {"Authorization": f"Bearer {server.token}"} if server.token else {}
        self.url += f"/{self.call('POST', '', {'kind': 'sql'})['id']}"

    def call(self, method, path, body=None):
        return fetch_json(method, self.url + path, body, self.headers)

    def rows(self, sql):
        statement = self.call("POST", "/statements", {"code": sql})
        while statement["state"] in ("waiting", "running"):
            time.sleep(0.005)
            statement = self.call("GET", f"/statements/{statement['id']}")
        return [tuple(row) for row in statement["output"]["data"]["application/json"]["data"]]

    def close(self):
        self.call("DELETE", "")
