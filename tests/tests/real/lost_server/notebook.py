"""Users whose Spark servers are killed: `notebook.py REST CONNECT FLIGHT THRIFT LIVY DIRECTORY LOSSES`.

They have a session each: through PySpark, ADBC, REST, Flight SQL, and with `--long` JDBC. First they print `busy`, and
somebody drains their server. Before each loss they print `ready`. Then somebody
kills a server, and creates the file `killed` in DIRECTORY. The users read everything, print `right`, and wait until it is gone.
"""

import concurrent.futures
import datetime
import os
import pathlib
import sys
import tempfile
import threading
import time
import traceback

import adbc_driver_flightsql.dbapi
import adbc_driver_spark.dbapi
import pyspark
from libra_kit import IS_LONG, JdbcShell, Rest, fails, spark_session, wait_until
from pyspark.sql import functions as F
from pyspark.sql.types import LongType
from writers import Writers

REST, CONNECT, FLIGHT = sys.argv[1:4]
DIRECTORY = pathlib.Path(sys.argv[6])
LOSSES = int(sys.argv[7])
api = Rest(REST)
# SQL that changes a session, with a query that depends on it.
SQL = [
    ("SET spark.sql.session.timeZone = Asia/Tokyo", "SELECT current_timezone()", "Asia/Tokyo"),
    ("CREATE TEMPORARY VIEW numbers AS SELECT id FROM range(10)", "SELECT count(*) FROM numbers", 10),
    ("CREATE TEMPORARY VIEW even AS SELECT * FROM numbers WHERE id % 2 = 0", "SELECT sum(id) FROM even", 20),
    ("CREATE TEMPORARY FUNCTION twice(x BIGINT) RETURNS BIGINT RETURN 2 * x", "SELECT twice(21)", 42),
    ("DECLARE VARIABLE day DATE DEFAULT DATE'2026-01-02'", "SELECT day", datetime.date(2026, 1, 2)),
    ("CREATE TEMPORARY VIEW changed AS SELECT 1", "SELECT count(*) FROM changed", 1),
    ("ALTER VIEW changed AS SELECT 2", "SELECT * FROM changed", 2),
    (f"CREATE TEMPORARY TABLE files (n INT) USING csv OPTIONS (path '{DIRECTORY}/seven.csv')", "SELECT n FROM files", 7),
]


def end_at_once(*error):
    """After an error, threads of the clients would keep this process alive."""
    traceback.print_exception(*error)
    os._exit(1)


sys.excepthook = end_at_once
(DIRECTORY / "seven.csv").write_text("7\n")


def rest(sql):
    return "".join(str(value) for row in api.sql(sql) for value in row)


def first_of(cursor):
    """A function that runs SQL with the cursor, and returns the first value as text."""

    def run(sql):
        cursor.execute(sql)
        row = cursor.fetchone() if cursor.description else None
        return str(row[0]) if row else ""

    return run


spark = spark_session(f"sc://{CONNECT}")
# The connections end with the program.
flight = adbc_driver_flightsql.dbapi.connect(f"grpc://{FLIGHT}")
adbc = adbc_driver_spark.dbapi.connect(f"sc://{CONNECT}")
USERS = [rest, first_of(flight.cursor()), first_of(adbc.cursor())]
if IS_LONG:
    USERS.append(JdbcShell(f"sc://{CONNECT}").first_value)
for change, _, _ in SQL:
    spark.sql(change)
    for user in USERS:
        user(change)
spark.conf.set("spark.sql.shuffle.partitions", "3")
frame = spark.table("numbers").withColumn("square", F.col("id") * F.col("id"))
frame.createOrReplaceTempView("squares")
spark.createDataFrame([(1, "a"), (2, "b")], ["n", "letter"]).createOrReplaceTempView("letters")
# More than a megabyte: the client uploads it once, and then names only its hash.
many = spark.createDataFrame([(number, f"text {number}" * 4) for number in range(60_000)], ["n", "text"])
many.createOrReplaceTempView("many")
module = pathlib.Path(tempfile.mkdtemp()) / "offset.py"
module.write_text("OFFSET = 1\n")
spark.addArtifact(str(module), pyfile=True)


def plus_offset(value):
    import offset

    return value + offset.OFFSET


spark.udf.register("plus_one", plus_offset, LongType())


@F.udtf(returnType="n: int")
class Both:
    def eval(self, n):
        yield from [(n,), (-n,)]


