"""Unmodified clients for each port. `run` returns the first value of a statement as text, and repeats nothing."""

import libra_kit
import pyspark
from adbc_driver_flightsql import dbapi
from pyhive import hive
from TCLIService.ttypes import TGetInfoReq, TGetInfoType

POOL = "reports"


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
    def connect(self):
        self.api = libra_kit.Rest(self.address, self.token)

    def run(self, sql):
        statement = self.api.run(sql, pool=POOL)
        if statement["state"] != "succeeded":
            raise RuntimeError(statement["error"])
        return first(statement["result"]["rows"])

    def idle(self):
        self.api.call("GET", "sessions")


class PySpark(Client):
    def connect(self):
        self.spark = libra_kit.spark_session(remote(self.address, self.token))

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
        self.shell = libra_kit.JdbcShell(remote(self.address, self.token))
        self.shells.append(self.shell.process)

    def run(self, sql):
        return self.shell.first_value(sql)

    def close(self):
        self.shell.process.stdin.close()
        assert self.shell.process.wait() == 0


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
    def connect(self):
        self.session = libra_kit.LivySession(self.address, self.token, queue=POOL)

    def run(self, sql):
        return first(self.session.sql(sql))

    def idle(self):
        assert self.session.call("GET")["state"] == "idle"

    def close(self):
        self.session.call("DELETE")
