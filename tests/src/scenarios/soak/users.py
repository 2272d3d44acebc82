"""The users of `libra-chaos soak`. Alice writes on all ports and has a dashboard and a stream. Carol runs Python. Bob tries what he may not.
Carol also sends small queries while an administrator's long statements fill the queue, and Bob reads the system tables.

Each user repeats a step, and checks its answers. A step may fail only during a fault. The last line has the outcome, as JSON.
"""

import collections
import contextlib
import itertools
import json
import logging
import os
import random
import re
import socket
import statistics
import sys
import threading
import time
import uuid
from pathlib import Path

from libra_kit import DENIED, HttpError, Rest, ports, request, wait_until
from pyspark.sql.connect.functions import udf

SETUP = json.loads(sys.argv[1])
DIRECTORY, TOKENS = Path(SETUP["directory"]), SETUP["tokens"]
# No fault hits the server of the first pool.
STEADY, DISTURBED, DASHBOARD = "default", "reports", "dashboards"
PORTS = {ports.Rest: "rest", ports.PySpark: "connect", ports.Adbc: "flight", ports.PyHive: "thrift", ports.Livy: "livy"}
# No answer and no error that Bob gets may have this word.
HIDDEN = "classified"
PARTITIONS = 200
PAY = "SELECT concat_ws(' ', collect_list({})) FROM soak.pay"
NOTICE = "SELECT notice FROM soak.notices"
# Between faults, small queries beside long statements may take this many times as long as without them.
MAX_SLOWDOWN = 3
TABLES = f"""
    CREATE SCHEMA soak;
    GRANT ALL ON SCHEMA soak TO alice;
    GRANT CODE TO alice;
    GRANT PYTHON TO bob;
    GRANT PYTHON TO carol;
    GRANT PATH ON 's3a://lake/checkpoints' TO alice;
    CREATE TABLE soak.marks (mark STRING) USING delta;
    CREATE TABLE soak.ticks (value BIGINT) USING delta;
    CREATE TABLE soak.counter USING delta AS SELECT 0 AS n;
    CREATE TABLE soak.tally USING delta AS SELECT 0 AS n;
    CREATE TABLE soak.notices USING delta AS SELECT 'open' AS notice;
    CREATE TABLE soak.pay USING delta AS SELECT * FROM VALUES ('eu', '{HIDDEN}-1234'), ('us', '{HIDDEN}-5678') AS v(region, card);
    CREATE TABLE soak.days USING parquet PARTITIONED BY (day) AS SELECT 'first' AS mark, int(id) AS day FROM range(0, {PARTITIONS}, 1, 2);
    GRANT SELECT ON soak.pay TO bob;
    GRANT SELECT ON soak.pay TO carol;
    CREATE POLICY region ON TABLE soak.pay ROW FILTER (region = 'eu');
    CREATE POLICY card ON TABLE soak.pay COLUMN MASK card USING (right(card, 4))"""

counts, broken, lock = collections.Counter(), [], threading.RLock()
stop = threading.Event()
# The outcome of each write, as in a statement's field `written`. It is unknown while the write runs.
marks, increments, catalog_marks, day_marks, tallies = {}, {}, {}, {}, {}
# The seconds that small queries have taken between faults.
latencies_alone, latencies_beside_long = [], []
# No fault hits the first node.
STEADY_NODE, *OTHER_NODES = SETUP["nodes"]


def connect(node, kind, user, pool):
    return kind(node[PORTS[kind]], user, TOKENS[user], pool, tls=True)


def run_as(user, sql):
    """Returns the first value of a statement. It runs where no fault hits."""
    return connect(STEADY_NODE, ports.Rest, user, STEADY).run(sql)


def say(text):
    with lock:
        print(time.strftime("%T"), " ".join(text.split())[:700], flush=True)


def count(name, more=1):
    with lock:
        counts[name] += more


def expect(holds, problem):
    if not holds:
        broken.append(problem)
        say(f"BROKEN: {problem}")