spark.udtf.register("both", Both)
# The client compresses such a plan.
spark.conf.set("spark.connect.session.planCompression.threshold", "1000")
spark.client._plan_compression_threshold = 1000
spark.sql(f"SELECT '{'x' * 5000}' AS text").createOrReplaceTempView("compressed")
# The view above keeps the old rows.
spark.sql("CREATE OR REPLACE TEMPORARY VIEW numbers AS SELECT id FROM range(10)")
# A view that replaces itself. tests/checks/readme.py has one that hides a table: these servers share no catalog.
spark.range(1000).createOrReplaceTempView("orders")
spark.table("orders").filter("id < 100").createOrReplaceTempView("orders")
spark.table("orders").filter("id % 2 = 0").createOrReplaceTempView("orders")
spark.sql("SELECT uuid() AS id, plus_one(1) AS two").createOrReplaceTempView("random")
RANDOM = spark.table("random").collect()


def views_have_the_same_rows():
    assert spark.table("orders").count() == 50
    assert spark.table("random").collect() == RANDOM


UNTIL_KILLED = "reflect('java.lang.Thread', 'sleep', 600000L) = 'null'"
ends = {}
# `reflect` is code, which may have effects. Only the first session says that its code has none.
spark.conf.set("spark.libra.repeatQueriesWithCode", "true")
careful = spark_session(f"sc://{CONNECT}")
# This session has something that cannot be kept.
forgetful = spark_session(f"sc://{CONNECT}")


# These sessions have a view that would be another one on the next server.
asks_sql, asks_columns = (spark_session(f"sc://{CONNECT}") for _ in range(2))
reattached = threading.Event()


def record_reattach(request, call=spark.client._stub.ReattachExecute, **options):
    if request.last_response_id:
        reattached.set()
    return call(request, **options)


spark.client._stub.ReattachExecute = record_reattach


def read_carefully():
    ends["careful"] = fails(careful.range(1).where(UNTIL_KILLED).collect)


def read_slowly():
    """The schema is as long as a response with rows."""
    wide = spark.sql(f"SELECT count(*) AS n, 1 AS {'x' * 5000} FROM ({writers.row('read')})")
    ends["read"] = wide.collect()[0].n


def read_half():
    rows = careful.range(0, 2, 1, 2).where(f"id = 0 OR {UNTIL_KILLED}").toLocalIterator()
    ends["first row"] = next(rows)
    ends["half"] = fails(lambda: next(rows))


def write_slowly():
    written = DIRECTORY / "written"
    insert = f"INSERT OVERWRITE DIRECTORY '{written}' USING parquet SELECT id FROM range(2) WHERE {UNTIL_KILLED}"
    ends["write"] = fails(lambda: careful.sql(insert))


def read_everything():
    views_have_the_same_rows()
    for _, query, expected in SQL:
        assert spark.sql(query).collect()[0][0] == expected, query
        assert [user(query) for user in USERS] == [str(expected)] * len(USERS), query
    assert spark.conf.get("spark.sql.shuffle.partitions") == "3"
    assert spark.sql("SELECT sum(square) FROM squares").collect()[0][0] == 285
    assert frame.count() == 10
    assert many.count() == 60_000
    assert spark.sql("SELECT max(n) FROM many").collect()[0][0] == 59_999
    assert [row.letter for row in spark.table("letters").collect()] == ["a", "b"]
    assert spark.sql("SELECT plus_one(n) AS m FROM letters").agg(F.sum("m")).collect()[0][0] == 5
    assert spark.sql("SELECT count(*) FROM both(1)").collect()[0][0] == 2
    assert spark.sql("SELECT length(text) FROM compressed").collect()[0][0] == 5000


def move_blockers():
    """What all sessions would lose with their servers."""
    return [loss["what"] for session in api.call("GET", "sessions")["sessions"] for loss in session["moveBlockers"]]


def count(state):
    """The number of statements in this state."""
    return len(api.statements(state))


def running_cells():
    return [it for it in api.statements("running") if it["sessionId"].startswith((spark.session_id, careful.session_id))]


def servers():
    return {session["server"] for session in api.call("GET", "sessions")["sessions"]}


