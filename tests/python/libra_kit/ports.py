"""Unmodified clients for each port. `run` returns the first value of a statement as text, and repeats nothing."""

import ssl

import pyspark
from adbc_driver_flightsql import dbapi
from pyhive import hive
from TCLIService.ttypes import TGetInfoReq, TGetInfoType
from thrift.transport.TSSLSocket import TSSLSocket
from thrift_sasl import TSaslClientTransport

from . import clients


def first(rows):
    return str(rows[0][0]) if rows and len(rows[0]) else ""


class Client:
    """With `tls`, SSL_CERT_FILE and GRPC_DEFAULT_SSL_ROOTS_FILE_PATH must name the CA."""

    def __init__(self, address, user, token, pool="reports", tls=False):
        self.address, self.user, self.token, self.pool, self.tls = address, user, token, pool, tls
        self.name = f"{type(self).__name__}-{user}"
        self.connect()

    def remote(self):
        return f"sc://{self.address}/;authorization=Bearer%20{self.token};x-libra-pool={self.pool}" + ";use_ssl=true" * self.tls

    def connect(self):
        pass

    def idle(self):
        """Makes the calls that need no Spark."""

    def close(self):
        pass


class Rest(Client):
    def connect(self):
        self.api = clients.Rest(self.address, self.token)

    def run(self, sql):
        statement = self.api.run(sql, pool=self.pool)
        if statement["state"] != "succeeded":
            raise RuntimeError(statement["error"])
        return first(statement["result"]["rows"])

    def idle(self):
        self.api.call("GET", "sessions")


class PySpark(Client):
    def connect(self):
        self.spark = clients.spark_session(self.remote())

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
        self.shell = clients.JdbcShell(self.remote())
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
        options = {"adbc.flight.sql.authorization_header": f"Bearer {self.token}", "adbc.flight.sql.rpc.call_header.x-libra-pool": self.pool}
        self.connection = dbapi.connect(f"grpc+{'tls' if self.tls else 'tcp'}://{self.address}", options, autocommit=True)

    def idle(self):
        self.connection.adbc_get_info()


class PyHive(DbApi):
    def connect(self):
        host, port = self.address.rsplit(":", 1)
        login = {"host": host, "port": int(port), "password": self.token, "auth": "LDAP"}
        if self.tls:
            socket = TSSLSocket(host, int(port), ssl_context=ssl.create_default_context(), validate_callback=lambda *_: None)
            sasl = hive.get_installed_sasl(host, "PLAIN", username=self.user, password=self.token)
            login = {"thrift_transport": TSaslClientTransport(lambda: sasl, "PLAIN", socket)}
        self.connection = hive.connect(username=self.user, configuration={"libra.pool": self.pool}, **login)

    def idle(self):
        # Hive's JDBC driver sends this for `isValid()`, and beeline when it connects.
        answer = self.connection.client.GetInfo(TGetInfoReq(self.connection.sessionHandle, TGetInfoType.CLI_DBMS_VER))
        assert answer.infoValue.stringValue.startswith("4."), answer


class Livy(Client):
    def connect(self):
        self.session = clients.LivySession(self.address, self.token, self.tls, queue=self.pool)

    def run(self, sql):
        return first(self.session.sql(sql))

    def idle(self):
        assert self.session.call("GET")["state"] == "idle"

    def close(self):
        self.session.call("DELETE")