def phase():
    return (DIRECTORY / "phase").read_text()


def is_calm_since(earlier_phase):
    return earlier_phase == phase() and earlier_phase.endswith("calm")


def outcomes(writes, *wanted):
    return sum(outcome in wanted for outcome in list(writes.values()))


def expect_fresh(what, writes, read):
    """A read must see all writes that were acknowledged before it began, and none that is known to have failed."""
    least = outcomes(writes, "yes")
    found = int(read())
    most = outcomes(writes, "yes", "unknown")
    expect(least <= found <= most, f"{what} reads {found}, but {least} to {most} writes have taken effect")
    count("reads that were checked")


def write(client, sql, writes, mark):
    """Runs a statement that adds `mark` to a table, and records its outcome."""
    writes[mark] = "unknown"
    try:
        client.run(sql)
    except Exception as error:
        if "(written: no)" in str(error):
            writes[mark] = "no"
        raise
    writes[mark] = "yes"


class User:
    """Takes the nodes in turn. If users moved only after errors, they would gather on the steady node, and make it grow."""

    pause_seconds = 65

    def __init__(self, name, nodes=SETUP["nodes"]):
        self.name, self.successes = name, 0
        self.random = random.Random(f"{SETUP['seed']} {name}")
        self.nodes = itertools.cycle(self.random.sample(nodes, len(nodes)))
        self.node = next(self.nodes)

    def connect(self, kind, user, pool):
        return connect(self.node, kind, user, pool)

    def work(self):
        while not stop.is_set():
            before = phase()
            try:
                self.successes += self.step() is not False
            except Exception as error:
                expect(not is_calm_since(before), f"{self.name} has an error without a fault: {error!r}"[:1000])
                say(f"{self.name}, in phase {before}: {error!r}")
                error_class = re.search(r"LIBRA_[A-Z_]+", repr(error))
                count(f"errors during faults: {error_class[0] if error_class else type(error).__name__}")
            self.node = next(self.nodes)
            stop.wait(self.random.uniform(0.2, 1.8) * self.pause_seconds)


def close_later(client):
    """A client of a paused node can wait for long."""

    def close():
        with contextlib.suppress(Exception):
            client.close()

    threading.Thread(target=close, daemon=True).start()


class Writer(User):
    """Inserts a row through a temporary view, which must survive with the session. Then counts the rows of all writers."""

    def __init__(self, kind, pool):
        # A writer keeps its connection until an error. So it would never leave the steady node.
        super().__init__(f"{kind.__name__}_{pool}", [STEADY_NODE] if pool == STEADY else OTHER_NODES)
        self.kind, self.pool, self.client = kind, pool, None

    def step(self):
        try:
            if not self.client:
                self.client = self.connect(self.kind, "alice", self.pool)
                self.client.run(f"CREATE OR REPLACE TEMPORARY VIEW {self.name} AS SELECT '{self.name}' AS writer")
            self.insert()
            expect_fresh(self.name, marks, lambda: self.client.run("SELECT count(*) FROM soak.marks"))
        except Exception:
            close_later(self.client)
            self.client = None
            raise

    def insert(self):
        number = uuid.uuid4().hex
        write(self.client, f"INSERT INTO soak.marks SELECT concat(writer, '-{number}') FROM {self.name}", marks, f"{self.name}-{number}")


class Appender(User):
    """Inserts a row on one server, and must see it on the other. The two change places after each step."""

    def step(self):
        pools = (STEADY, DISTURBED) if self.successes % 2 else (DISTURBED, STEADY)
        writer, reader = (self.connect(ports.Rest, "alice", it) for it in pools)
        self.write_and_read(writer, reader, uuid.uuid4().hex)