def work_during_drain():
    """Statements that run end on the old server, once. New ones do not wait for them."""
    gate, script = DIRECTORY / "gate", DIRECTORY / "gated.sh"
    script.write_text(f"echo ran >>{DIRECTORY}/runs; until [ -e {gate} ]; do sleep 0.1; done; cat")
    gated = f"SELECT TRANSFORM(id) USING 'sh {script}' AS (id) FROM range(7, 8, 1, 1)"
    statements = [
        lambda: rest(gated),
        lambda: USERS[1](gated),
        lambda: spark.sql(gated).collect()[0].id,
        lambda: spark.sql(gated).write.parquet(str(DIRECTORY / "gated")),
    ]
    old = servers()
    with concurrent.futures.ThreadPoolExecutor(len(statements) + 1) as pool:
        results = [pool.submit(statement) for statement in statements]
        wait_until("all run", lambda: count("running") >= len(statements))
        # All slots of the old server are taken now.
        queued = pool.submit(spark.table("even").count)
        wait_until("a statement is queued", lambda: count("queued"))
        print("busy", flush=True)
        # Before Spark 4.2, a session moves only when its statements have ended.
        if pyspark.__version__.startswith("4.1."):
            gate.touch()
        wait_until("the sessions have moved", lambda: not servers() & old)
        assert rest("SELECT count(*) FROM even") == "5" and queued.result() == 5
        assert gate.exists() or not any(result.done() for result in results), results
        gate.touch()
        assert [result.result() for result in results] == ["7", "7", "7", None]
    assert (DIRECTORY / "runs").read_text().count("ran") == len(statements)
    assert spark.read.parquet(str(DIRECTORY / "gated")).count() == 1
    fails(spark.table("dropped").count, "TABLE_OR_VIEW_NOT_FOUND")


spark.range(1).createTempView("dropped")
spark.sql("DROP VIEW dropped")
work_during_drain()
views_have_the_same_rows()
writers = Writers(DIRECTORY, *sys.argv[1:6])
print("drained", flush=True)
for _ in range(LOSSES):
    wait_until("the next server", lambda: not (DIRECTORY / "killed").exists(), seconds=600)
    ends.clear()
    forgetful.sql("CREATE GLOBAL TEMPORARY VIEW everywhere AS SELECT 1")
    assert move_blockers() == ["global temporary view everywhere"], move_blockers()
    grows = DIRECTORY / "grows.csv"
    grows.write_text("a\n1\n")
    for session in (asks_sql, asks_columns):
        session.read.csv(str(grows), header=True).dropna().createOrReplaceTempView("complete")
    grows.write_text("a,b\n1,\n")
    threads = [threading.Thread(target=run) for run in (read_half, read_slowly, read_carefully, write_slowly)]
    threads[0].start()
    wait_until("the first row", lambda: "first row" in ends)
    reattached.clear()
    for thread in threads[1:]:
        thread.start()
    wait_until("all run, and one has reattached", lambda: len(running_cells()) == len(threads) and reattached.is_set())
    interrupted = running_cells()
    writers.begin()
    print("ready", flush=True)
    wait_until("the kill", (DIRECTORY / "killed").exists, seconds=600)
    began = time.monotonic()
    assert spark.sql("SELECT count(*) FROM even").collect()[0][0] == 5
    print(f"first cell after {time.monotonic() - began:.1f} s", flush=True)
    for thread in threads:
        thread.join()
    writers.check()
    # A read runs again. Nobody knows what the code of a write has done.
    assert ends["read"] == 1, ends
    assert "LIBRA_OUTCOME_UNKNOWN" in ends["write"], ends
    assert "LIBRA_OUTCOME_UNKNOWN" in ends["careful"], ends
    assert "LIBRA_RESULT_LOST" in ends["half"], ends
    # Other statements may be cancelled: after a write, JDBC asks for its empty result and abandons that query.
    states = sorted(api.ended(it)["state"] for it in interrupted)
    assert states == ["failed", "failed", "failed", "succeeded"], states
    for ask in (lambda: asks_sql.sql("SELECT * FROM complete"), lambda: asks_columns.table("complete").columns):
        fails(ask, "LIBRA_SESSION_RESET", "view complete")
        fails(ask, "TABLE_OR_VIEW_NOT_FOUND")
    # The next statement after a loss is refused, once.
    fails(forgetful.range(1).collect, "LIBRA_SESSION_RESET", "everywhere")
    assert forgetful.range(1).count() == 1 and not move_blockers()
    assert not (DIRECTORY / "written" / "_SUCCESS").exists()
    read_everything()
    print("right", flush=True)
