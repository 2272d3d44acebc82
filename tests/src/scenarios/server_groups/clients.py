"""Unmodified clients for each port. `run` returns the first value of a statement as text, and repeats nothing."""

import json
import pathlib
import subprocess
import time
import urllib.error
import urllib.request

import pyspark
from adbc_driver_flightsql import dbapi
from pyhive import hive
from pyspark.sql.connect.session import SparkSession
from TCLIService.ttypes import TGetInfoReq, TGetInfoType

POOL = "reports"


def http(token, method, url, body=None):
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(url, data, headers, method=method)) as response:
            return json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        raise RuntimeError(f"{method} {url}: {error.read().decode()}") from None


def first(rows):
    return str(rows[0][0]) if rows and len(rows[0]) else ""


def remote(address, token):
    return f"sc://{address}/;authorization=Bearer%20{token};x-libra-pool={POOL}"


class Client:
    def __init__(self, address, user, token):
        self.address, self.user, self.token = address, user, token
        self.name = f"{type(self).__name__}-{user}"
        self.connect()

    def connect(self):
        pass

    def idle(self):
        """Makes the calls that need no Spark."""

    def close(self):
        pass


class Rest(Client):
    def call(self, method, path, body=None):
        return http(self.token, method, f"{self.address}/api/v1/{path}", body)

    def submit(self, sql):
        return self.call("POST", "sessions/default/statements", {"code": sql, "pool": POOL})["jobId"]

    def run(self, sql):
        job = self.submit(sql)
        while (statement := self.call("GET", f"statements/{job}?wait=30"))["state"] in ("queued", "running"):
            pass
        if statement["state"] != "succeeded":
            raise RuntimeError(statement["error"])
        return first(statement["result"]["rows"])

    def idle(self):
        self.call("GET", "sessions")


class PySpark(Client):
    def connect(self):
        self.spark = SparkSession.builder.remote(remote(self.address, self.token)).create()

    def run(self, sql):
        return first(self.spark.sql(sql).collect())

    def idle(self):
        assert self.spark.interruptAll() == []
        # Python calls this when a program ends without `stop()`. PySpark 4.1 does not have it.
        if not pyspark.__version__.startswith("4.1."):
            self.spark.client._on_exit()

    def close(self):
        self.spark.stop()


class Jdbc(Client):
    """Spark's own JDBC driver."""

    shells = []

    def connect(self):
        jars = pathlib.Path(pyspark.__file__).with_name("jars")
        program = pathlib.Path(__file__).resolve().parents[3] / "tests/real/lost_server/JdbcShell.java"
        options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "--add-opens=java.base/java.nio=ALL-UNNAMED"]
        # The driver's classes come first, because Spark has older ones with the same names.
        path = ":".join(map(str, [*jars.glob("connect-repl/spark-connect-client-*.jar"), jars / "*"]))
        command = ["java", *options, "-cp", path, program, f"jdbc:{remote(self.address, self.token)}"]
        self.shell = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.shells.append(self.shell)

    def run(self, sql):
        print(sql, file=self.shell.stdin, flush=True)
        line = self.shell.stdout.readline()
        if not line or line.startswith("error: "):
            raise RuntimeError(line or "the JDBC program has ended")
        return line.strip()

    def close(self):
        self.shell.stdin.close()
        assert self.shell.wait() == 0


class DbApi(Client):
    def run(self, sql):
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return first(cursor.fetchall())

    def close(self):
        self.connection.close()


class Adbc(DbApi):
    def connect(self):
        options = {"adbc.flight.sql.authorization_header": f"Bearer {self.token}", "adbc.flight.sql.rpc.call_header.x-libra-pool": POOL}
        self.connection = dbapi.connect(f"grpc+tcp://{self.address}", options, autocommit=True)

    def idle(self):
        self.connection.adbc_get_info()


class PyHive(DbApi):
    def connect(self):
        host, port = self.address.rsplit(":", 1)
        self.connection = hive.connect(host, int(port), username=self.user, password=self.token, auth="LDAP", configuration={"libra.pool": POOL})

    def idle(self):
        # Hive's JDBC driver sends this for `isValid()`, and beeline when it connects.
        answer = self.connection.client.GetInfo(TGetInfoReq(self.connection.sessionHandle, TGetInfoType.CLI_DBMS_VER))
        assert answer.infoValue.stringValue.startswith("4."), answer


class Livy(Client):
    def call(self, method, path, body=None):
        return http(self.token, method, f"http://{self.address}/sessions{path}", body)

    def connect(self):
        self.id = self.call("POST", "", {"kind": "sql", "queue": POOL})["id"]

    def run(self, sql):
        statement = self.call("POST", f"/{self.id}/statements", {"code": sql})
        while statement["state"] in ("waiting", "running"):
            time.sleep(0.5)
            statement = self.call("GET", f"/{self.id}/statements/{statement['id']}")
        if statement["output"]["status"] != "ok":
            raise RuntimeError(statement["output"])
        return first(statement["output"]["data"]["application/json"]["data"])

    def idle(self):
        assert self.call("GET", f"/{self.id}")["state"] == "idle"

    def close(self):
        self.call("DELETE", f"/{self.id}")