class CatalogAppender(Appender):
    """Works in Nessie, which admits only Alice's own token."""

    def write_and_read(self, writer, reader, mark):
        write(writer, f"INSERT INTO lake.soak.marks VALUES ('{mark}')", catalog_marks, mark)
        count("REST catalog: writes")
        # Without a filter, Iceberg would open no data file.
        expect_fresh(self.name, catalog_marks, lambda: reader.run("SELECT count(*) FROM lake.soak.marks WHERE length(mark) > 0"))
        count("REST catalog: reads")
        # Not in `Compaction`: Nessie shows only the last snapshot, so Iceberg could not validate a rewrite beside an insert.
        if self.successes % 7 == 0:
            writer.run("CALL lake.system.rewrite_data_files(table => 'soak.marks', options => map('rewrite-all', 'true'))")


class PartitionAppender(Appender):
    """Works on Parquet files with partitions in the metastore. Reads five partitions, and in each seventh step all."""

    def write_and_read(self, writer, reader, mark):
        day = self.random.randrange(PARTITIONS)
        write(writer, f"INSERT INTO soak.days VALUES ('{mark}', {day})", day_marks, f"{day}/{mark}")
        count("partitioned table: writes")
        days = range(day % 40, PARTITIONS, 40) if self.successes % 7 else range(PARTITIONS)
        condition = f" WHERE day IN {tuple(days)}" if len(days) < PARTITIONS else ""
        writes = {it: outcome for it, outcome in (first_day_marks() | day_marks).items() if int(it.split("/")[0]) in days}
        expect_fresh(self.name, writes, lambda: reader.run(f"SELECT count(mark) FROM soak.days{condition}"))
        count("partitioned table: reads")


def first_day_marks():
    return {f"{day}/first": "yes" for day in range(PARTITIONS)}


class Scientist(User):
    """Has PYTHON, but not CODE. Her function must survive with the session, and gets only what the policies leave."""

    query = PAY.format("shout(region || card)")
    steps_per_session = 15

    def __init__(self, user, pool):
        super().__init__(f"python_{user}")
        self.user, self.pool, self.client = user, pool, None

    def functions(self):
        return {"shout": lambda text: text.upper()}

    def step(self):
        try:
            if not self.client:
                self.client = self.connect(ports.PySpark, self.user, self.pool)
                for name, function in self.functions().items():
                    self.client.spark.udf.register(name, udf(function, useArrow=True))
            self.check()
        except Exception as error:
            expect(HIDDEN not in repr(error).lower(), f"{self.name} sees a hidden value in {error!r}")
            self.close()
            raise
        if (self.successes + 1) % self.steps_per_session == 0:
            self.close()

    def check(self):
        seen = self.client.run(self.query)
        expect(seen == "EU1234", f"the function of {self.user} returns {seen}")
        count("Python: results that were checked")

    def close(self):
        close_later(self.client)
        self.client = None


class Prober(Scientist):
    """Bob also tries to open the issuer's key file and a socket. His many sessions show whether their workers leave anything behind."""

    probe_query = f"SELECT probe('{DIRECTORY / 'signing-keys'}')"
    steps_per_session = 4

    def functions(self):
        def probe(path):
            denied = []
            for name, attempt in ("file", lambda: open(path)), ("socket", lambda: socket.create_server(("127.0.0.1", 0))):
                try:
                    attempt().close()
                except PermissionError:
                    denied.append(name)
            return " ".join(denied)

        return super().functions() | {"probe": probe}

    def check(self):
        super().check()
        denied = self.client.run(self.probe_query)
        expect(denied == "file socket", f"of file and socket, the sandbox denies only `{denied}`")
        count("Python: probes that were denied", len(denied.split()))


class Pipeline(User):
    """Increments a counter. It repeats a request with its Idempotency-Key until some node has the outcome."""

    def step(self):
        key = uuid.uuid4().hex
        increments[key] = "unknown"
        statement = self.send("UPDATE soak.counter SET n = n + 1", key)
        increments[key] = statement["written"]
        count("writes with a second attempt or a recovered commit", statement.get("attempts", 1) > 1 or "recovered" in statement)
        Rest(STEADY_NODE["rest"], TOKENS["admins"]).rows_of(statement)

    def send(self, sql, key):
        while True:
            try:
                return Rest(self.node["rest"], TOKENS["alice"], {"Idempotency-Key": key}).run(sql, pool=DISTURBED)
            except (OSError, HttpError) as error:
                if getattr(error, "status", 500) < 500:
                    raise
                count("requests that were repeated with their key")
                self.node = next(self.nodes)
                time.sleep(1)


