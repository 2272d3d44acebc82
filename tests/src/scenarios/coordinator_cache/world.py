"""The site that `mod.rs` has started, its clients, and the oracle: tables whose largest number only rises."""

import collections
import contextlib
import json
import os
import random
import re
import subprocess
import sys
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

from adbc_driver_flightsql import dbapi
from libra_kit import LivySession, Rest, wait_until
from pyhive import hive

ORDER = json.loads(sys.argv[1])
NODES, TOKENS, IS_LAKE = ORDER["nodes"], ORDER["tokens"], ORDER["isLake"]
FORMATS = ["parquet", "partitioned"] + ["delta", "iceberg"] * IS_LAKE
USERS = ["alice", "bob"]
STALENESS_SECONDS = 8
rng = random.Random(ORDER["seed"])
counts = collections.Counter()



class Violation(Exception):
    """A wrong answer. Any other error means that an attack did not go as planned."""


def require(condition, what):
    if not condition:
        raise Violation(what)


def new_name():
    return f"t{uuid.uuid4().hex[:10]}"


def directory(name):
    return f"s3a://lake/outside/{name}" if IS_LAKE else f"{ORDER['directory']}/{name}"


def libra(line, node=0, check=True):
    """Runs `libra admin`, and returns what it prints."""
    command = [ORDER["libra"], "admin", "--endpoint", f"127.0.0.1:{NODES[node]['grpc']}", *line.split()]
    ended = subprocess.run(command, env=os.environ | {"LIBRA_TOKEN": TOKENS["admin"]}, capture_output=True, text=True)
    assert not check or ended.returncode == 0, f"{line}: {ended.stdout}{ended.stderr}"
    return ended.stdout


class Session(Rest):
    """A new session of the REST API. It counts its queries."""

    def __init__(self, user, node=0, **fields):
        super().__init__(NODES[node]["rest"], TOKENS[user], {"X-Libra-Client-Session": str(uuid.uuid4())})
        self.fields = fields

    def submit(self, sql, **fields):
        return super().submit(sql, **self.fields | fields)

    def ask(self, sql, **fields):
        return counted(self.run(sql, **fields), "REST")

    def value(self, sql, **fields):
        return self.rows_of(self.ask(sql, **fields))[0][0]

    def hit(self, sql, **fields):
        """Asks until the coordinators answer. A user's first statement invalidates their cache, and so does midnight."""
        for _ in range(4):
            if is_coordinator_hit(statement := self.ask(sql, **fields)):
                return statement
        raise AssertionError(f"no coordinator cache hit: {statement}")

    def gets(self, sql, wanted, **fields):
        statement = self.ask(sql, **fields)
        require(self.rows_of(statement)[0][0] == wanted, f"not {wanted}: {statement}")
        return statement

    def is_denied(self, sql, **fields):
        statement = self.ask(sql, **fields)
        require("PERMISSION" in statement.get("error", {}).get("errorClass", ""), f"not denied: {statement}")
        counts["queries without the privilege"] += 1


admin = Session("admin")


def is_coordinator_hit(statement):
    return statement["cache"].get("level") == "coordinator"


def counted(statement, port):
    counts["queries"] += 1
    counts["coordinator cache hits"] += is_coordinator_hit(statement)
    counts[f"coordinator cache hits: {port}"] += is_coordinator_hit(statement)
    counts["hits by staleness"] += "ageSeconds" in statement["cache"]
    require(statement["cache"].get("ageSeconds", 0) <= STALENESS_SECONDS, f"too old: {statement}")
    return statement


def connect(port, user, pool="default", schema="default"):
    """Returns a function that runs SQL over this port, and returns the rows."""
    node, token = NODES[0], TOKENS[user]
    if port == "Livy":
        return LivySession(f"127.0.0.1:{node['livy']}", token, queue=pool).sql
    if port == "MCP":
        agent = Rest(node["rest"], token, {"X-Libra-Pool": pool})
        return lambda sql: [[int(re.search(r"^\W*(\d+)\W*$", agent.tool("query", sql=sql), re.M)[1])]]
    if port == "Thrift":
        login = {"username": user, "password": token, "auth": "LDAP"}
        connection = hive.connect("127.0.0.1", node["thrift"], database=schema, configuration={"libra.pool": pool}, **login)
    else:
        options = {"adbc.flight.sql.authorization_header": f"Bearer {token}", "adbc.flight.sql.rpc.call_header.x-libra-pool": pool}
        connection = dbapi.connect(f"grpc+tcp://127.0.0.1:{node['flight']}", options, autocommit=True)

    def run(sql):
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall()

    return run


class Counter:
    """A table with the numbers 0, 1, 2, … Both users may read it. One writer at a time adds the next one."""

    def __init__(self, format="parquet", location=None):
        self.format, self.name = format, ("ice.default." if format == "iceberg" else "") + new_name()
        layout = "parquet PARTITIONED BY (p)" if format == "partitioned" else format
        place = f"LOCATION '{location}'" if location else ""
        admin.sql(f"CREATE TABLE {self.name} USING {layout} {place} AS SELECT 0L AS n, 0L AS p")
        admin.sql(f"GRANT SELECT ON TABLE {self.name} TO everyone")
        self.query = f"SELECT max(n) AS n FROM {self.name}"
        # The highest numbers that a writer has begun, that was acknowledged, and that a reader has got.
        self.begun = self.acknowledged = self.seen = 0

    @contextlib.contextmanager
    def next(self):
        self.begun += 1
        yield self.begun
        self.acknowledged = self.begun
        counts[f"writes: {self.format}"] += 1

    def insert(self, session=admin):
        with self.next() as n:
            session.sql(f"INSERT INTO {self.name} VALUES ({n}, {n % 8})")


class Reader:
    """Asks for the largest number of a counter, and checks each hit."""

    def __init__(self, user, port, node=0, pool="default"):
        self.port, self.session = port, Session(user, node, pool=pool)
        self.run = port != "REST" and connect(port, user)

    def read(self, counter):
        """Returns whether the coordinators have answered."""
        acknowledged, seen = counter.acknowledged, counter.seen
        sql = f"-- Metabase:: queryHash: {uuid.uuid4().hex}\n{counter.query}"
        if self.run:
            n = self.run(sql)[0][0]
            statement = counted(self.statement_of(sql), self.port)
        else:
            statement = self.session.ask(sql)
            n = self.session.rows_of(statement)[0][0]
        least = acknowledged if "ageSeconds" in statement["cache"] else max(acknowledged, seen)
        require(not is_coordinator_hit(statement) or least <= n <= counter.begun, f"{n}, but {least} was known: {statement}")
        counter.seen = max(counter.seen, n)
        return is_coordinator_hit(statement)

    def statement_of(self, sql):
        """The other ports do not say who has answered."""
        path = f"sessions/{self.id}/statements?limit=1" if hasattr(self, "id") else f"statements?text={sql.split()[3]}"
        statement = wait_until("the statement", lambda: self.session.call("GET", path)["statements"])[0]
        if self.port != "MCP":
            self.id = statement["sessionId"]
        return statement


@contextlib.contextmanager
def reading(readers, counters):
    """Each reader asks for random counters while the block runs."""
    is_over = threading.Event()

    def read(reader):
        while not is_over.is_set():
            is_hit = reader.read(random.choice(counters))
            counts["queries beside a writer or fault"] += 1
            # The writers need some of the two processors.
            is_over.wait(0.02 if is_hit else 0.5)

    with ThreadPoolExecutor(len(readers)) as threads:
        running = [threads.submit(read, it) for it in readers]
        try:
            yield
        finally:
            is_over.set()
        for it in running:
            it.result()
