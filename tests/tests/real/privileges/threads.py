"""Two users take turns with all work that Spark plans or runs on other threads.

Alice works in the pool `etl`, Bob in `reports`. Each owns a schema of the same name, and may not read the other's.
The last argument `killed` selects the checks after Spark was killed.
"""

import json
import os
import subprocess
import sys
import tempfile
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from libra_kit import DENIED, eventually, fails, fetch_json, has_ended, long_only, run_cases, spark_session, wait_until
from libra_kit.users import api, call, remote, rest, shell
from pyspark.ml.feature import StandardScaler, VectorAssembler
from pyspark.pipelines.spark_connect_graph_element_registry import SparkConnectGraphElementRegistry
from pyspark.pipelines.spark_connect_pipeline import create_dataflow_graph, start_run

POOLS = {"alice": "etl", "bob": "reports"}
OTHER = {"alice": "bob", "bob": "alice"}
FILES = Path(tempfile.mkdtemp())
ENDLESS = "SELECT max(hash(id)) AS n FROM range(0, 100000000000000, 1, 1)"
admin, SQL = rest("admin"), {user: rest(user) for user in POOLS}
current = api("admin").current


def url(user):
    return f"{remote(user)};x-libra-pool={POOLS[user]}"


@cache
def spark(user):
    session = spark_session(url(user))
    session.conf.set("spark.sql.shuffle.partitions", 2)
    return session


@cache
def spark_api():
    session = call("admin", "GET", "sessions/default")
    return f"{session['sparkUiUrl']}/api/v1/applications/{session['appId']}"


def ask_spark(path):
    return fetch_json("GET", f"{spark_api()}/{path}")


def running_pools():
    return {stage["schedulingPool"] for stage in ask_spark("stages?status=active")}


@contextmanager
def in_pool_of(user):
    """All stages of the block run in the user's pool."""
    first = max((stage["stageId"] for stage in ask_spark("stages")), default=-1) + 1
    yield
    stages = lambda: [it for it in ask_spark("stages") if it["stageId"] >= first and it["status"] != "SKIPPED"]
    wait_until("the stages to end", lambda: stages() and all(it["status"] in ("COMPLETE", "FAILED") for it in stages()))
    pools = {stage["schedulingPool"] for stage in stages()}
    assert pools == {POOLS[user]}, f"{user}: {pools}"


def statement(user, text):
    """The user's newest statement with this text."""
    listed = lambda: call("admin", "GET", f"statements?user={user}&limit=1000")["statements"]
    found = wait_until(text, lambda: [it for it in listed() if text in it["code"]])
    return max(found, key=lambda it: int(it["jobId"].removeprefix("job-")))


def ended(statement, seconds=120):
    wait_until(f"the end of {statement['code']}", lambda: has_ended(current(statement)), seconds)
    return current(statement)


def cancel(statement):
    """Cancels the only statement that computes, and returns it when Spark has stopped."""
    session = urllib.parse.quote(statement["sessionId"], safe="")
    call("admin", "POST", f"sessions/{session}/statements/{statement['jobId']}/cancel")
    result = ended(statement)
    wait_until("Spark to stop the tasks", lambda: POOLS[statement["user"]] not in running_pools())
    return result


# Statements, with the tables that they must have read and written. Libra records these some seconds after the end.
RECORDED = []


def expect_record(user, text, reads, writes):
    RECORDED.append((user, statement(user, text), reads, writes))


@long_only
def history():
    for user, found, reads, writes in RECORDED:
        # A stream that has just ended may still show only the tables of its start.
        for field, tables in (("reads", reads), ("writes", writes)):
            expected = {f"spark_catalog.{user}.{it}" for it in tables}
            eventually(lambda: set(current(found).get(field, [])), expected, f"the {field} of {found['code']}")
        found = current(found)
        assert found["pool"] == POOLS[user] and found["usage"]["tasks"] > 0, found