class RivalWriters(User):
    """Updates one row from both servers at once. The writes that lose the conflict must run again, and count once."""

    def step(self):
        api = Rest(self.node["rest"], TOKENS["alice"])
        submitted = {}
        for pool in STEADY, DISTURBED, DISTURBED:
            key = uuid.uuid4().hex
            tallies[key] = "unknown"
            submitted[key] = api.submit("UPDATE soak.tally SET n = n + 1", pool=pool)
        ended = {key: api.ended(statement) for key, statement in submitted.items()}
        tallies.update({key: statement["written"] for key, statement in ended.items()})
        for statement in ended.values():
            api.rows_of(statement)
            count("rival writes that ran again", statement.get("attempts", 1) > 1)
        expect_fresh(self.name, tallies, lambda: run_as("alice", "SELECT n FROM soak.tally"))


class Analyst(User):
    """Carol times small queries under her policies: first alone, and then while long statements hold all slots and cores."""

    long_statement = "SELECT reflect('java.lang.Thread', 'sleep', 30000L) FROM range(0, 1, 1, 1)"
    # A server has nine slots that are not reserved.
    long_statements = 11

    def step(self):
        before, admin = phase(), Rest(STEADY_NODE["rest"], TOKENS["admins"])
        alone, submitted = self.time_small_queries(), []
        try:
            for _ in range(self.long_statements):
                submitted.append(admin.submit(self.long_statement, pool=STEADY))
            wait_until("a long statement runs", lambda: admin.current(submitted[0])["state"] != "queued")
            beside_long = self.time_small_queries()
            is_queue_full = admin.current(submitted[-1])["state"] == "queued"
        finally:
            # They would keep the other users waiting for a core. Each also ends by itself.
            for statement in reversed(submitted):
                admin.cancel(statement)
        if is_calm_since(before):
            expect(is_queue_full, f"small queries have waited for the long statements, and taken {beside_long} s")
            latencies_alone.extend(alone)
            latencies_beside_long.extend(beside_long)
            count("small queries that were timed beside long statements", len(beside_long))

    def time_small_queries(self):
        api, seconds = Rest(self.node["rest"], TOKENS["carol"]), []
        for _ in range(5):
            began = time.monotonic()
            # Each text is new, so no cache has its result. Only the masked card is short enough.
            rows = api.sql(f"SELECT count(*) FROM soak.pay WHERE length(card) < 5 + {self.random.random()}", pool=STEADY)
            seconds.append(time.monotonic() - began)
            expect(rows == [[1]], f"a small query of Carol returns {rows}")
        return seconds


class Auditor(User):
    """Bob reads the system tables. They must have each of his statements once, and nothing of other users."""

    statements = f"""
        SELECT count_if(statement_id = '{{}}'), count(*) - count(DISTINCT statement_id), count_if(executed_as <> 'bob'),
            count_if(contains(to_json(struct(*)), '{HIDDEN[:5]}' || '{HIDDEN[5:]}'))
        FROM libra.system.statements"""
    # The intruder's grant on `notices` comes and goes.
    tables = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'soak' AND table_name <> 'notices'"

    def step(self):
        api, pool = Rest(self.node["rest"], TOKENS["bob"]), self.random.choice([STEADY, DISTURBED])
        listing = api.run(self.tables, pool=pool)
        tables = api.rows_of(listing)
        expect(tables == [["pay"]], f"information_schema shows Bob the tables {tables}")
        found = api.sql(self.statements.format(listing["jobId"]), pool=pool)
        expect(found == [[1, 0, 0, 0]], f"Bob's last statement, repeated ids, other users' statements and hidden values count {found}")
        count("system tables: reads")


