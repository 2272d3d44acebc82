"""Writes through every port, which wait in a task until their server is killed. Each must succeed, once."""

import concurrent.futures
import uuid

import adbc_driver_flightsql.dbapi
import adbc_driver_spark.dbapi
from libra_kit import IS_LONG, JdbcShell, LivySession, Rest, spark_session, wait_until
from pyhive import hive


class Writers:
    """Each client has a session of its own. The tasks end when `directory` has the file `killed`."""

    def __init__(self, directory, rest, connect, flight, thrift, livy):
        self.table, self.api, self.rounds = directory / "appended", Rest(rest), 0
        self.table.mkdir()
        self.script = directory / "until_killed.sh"
        self.script.write_text(f"until [ -e {directory}/killed ] || [ ! -e {directory} ]; do sleep 0.2; done; cat")
        self.spark = spark_session(f"sc://{connect}")
        self.connections = {
            "flight": adbc_driver_flightsql.dbapi.connect(f"grpc://{flight}"),
            "adbc": adbc_driver_spark.dbapi.connect(f"sc://{connect}"),
            "thrift": hive.connect(*thrift.split(":"), username="ann"),
        }
        self.clients = {name: it.cursor().execute for name, it in self.connections.items()} | {
            "rest": Rest(rest, headers={"X-Libra-Client-Session": str(uuid.uuid4())}).sql,
            "livy": LivySession(livy, "none").sql,
            "pyspark": lambda sql: self.spark.sql(sql).collect(),
        }
        if IS_LONG:
            self.clients["jdbc"] = JdbcShell(f"sc://{connect}").first_value
        for run in self.clients.values():
            run("SET spark.libra.repeatQueriesWithCode = true")
            run(f"CREATE TEMPORARY VIEW appended (name STRING) USING csv OPTIONS (path '{self.table}')")

    def row(self, name):
        return f"SELECT TRANSFORM('{name}') USING 'sh {self.script}' AS (name) FROM range(0, 1, 1, 1)"

    def begin(self):
        """Returns when Spark has begun the jobs of all writes."""
        others = {it["jobId"] for it in self.api.statements("running")}
        pool = concurrent.futures.ThreadPoolExecutor(len(self.clients) + 1)
        self.writes = [pool.submit(run, f"INSERT INTO appended {self.row(name)}") for name, run in self.clients.items()]
        self.writes.append(pool.submit(self.spark.sql(self.row("frame")).write.csv, str(self.table), "append"))
        self.rounds += 1

        def have_begun():
            assert not any(it.done() for it in self.writes), [it.exception() for it in self.writes if it.done()]
            self.statements = [it for it in self.api.statements("running") if it["jobId"] not in others]
            return sum("progress" in self.api.current(it) for it in self.statements) == len(self.writes)

        wait_until("the jobs of all writes", have_begun)

    def check(self):
        for write in self.writes:
            write.result()
        for statement in map(self.api.ended, self.statements):
            assert (statement["state"], statement["attempts"]) == ("succeeded", 2), statement
        rows = [row for file in self.table.glob("part-*") for row in file.read_text().split()]
        assert sorted(rows) == sorted([*self.clients, "frame"] * self.rounds), rows