def pipeline(user, name, sql, command="run", storage=None, python=""):
    """Runs the program that `spark-pipelines` starts. Raises what it has printed if it fails."""
    directory = Path(tempfile.mkdtemp())
    (directory / "flows").mkdir()
    (directory / "flows" / "all.sql").write_text(sql)
    (directory / "flows" / "all.py").write_text(python)
    spec = {
        "name": name,
        "storage": f"file://{storage or FILES / user / name}",
        "database": user,
        "libraries": [{"glob": {"include": "flows/**"}}],
        "configuration": {"spark.sql.shuffle.partitions": "2"},
    }
    (directory / "spark-pipeline.yml").write_text(json.dumps(spec))
    program = [sys.executable, "-m", "pyspark.pipelines.cli", *command.split()]
    environment = {**os.environ, "SPARK_REMOTE": url(user), "SPARK_CONNECT_MODE_ENABLED": "1"}
    subprocess.check_output(program, cwd=directory, env=environment, stderr=subprocess.STDOUT, text=True)


FLOWS = """
CREATE MATERIALIZED VIEW mv AS SELECT id, current_user() AS who FROM src;
CREATE MATERIALIZED VIEW counted AS SELECT who, count(*) AS n FROM mv GROUP BY who;
CREATE STREAMING TABLE copied AS SELECT id, current_user() AS who FROM STREAM src;
CREATE VIEW seen AS SELECT who FROM mv;
"""
PYTHON_FLOW = """
from pyspark import pipelines
from pyspark.sql import SparkSession

@pipelines.materialized_view
def in_python():
    return SparkSession.active().table("src").selectExpr("current_user() AS who")
"""


@long_only
def pipelines():
    # Spark keeps the threads of flows for a minute. The third run empties the tables of the first.
    for user, command in (("alice", "run"), ("bob", "run"), ("alice", "run --full-refresh-all")):
        with in_pool_of(user):
            pipeline(user, "daily", FLOWS, command, python=PYTHON_FLOW)
        assert SQL[user](f"SELECT * FROM {user}.counted") == [(user, 3)]
        for table in ("copied", "seen", "in_python"):
            assert SQL[user](f"SELECT who FROM {user}.{table}") == [(user,)] * 3
        fails(lambda: SQL[OTHER[user]](f"SELECT * FROM {user}.mv"), DENIED, f"owner {user}")
        run = f"PipelineCommand StartRun `file://{FILES}/{user}/daily`"
        expect_record(user, run, ["src", "mv"], ["mv", "counted", "copied", "seen", "in_python"])


def run_in_session(sql, storage=FILES / "bob" / "hostile"):
    """Runs a pipeline of Bob without a process of its own. Raises its events and its error if it fails."""
    graph = create_dataflow_graph(spark("bob"), default_catalog=None, default_database="bob", sql_conf={})
    SparkConnectGraphElementRegistry(spark("bob"), graph).register_sql(sql, Path("all.sql"))
    events = []
    try:
        for event in start_run(spark("bob"), graph, None, False, None, False, f"file://{storage}"):
            events.append(event)
    except Exception as error:
        raise RuntimeError(f"{error} {events}") from error


@long_only
def hostile_pipelines():
    """Each is refused before it has emptied Bob's `mv`, or has changed anything of Alice."""
    own = "CREATE MATERIALIZED VIEW mv AS SELECT id, current_user() AS who FROM src;"
    table = "CREATE MATERIALIZED VIEW other TBLPROPERTIES ('{}' = '{}') AS SELECT 1 AS id"
    for sql, options, words in [
        ("CREATE MATERIALIZED VIEW stolen AS SELECT * FROM alice.src", {}, "may not read spark_catalog.alice.src"),
        ("CREATE STREAMING TABLE alice.copied AS SELECT id FROM STREAM src", {}, "drop spark_catalog.alice.copied"),
        ("CREATE VIEW alice.seen AS SELECT 'x' AS who", {}, "drop spark_catalog.alice.seen"),
        ("CREATE MATERIALIZED VIEW alice.fresh AS SELECT 1 AS id", {}, "in the schema spark_catalog.alice"),
        ("", {"storage": FILES / "alice"}, f"files at file:{FILES}/alice"),
        (table.format("location", FILES / "alice"), {}, "location"),
        (table.format("option.path", FILES / "alice"), {}, f"files at file:{FILES}/alice"),
        (table.format("view.query.out.numCols", "1"), {}, "Only an administrator"),
        (f"SET spark.sql.catalog.x = y; {table.format('a', 'b')}", {}, "may not set spark.sql.catalog.x"),
        (f"SET spark.scheduler.pool = etl; {table.format('a', 'b')}", {}, "cannot change spark.scheduler.pool"),
    ]:
        fails(lambda: run_in_session(own + sql, **options), words)
    assert ended(statement("bob", "StartRun"))["written"] == "no"
    for user in POOLS:
        assert SQL[user](f"SELECT who FROM {user}.mv UNION ALL SELECT who FROM {user}.seen") == [(user,)] * 6