class Compaction(User):
    """Compacts the tables that grow. Otherwise each read would take longer than the one before."""

    pause_seconds = 240

    def step(self):
        for table in "marks", "ticks":
            self.connect(ports.Rest, "admins", STEADY).run(f"OPTIMIZE soak.{table}")


class Dashboard(User):
    pause_seconds = 1

    def step(self):
        expect_fresh(self.name, increments, self.read)

    def read(self):
        api = Rest(self.node["rest"], TOKENS["alice"])
        statement = api.run("SELECT n FROM soak.counter", pool=DASHBOARD)
        count("coordinator cache hits", statement["cache"].get("level") == "coordinator")
        return api.rows_of(statement)[0][0]


class StreamReader(User):
    """An agent, on the endpoint for MCP. Its step succeeds if the stream has added rows."""

    query = "SELECT concat_ws('/', count(*), count(DISTINCT value), coalesce(max(value) + 1, 0)) AS n FROM soak.ticks"
    rows = 0

    def step(self):
        text = Rest(self.node["rest"], TOKENS["alice"]).tool("query", sql=self.query)
        if not (found := re.search(r"(\d+)/(\d+)/(\d+)", text)):
            raise RuntimeError(text)
        rows, distinct, expected = map(int, found.groups())
        expect(self.rows <= rows == distinct == expected, f"the stream had {self.rows} rows, and now has {found[0]}")
        more, self.rows = rows - self.rows, rows
        count("rows of the stream", more)
        return more > 0


class Intruder(User):
    """Bob opens a new session for each step, on one port after the other."""

    pause_seconds = 22

    def __init__(self, name):
        super().__init__(name)
        self.places = itertools.cycle(itertools.product((STEADY, DISTURBED, DASHBOARD), PORTS))

    def step(self):
        pool, kind = next(self.places)
        client = self.connect(kind, "bob", pool)
        try:
            seen = client.run(PAY.format("region || card"))
            expect(seen == "eu1234", f"{client.name} sees {seen} in spite of the policies")
            self.is_refused(client, "INSERT INTO soak.marks VALUES ('of bob')")
            self.is_refused(client, "SELECT mark FROM lake.soak.marks", "REST catalog: refusals")
            run_as("admins", "GRANT SELECT ON soak.notices TO bob")
            # The third answer can come from the coordinator cache, which the REVOKE must invalidate.
            for _ in range(3):
                client.run(NOTICE)
            run_as("admins", "REVOKE SELECT ON soak.notices FROM bob")
            self.is_refused(client, NOTICE)
        except Exception as error:
            expect(HIDDEN not in repr(error), f"{client.name} sees a hidden value in {error!r}")
            raise
        finally:
            close_later(client)

    @staticmethod
    def is_refused(client, sql, counted_as="refusals"):
        try:
            client.run(sql)
        except Exception as error:
            if DENIED not in str(error):
                raise
            count(counted_as)
        else:
            expect(False, f"{client.name} has run {sql}")


def create_tables(statements):
    for sql in statements:
        run_as("admins", sql)
    run_as("alice", "CREATE SCHEMA lake.soak")
    run_as("alice", "CREATE TABLE lake.soak.marks (mark STRING) USING iceberg")


def prepare():
    admin = Rest(STEADY_NODE["rest"], TOKENS["admins"])
    pool = {"weight": 1, "minShare": 0, "schedulingMode": "FAIR"}
    admin.call("PUT", f"pools/{DISTURBED}", pool | {"serverGroup": SETUP["group"]})
    # The stream's batch would suspend the cache for a pool without a staleness. Completed writes still count at once.
    admin.call("PUT", f"pools/{DASHBOARD}", pool | {"serverGroup": SETUP["group"], "maxStalenessSeconds": 60})
    create_tables(TABLES.split(";"))
    alice = Rest(admin.url, TOKENS["alice"])
    program = Path(__file__).with_name("stream.py").read_bytes()
    request("PUT", f"{alice.url}/api/v1/files/stream.py", program, alice.headers | {"Content-Type": "application/octet-stream"}).close()
    size = {"spark.cores.max": "1", "spark.executor.cores": "1"}
    alice.call("POST", "batches", {"file": "libra:stream.py", "restart": "on-failure", "conf": size})