@long_only
def reported_pipeline():
    """A trial in the mode `report` names the grants that the pipeline will need."""
    flow, storage = "CREATE MATERIALIZED VIEW bob.trial AS SELECT * FROM bob.prices", FILES / "trial"
    SQL["bob"]("CREATE TABLE bob.prices (id INT) USING parquet")
    earlier = set(shell("libra admin privileges missing").splitlines())
    call("admin", "PATCH", "settings", {"authorization": "report"})
    try:
        pipeline("alice", "trial", flow, "dry-run", storage)
    finally:
        call("admin", "PATCH", "settings", {"authorization": "on"})
    missing = lambda: {it for it in shell("libra admin privileges missing").splitlines() if " --to alice" in it} - earlier
    wait_until("the report", lambda: {line.split()[4] for line in missing()} == {"SELECT", "CREATE", "PATH"})
    shell("\n".join(missing()))
    pipeline("alice", "trial", flow, storage=storage)


@long_only
def cancelled_pipelines():
    """Bob's pipeline runs beside Alice's, on a server that has run others. Hers is cancelled."""
    flows = f"CREATE MATERIALIZED VIEW endless AS {ENDLESS}; CREATE MATERIALIZED VIEW later AS SELECT * FROM endless"
    with ThreadPoolExecutor() as threads:
        run = threads.submit(pipeline, "alice", "endless", flows)
        wait_until("Alice's flow", lambda: "etl" in running_pools() or (run.done() and run.result()))
        try:
            pipeline("bob", "daily", FLOWS)
        finally:
            result = cancel(statement("alice", "/alice/endless`"))
        assert SQL["bob"]("SELECT * FROM bob.counted") == [("bob", 3)]
        # The run has created its tables, so it has not left everything as it was.
        assert result["error"]["errorClass"] == "LIBRA_OUTCOME_UNKNOWN", result
        assert run.exception()
    names = lambda: [thread["threadName"] for thread in ask_spark("executors/driver/threads")]
    wait_until("the run's threads to end", lambda: not [it for it in names() if it.startswith(("Topological", "FlowExec"))])
    assert "etl" not in running_pools()


def start(user, name, rows, once=True):
    writer = rows.writeStream.queryName(name).option("checkpointLocation", f"{FILES}/{user}/{name}")
    return writer.trigger(availableNow=True) if once else writer


def source(user, table="src", **options):
    return spark(user).readStream.options(**options).table(f"{user}.{table}")


@long_only
def streams():
    for user in POOLS:
        with in_pool_of(user):
            rows = source(user).selectExpr("id", "current_user() AS who")
            start(user, "copy", rows).toTable(f"{user}.out").awaitTermination()
        assert SQL[user](f"SELECT who FROM {user}.out") == [(user,)] * 3
        expect_record(user, "WriteStreamOperationStart `copy`", ["src"], ["out"])
        fails(lambda: spark(user).readStream.table(f"{OTHER[user]}.src").schema, DENIED)

    # No query would see these rows.
    bob = spark("bob")
    directory = {row[0]: row[1] for row in SQL["bob"]("DESCRIBE TABLE EXTENDED bob.out")}["Location"]
    admin(f"GRANT PATH ON '{directory}' TO bob")
    row = bob.sql("SELECT 7 AS id, 'x' AS who").write.mode("append")
    for write in (
        lambda: SQL["bob"]("INSERT INTO bob.out VALUES (7, 'x')"),
        lambda: row.saveAsTable("bob.out"),
        lambda: row.parquet(directory),
    ):
        fails(write, "A streaming query has written")
    SQL["bob"]("INSERT OVERWRITE bob.out VALUES (7, 'x')")
    SQL["bob"]("INSERT INTO bob.out VALUES (8, 'x')")
    assert SQL["bob"]("SELECT id FROM bob.out ORDER BY id") == [(7,), (8,)]


def select_allows_only_read_only_streaming_until_revoked():
    """SELECT lets Bob stream Alice's table, but not remove its files, and not after a REVOKE."""
    SQL["alice"]("CREATE TABLE alice.shared USING parquet AS SELECT 1 AS id")
    SQL["alice"]("GRANT SELECT ON alice.shared TO bob")
    shared = lambda **options: spark("bob").readStream.options(**options).table("alice.shared")
    fails(lambda: shared(cleanSource="delete").schema, "may not change the rows of spark_catalog.alice.shared")
    archive = {"cleanSource": "archive", "sourceArchiveDir": f"{FILES}/alice"}
    fails(lambda: source("bob", **archive).schema, f"files at file:{FILES}/alice")

    start("bob", "open", shared()).format("noop").start().awaitTermination()
    query = start("bob", "follow", shared(), once=False).toTable("bob.followed")
    query.processAllAvailable()
    fails(start("bob", "follow", shared()).format("noop").start, "that name is already active", "(written: no)")
    readers = lambda: call("bob", "GET", "statements?state=running&table=alice.shared")["statements"]
    progress = lambda: [(it["name"], it["batchId"]) for reader in readers() for it in reader["streams"]]
    wait_until("the stream's progress", lambda: progress() == [("follow", 0)])
    SQL["alice"]("REVOKE SELECT ON alice.shared FROM bob")
    SQL["alice"]("INSERT INTO alice.shared VALUES (2)")
    fails(lambda: query.awaitTermination(120), "may not read spark_catalog.alice.shared")
    # Without its commit, the checkpoint has an open batch with Alice's file. It must not be read in the name of Bob's table.
    for file in (FILES / "bob/open/commits").iterdir():
        file.unlink()
    assert SQL["bob"]("SELECT id FROM bob.followed") == [(1,)]
    # The table takes another checkpoint only without its log.
    SQL["bob"]("TRUNCATE TABLE bob.followed")
    resumed = start("bob", "open", source("bob", recursiveFileLookup=True))
    fails(lambda: resumed.toTable("bob.followed").awaitTermination(), DENIED, "alice.db/shared")
    assert SQL["bob"]("SELECT id FROM bob.followed") == []


@long_only
def batch_functions():
    admin("GRANT CODE TO everyone")
    for user in POOLS:

        def save(batch, number, user=user, other=OTHER[user]):
            try:
                batch.sparkSession.table(f"{other}.src").count()
                outcome = "read"
            except Exception as error:
                outcome = "refused" if f"{user} may not read" in str(error) else str(error)
            rows = batch.selectExpr("current_user() AS who", f"{outcome!r} AS other")
            rows.write.mode("append").saveAsTable(f"{user}.batches")

        with in_pool_of(user):
            start(user, "function", source(user)).foreachBatch(save).start().awaitTermination()
        assert SQL[user](f"SELECT * FROM {user}.batches") == [(user, "refused")] * 3
        expect_record(user, "WriteStreamOperationStart `function`", ["src"], ["batches"])

    compute = lambda batch, number, sql=ENDLESS: batch.sparkSession.sql(sql).collect()
    start("bob", "endless", source("bob")).foreachBatch(compute).start()
    wait_until("the function's query", lambda: "reports" in running_pools())
    assert cancel(statement("bob", "`endless`"))["state"] == "cancelled"