def check_marks(table, column, writes):
    rows = collections.Counter(json.loads(run_as("alice", f"SELECT to_json(collect_list({column})) FROM {table}")))
    allowed = {"yes": [1], "no": [0], "unknown": [0, 1]}
    for mark in rows.keys() | writes.keys():
        outcome = writes.get(mark, "no")
        expect(rows[mark] in allowed[outcome], f"{table} has {mark} {rows[mark]} times, after `written: {outcome}`")


def check_tables():
    check_marks("soak.marks", "mark", marks)
    check_marks("lake.soak.marks", "mark", catalog_marks)
    check_marks("soak.days", "concat(string(day), '/', mark)", first_day_marks() | day_marks)
    expect_fresh("the last query", increments, lambda: run_as("admins", "SELECT n FROM soak.counter"))
    expect_fresh("the last query of the tally", tallies, lambda: run_as("admins", "SELECT n FROM soak.tally"))
    for name, outcome in [("succeeded", "yes"), ("failed without a change", "no"), ("have an unknown outcome for their client", "unknown")]:
        count(f"writes that {name}", sum(outcomes(it, outcome) for it in (marks, increments, catalog_marks, day_marks, tallies)))


def check_latencies():
    """Compares medians, because the other users and their JVMs share the machine's processors."""
    if latencies_alone:
        alone, beside_long = statistics.median(latencies_alone), statistics.median(latencies_beside_long)
        count("small queries: median alone, in ms", round(alone * 1000))
        count("small queries: median beside long statements, in ms", round(beside_long * 1000))
        count("small queries: slowest beside long statements, in ms", round(max(latencies_beside_long) * 1000))
        expect(beside_long <= MAX_SLOWDOWN * alone, f"small queries take {beside_long:.2f} s beside long statements, and {alone:.2f} s alone")


def steady_writers():
    """The users who write on the server that no fault hits."""
    return [Writer(ports.Rest, STEADY), Writer(ports.PySpark, STEADY), CatalogAppender("catalog"), PartitionAppender("partitions")]


def run(watched):
    """Lets the users work until the file `stop` exists. Prints a step whenever each has succeeded again."""
    # PySpark logs the server's stack trace of each error.
    logging.disable()
    threads = [threading.Thread(target=it.work, daemon=True) for it in [*watched, Compaction("compaction")]]
    for thread in threads:
        thread.start()
    seen, said_at, last_phase = {it: 0 for it in watched}, time.monotonic(), None
    while not (DIRECTORY / "stop").exists():
        waiting = [it.name for it in watched if it.successes == seen[it]]
        if last_phase != (last_phase := phase()):
            say(f"phase {last_phase}")
        if not waiting:
            seen, said_at = {it: it.successes for it in watched}, time.monotonic()
            with lock:
                print("step done", flush=True)
        elif time.monotonic() - said_at > 60:
            said_at = time.monotonic()
            say(f"without a success since the last step: {waiting}")
        time.sleep(0.5)
    stop.set()
    deadline = time.monotonic() + 300
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
    expect(not any(it.is_alive() for it in threads), "the last step of a user does not end")
    check_tables()
    check_latencies()
    print(json.dumps({"counts": counts, "broken": broken}), flush=True)
    # Threads of the clients would keep this process alive.
    os._exit(0)


def main():
    prepare()
    writers = [*(Writer(kind, DISTURBED) for kind in PORTS), *steady_writers(), Pipeline("pipeline"), RivalWriters("rivals")]
    readers = [Dashboard("dashboard"), StreamReader("agent"), Analyst("analyst"), Auditor("auditor")]
    run([*writers, *readers, Intruder("bob"), Scientist("carol", DISTURBED), Prober("bob", STEADY)])


if __name__ == "__main__":
    main()