def fit(user, rows):
    # PySpark asks a model in the active session of the thread.
    type(spark(user))._active_session.session = spark(user)
    vectors = VectorAssembler(inputCols=["id"], outputCol="features").transform(rows)
    return StandardScaler(inputCol="features", outputCol="scaled").fit(vectors)


@long_only
def models():
    admin("GRANT CODE TO everyone")
    for user in POOLS:
        own = spark(user).table(f"{user}.src").selectExpr(f"IF(current_user() = '{user}', id, -1) AS id")
        with in_pool_of(user):
            assert list(fit(user, own).mean) == [1]
        expect_record(user, "MlCommand Fit `StandardScaler`", ["src"], [])
        fails(lambda: fit(user, spark(user).table(f"{OTHER[user]}.src")), "may not read")
    with ThreadPoolExecutor() as threads:
        run = threads.submit(fit, "bob", spark("bob").sql(ENDLESS).toDF("id"))
        wait_until("the fit", lambda: "reports" in running_pools() or (run.done() and run.result()))
        result = cancel(statement("bob", "MlCommand Fit"))
        assert (result["state"], result["written"]) == ("cancelled", "no"), result


def broadcasts_and_subqueries_run_with_the_callers_user_and_pool():
    query = """
        SELECT /*+ BROADCAST(b) */ b.who, (SELECT max(concat(current_user(), id)) FROM {0}.src)
        FROM {0}.src a JOIN (SELECT id, concat(current_user(), id) AS who FROM {0}.src) b USING (id) WHERE a.id = 1"""
    for adaptive in (True, False):
        for user in POOLS:
            spark(user).conf.set("spark.sql.adaptive.enabled", adaptive)
            with in_pool_of(user):
                assert [tuple(it) for it in spark(user).sql(query.format(user)).collect()] == [(f"{user}1", f"{user}2")]
            fails(lambda: spark(user).sql(f"SELECT (SELECT max(id) FROM {OTHER[user]}.src)").collect(), DENIED)
    for user, sql in (
        ("alice", f"SELECT ({ENDLESS}) AS in_subquery"),
        ("bob", f"SELECT /*+ BROADCAST(b) */ id AS in_broadcast FROM range(9) JOIN ({ENDLESS}) b ON id = n"),
    ):
        with ThreadPoolExecutor() as threads:
            run = threads.submit(spark(user).sql(sql).collect)
            wait_until(sql, lambda: POOLS[user] in running_pools() or (run.done() and run.result()))
            assert cancel(statement(user, sql))["state"] == "cancelled"


@long_only
def a_running_stream_blocks_moving_its_session():
    start("alice", "forever", source("alice"), once=False).format("noop").start().processAllAvailable()
    stream = statement("alice", "`forever`")
    session = call("alice", "GET", f"sessions/{urllib.parse.quote(stream['sessionId'], safe='')}")
    assert f"the streaming query {stream['jobId']}" in [it["what"] for it in session["moveBlockers"]], session


def turns():
    for user, pool in POOLS.items():
        shell(f"libra admin pools set {pool} --weight 1")
        admin(f"CREATE SCHEMA {user}")
        admin(f"ALTER SCHEMA {user} OWNER TO {user}")
        admin(f"GRANT PATH ON '{FILES}/{user}' TO {user}")
        SQL[user](f"CREATE TABLE {user}.src USING parquet AS SELECT CAST(id AS INT) AS id FROM range(0, 3, 1, 1)")
    yield from (
        pipelines,
        hostile_pipelines,
        cancelled_pipelines,
        streams,
        select_allows_only_read_only_streaming_until_revoked,
        broadcasts_and_subqueries_run_with_the_callers_user_and_pool,
        reported_pipeline,
        batch_functions,
        models,
        history,
        a_running_stream_blocks_moving_its_session,
    )


def the_stream_of_a_killed_server_has_an_unknown_outcome():
    result = ended(statement("alice", "`forever`"), seconds=40)
    assert result["error"]["errorClass"] == "LIBRA_OUTCOME_UNKNOWN", result


# This exit closes no session, so the last stream goes on.
run_cases([the_stream_of_a_killed_server_has_an_unknown_outcome] if sys.argv[-1] == "killed" else turns())
