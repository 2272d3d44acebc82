"""Ways to a stale or forbidden hit. raft/registry/src/tests/statements/coordinator_cache.rs lists them, and tests 10, 13, 26, 27 and 30."""

import contextlib
import json
import os
import re
import signal
import subprocess
import time
from pathlib import Path

import pyarrow
import pyarrow.parquet
from libra_kit import HttpError, LivySession, Rest, equal, fails, request, spark_session, wait_until
from world import (
    FORMATS,
    IS_LAKE,
    NODES,
    ORDER,
    STALENESS_SECONDS,
    TOKENS,
    Counter,
    Reader,
    Session,
    admin,
    connect,
    directory,
    is_coordinator_hit,
    libra,
    new_name,
    reading,
    require,
)

ATTACKS = []
alice, bob = Session("alice"), Session("bob")


def attack(quick=False, applies=True):
    def register(function):
        function.is_quick = quick
        ATTACKS.extend([function] * applies)

    return register


def pyspark():
    return spark_session(f"sc://127.0.0.1:{NODES[0]['connect']}/;authorization=Bearer%20{TOKENS['admin']}")


def is_refused(session, sql, reason):
    for _ in range(3):
        statement = session.ask(sql)
        assert not is_coordinator_hit(statement) and reason in statement["cache"].get("missReason", ""), statement


def until_it_works(what, call):
    def works():
        with contextlib.suppress(HttpError, OSError):
            return call()

    wait_until(what, works)


def until_spark_answers():
    for node in range(3):
        until_it_works("Spark answers again", lambda: Session("admin", node).sql("SELECT 1"))


def two_schemas():
    """Each has a table `t` with its own number."""
    names = [new_name(), new_name()]
    for number, name in enumerate(names):
        admin.sql(f"CREATE SCHEMA {name}")
        admin.sql(f"CREATE TABLE {name}.t USING parquet AS SELECT {number} AS n")
        admin.sql(f"GRANT SELECT ON SCHEMA {name} TO alice")
    return names


@contextlib.contextmanager
def paused(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@attack(quick=True)
def a_hit_needs_no_spark_and_outlasts_writes_of_other_tables():
    counter, others = Counter(), [Counter(it) for it in FORMATS[1:]]
    alice.hit(counter.query)
    for other in others:
        other.insert()
        if other.format != "partitioned":
            admin.sql(f"UPDATE {other.name} SET p = 1 WHERE n = 0")
        with paused(ORDER["sparkPid"]):
            hit = alice.submit(counter.query, wait=0)
        assert is_coordinator_hit(hit) and "ageSeconds" not in hit["cache"], (other.format, hit)
    assert "without Spark" in alice.page(f"/statements/{hit['jobId']}")
    assert not alice.ask(counter.query, cache=False)["cache"]["hit"]
    equal(bob.ask(counter.query)["cache"]["level"], "spark")


@attack(quick=True)
def a_write_that_spark_refuses_is_a_users_error_and_suspends_no_entry():
    counter, target = Counter(), Counter().name
    merge = f"MERGE INTO {target} t USING {counter.name} s ON t.n = s.n WHEN MATCHED THEN DELETE"
    for sql in (f"UPDATE {target} SET p = 1", f"DELETE FROM {target}", merge):
        refused = admin.run(sql)
        equal((refused["error"]["errorClass"], refused["written"]), ("UNSUPPORTED_FEATURE.TABLE_OPERATION", "no"), sql)
        assert "USING delta or USING iceberg" in refused["error"]["message"], refused
        assert f"/statements/{refused['jobId']}\"" in admin.page("/statements")
        assert f"/statements/{refused['jobId']}\"" not in admin.page("/statements?show=faults")
    wait_until("the statement's tables", lambda: "Not changed" in admin.page(f"/statements/{refused['jobId']}"))
    alice.hit(counter.query)


@attack(applies=not IS_LAKE)
def attack_1_a_query_between_the_commit_and_the_new_partitions():
    # Spark adds the partitions of a static OVERWRITE after the commit, so only the end of the statement invalidates the entries.
    # The plug-in adds those of an append within the commit, while no query of the table is cached.
    for verb in ("OVERWRITE", "INTO"):
        place = directory(new_name())
        counter, writer = Counter("partitioned", place), Session("admin")
        # A query of all partitions would see them change while it runs, and leave no cache entry.
        queries = [f"SELECT count(*) FROM {counter.name} WHERE p = {p}" for p in range(1, 100, 20)]
        alice.hit(queries[0])
        writer.sql("SET spark.sql.addPartitionInBatch.size = 1")
        write = writer.submit(f"INSERT {verb} {counter.name} SELECT 1, id FROM range(1, 100, 1, 1)")
        wait_until("the first new partition", lambda: len(admin.sql(f"SHOW PARTITIONS {counter.name}")) > 1)
        assert 0 in [alice.value(sql) for sql in queries], "the write was too fast"
        writer.rows_of(write)
        for sql in queries:
            alice.gets(sql, 1)


@attack(applies=IS_LAKE)
def attack_2_commits_and_procedures_of_table_formats():
    for counter in (Counter("delta"), Counter("iceberg")):
        alice.hit(counter.query)
        counter.insert()
        alice.gets(counter.query, 1)
        if counter.format == "delta":
            admin.sql(f"RESTORE TABLE {counter.name} TO VERSION AS OF 0")
        else:
            [[first]] = admin.sql(f"SELECT string(snapshot_id) FROM {counter.name}.history WHERE parent_id IS NULL")
            admin.sql(f"CALL ice.system.rollback_to_snapshot('{counter.name}', {first})")
        alice.gets(counter.query, 0)


@attack(quick=True)
def attack_3_a_partition_in_another_table_and_a_wildcard():
    place = directory(new_name())
    inner, outer = Counter("parquet", place), Counter("partitioned")
    admin.sql(f"ALTER TABLE {outer.name} ADD PARTITION (p = 9) LOCATION '{place}'")
    wildcard = f"SELECT max(n) FROM parquet.`{place}/*.parquet`"
    for sql in (outer.query, wildcard):
        admin.gets(sql, 0)
    inner.insert()
    for sql in (outer.query, wildcard, inner.query):
        admin.gets(sql, 1)
    admin.hit(inner.query, pool="stale")
    admin.sql(f"INSERT INTO {outer.name} VALUES (2, 9)")
    admin.gets(inner.query, 2, pool="stale")


@attack(quick=True, applies=not IS_LAKE)
def another_program_adds_a_file_to_an_external_table():
    place, name = directory(new_name()), new_name()
    admin.sql(f"CREATE TABLE {name} USING json LOCATION '{place}' AS SELECT 0L AS n")
    sql = f"SELECT max(n) FROM {name}"
    admin.hit(sql, pool="stale")
    assert not any(is_coordinator_hit(admin.gets(sql, 0)) for _ in range(3))
    Path(place, "new.json").write_text('{"n": 1}')
    assert "external table" in admin.gets(sql, 1)["cache"]["missReason"]


@attack(applies=not IS_LAKE)
def attack_4_a_batch_writes_without_spark():
    place, name = directory(new_name()), new_name()
    admin.sql(f"CREATE TABLE {name} USING json LOCATION '{place}' AS SELECT 0L AS n")
    sql, stop = Counter().query, Path(directory(new_name()))
    program = f"import os, time\nwith open('{place}/_new', 'w') as f: f.write('{{\"n\": 1}}')\nos.rename('{place}/_new', '{place}/new.json')\n"
    program += f"while not os.path.exists('{stop}'): time.sleep(0.1)"
    request("PUT", f"{admin.url}/api/v1/files/{name}.py", program.encode(), admin.headers | {"Content-Type": "application/octet-stream"})
    admin.hit(sql)
    batch = admin.call("POST", "batches", {"file": f"libra:{name}.py"})["batchId"]
    try:
        wait_until("the batch has written", Path(place, "new.json").exists)
        admin.gets(f"SELECT max(n) FROM {name}", 1)
        assert batch in admin.gets(sql, 0)["cache"]["missReason"]
        assert batch in admin.page("/usage") and batch in libra("doctor", check=False)
        assert "ageSeconds" in admin.hit(sql, pool="stale")["cache"]
    finally:
        stop.touch()
        wait_until("the batch ends", lambda: admin.call("GET", f"batches/{batch}")["state"] == "succeeded")
    admin.hit(sql)


@attack()
def a_stream_suspends_only_the_cache_entries_of_its_table():
    spark, place = pyspark(), directory(new_name())
    source, other = Counter("parquet", place), Counter()
    for format in [it for it in FORMATS if it != "partitioned"]:
        sink = Counter(format)
        if format == "parquet":
            # A stream is refused if its log would hide the files of the table.
            admin.sql(f"TRUNCATE TABLE {sink.name}")
        stream = spark.readStream.schema("n long, p long").parquet(place).writeStream.format(format).trigger(processingTime="1 second")
        query = stream.option("checkpointLocation", directory(new_name())).toTable(sink.name)
        try:
            for _ in range(2):
                source.insert()
                wait_until("the stream's commit", lambda: alice.run(sink.query, cache=False).get("result", {}).get("rows") == [[source.begun]])
                require(not is_coordinator_hit(alice.gets(sink.query, source.begun)), "a hit beside the stream")
                alice.hit(other.query)
        finally:
            query.stop()
    spark.stop()


@attack()
def attacks_5_and_6_redefinitions_and_indirect_writes_invalidate_entries():
    counter, view, function, spark = Counter(), new_name(), new_name(), pyspark()
    sql = f"SELECT {function}(n) FROM {view}"
    admin.sql(f"CREATE VIEW {view} AS {counter.query}")
    admin.sql(f"CREATE FUNCTION {function}(x BIGINT) RETURN x")
    for change, wanted in [
        (lambda: spark.sql(f"CREATE OR REPLACE FUNCTION {function}(x BIGINT) RETURN x + 10"), 10),
        (lambda: spark.sql(f"ALTER VIEW {view} AS SELECT max(n) + 100 AS n FROM {counter.name}"), 110),
        (lambda: spark.sql(f"EXECUTE IMMEDIATE 'INSERT INTO {counter.name} VALUES (1, 0)'"), 111),
        (lambda: analyse(spark, f"BEGIN INSERT INTO {counter.name} VALUES (2, 0); END"), 112),
    ]:
        admin.hit(sql)
        change()
        admin.gets(sql, wanted)
    spark.stop()


def analyse(spark, sql):
    from pyspark.sql.connect import dataframe, plan

    return dataframe.DataFrame(plan.SQL(sql), spark).schema


@attack()
def attack_9_a_crash_after_a_scripts_commit_causes_no_stale_hit():
    counter, writer = Counter(), Session("admin", pool="elastic")
    [[pid]] = writer.sql("SELECT reflect('java.lang.ProcessHandle', 'current')")
    server = re.search(r"elastic-\d+", libra("servers list"))[0]
    alice.hit(counter.query)
    sleep = "SELECT reflect('java.lang.Thread', 'sleep', 600000L)"
    write = writer.submit(f"BEGIN INSERT INTO {counter.name} VALUES (1, 0); {sleep}; SELECT 1; END")
    wait_until("the commit", lambda: alice.value(counter.query) == 1 and "no locks" in libra("locks list"))
    os.kill(int(pid), signal.SIGKILL)
    equal(writer.ended(write)["written"], "unknown")
    alice.gets(counter.query, 1)
    is_refused(alice, counter.query, write["jobId"])
    libra(f"locks release {server} --yes")
    alice.hit(counter.query)


@attack(quick=True)
def attack_11_a_table_gets_another_owner():
    name = new_name()
    admin.sql("GRANT CREATE ON SCHEMA default TO alice")
    alice.sql(f"CREATE TABLE {name} USING parquet AS SELECT 1 AS n")
    bob.sql("SELECT 1")
    alice.hit(f"TABLE {name}")
    libra("users reassign-owned alice --to bob")
    alice.is_denied(f"TABLE {name}")


@attack(applies=not IS_LAKE)
def attack_12_external_writes_are_visible_within_the_staleness_limit():
    place = directory(new_name())
    counter = Counter("parquet", place)
    libra("settings set tables.writers any")
    try:
        alice.hit(counter.query, pool="stale")
        pyarrow.parquet.write_table(pyarrow.table({"n": [1], "p": [0]}), f"{place}/outside.parquet")
        written_at = time.monotonic()
        alice.gets(counter.query, 1)

        def is_seen():
            age = time.monotonic() - written_at
            return alice.value(counter.query, pool="stale") == 1 or require(age < STALENESS_SECONDS, f"missed for {age} s")

        wait_until("the outside write", is_seen)
    finally:
        libra("settings set tables.writers cluster")


@attack(quick=True)
def attack_14_the_analysis_reads_the_clock():
    counter, view, function = Counter(), new_name(), new_name()
    admin.sql(f"CREATE VIEW {view} AS SELECT TIMESTAMP'now' AS at FROM {counter.name}")
    admin.sql(f"CREATE FUNCTION {function}() RETURN TIMESTAMP'now'")
    for sql in (f"SELECT TIMESTAMP'now' FROM {counter.name}", f"TABLE {view}", f"SELECT {function}() FROM {counter.name}"):
        require(len({admin.value(sql) for _ in range(2)}) == 2, f"the time stands still: {sql}")
    is_refused(admin, f"SELECT count(*) FROM {counter.name}, range(3)", "range()")


@attack(applies=IS_LAKE)
def attack_15_time_travel_reads_another_table():
    counter, moments = Counter("iceberg"), new_name()
    admin.sql(f"CREATE TABLE {moments} USING parquet LOCATION '{directory(moments)}' AS SELECT now() AS at")
    counter.insert()
    # Spark 4.1 cannot plan this subquery if it names the table.
    sql = f"{counter.query} TIMESTAMP AS OF (SELECT max(at) FROM parquet.`{directory(moments)}`)"
    admin.gets(sql, 0)
    admin.sql(f"INSERT INTO {moments} SELECT now()")
    admin.gets(sql, 1)


@attack()
def attack_16_a_cached_current_date_expires_at_midnight():
    counter, session = Counter(), Session("alice")
    sql = f"SELECT current_date() FROM {counter.name}"
    session.sql(sql)
    midnight = int(time.time()) + 15
    offset = (43200 - midnight) % 86400 - 43200
    session.sql(f"SET spark.sql.session.timeZone = {'-' if offset < 0 else '+'}{time.strftime('%H:%M:%S', time.gmtime(abs(offset)))}")
    [[yesterday]] = session.rows_of(session.hit(sql))
    assert time.time() < midnight, "the machine is too slow"
    wait_until("midnight", lambda: time.time() > midnight)
    require(session.value(sql) > yesterday, "it is still yesterday")


@attack(quick=True)
def attacks_17_18_20_and_22_session_state_changes_cause_no_stale_hit():
    schemas, session, sql = two_schemas(), Session("admin"), "SELECT n + x + hour(timestamp_seconds(0)) FROM t"
    session.sql("SET TIME ZONE 'UTC'")
    session.sql("DECLARE x = 0")
    for change, wanted in [
        (f"USE {schemas[0]}", 0),
        (f"USE {schemas[1]}", 1),
        ("SET VAR x = 10", 11),
        ("SET TIME ZONE '+02:00'", 13),
        (f"CREATE TEMP VIEW t AS SELECT n + 100 AS n FROM {schemas[1]}.t", 113),
    ]:
        overlapped = session.submit(sql)
        session.sql(change)
        session.ended(overlapped)
        session.gets(sql, wanted)
        session.hit(sql)
    view = new_name()
    session.sql(f"CREATE GLOBAL TEMP VIEW {view} AS TABLE {schemas[0]}.t")
    is_refused(admin, f"TABLE global_temp.{view}", "global temporary view")
    session.sql(f"CACHE LAZY TABLE {schemas[0]}.t")
    is_refused(session, sql, "its session has")
    session.sql("CLEAR CACHE")


@attack(applies=not IS_LAKE)
def attack_19_a_change_of_the_session_is_never_reported():
    schemas, sessions = two_schemas(), [Session("admin"), Session("admin")]
    for session in sessions:
        session.sql(f"USE {schemas[0]}")
    first, second = sessions
    script = first.submit(f"BEGIN USE {schemas[1]}; SELECT reflect('java.lang.Thread', 'sleep', 600000L); SELECT 1; END")
    wait_until("the script's USE", lambda: first.sql("SELECT current_schema()") == [[schemas[1]]])
    with paused(ORDER["sparkPid"]):
        first.cancel(script)
        first.ended(script)
    until_spark_answers()
    server = re.search(r"sc://[\d.:]+", libra("servers list"))[0]
    libra(f"locks release {server} --yes")
    first.gets("TABLE t", 1)
    second.gets("TABLE t", 0)


@attack(applies=not IS_LAKE)
def an_open_session_gets_cache_hits_while_its_server_is_unavailable():
    counter = Counter()
    sessions = [Rest(alice.url, TOKENS["alice"]), alice]
    for session in sessions:
        session.sql(counter.query)

    def is_unavailable():
        try:
            alice.submit("SELECT 1", wait=3)
        except HttpError as error:
            return "spark-stopped" in str(error)

    with paused(ORDER["sparkPid"]):
        wait_until("Libra refuses other statements", is_unavailable)
        assert all(is_coordinator_hit(it.run(counter.query)) for it in sessions)
    until_spark_answers()


@attack()
def attack_21_livy_runs_statements_in_order():
    counter, livy = Counter(), LivySession(f"127.0.0.1:{NODES[0]['livy']}", TOKENS["admin"])
    livy.sql(counter.query)
    for sql in ("SELECT reflect('java.lang.Thread', 'sleep', 2000L)", f"INSERT INTO {counter.name} VALUES (1, 0)"):
        livy.call("POST", "/statements", {"code": sql})
    require(livy.sql(counter.query) == [[1]], "the query has overtaken the INSERT")


@attack(quick=True)
def attacks_23_24_and_29_privileges_end_at_once():
    table, view, group = new_name(), new_name(), new_name()
    admin.sql(f"CREATE TABLE {table} USING parquet AS SELECT 1 AS n")
    libra(f"groups add {group} alice")
    admin.sql(f"GRANT SELECT ON TABLE {table} TO GROUP {group}")
    for pool in ("default", "stale"):
        alice.hit(f"TABLE {table}", pool=pool)
        bob.is_denied(f"TABLE {table}", pool=pool)
        admin.sql(f"GRANT SELECT ON TABLE {table} TO bob")
        bob.hit(f"TABLE {table}", pool=pool)
        libra(f"privileges revoke SELECT TABLE default.{table} --from bob")
        bob.is_denied(f"TABLE {table}", pool=pool)
    TOKENS["strong bob"] = libra("tokens create --user bob --role admin").split()[-1]
    Session("strong bob").hit(f"TABLE {table}")
    bob.is_denied(f"TABLE {table}")

    admin.sql("GRANT CREATE ON SCHEMA default TO alice")
    alice.sql(f"CREATE VIEW {view} AS TABLE {table}")
    alice.hit(f"TABLE {view}")
    libra(f"groups remove {group} alice")
    alice.is_denied(f"TABLE {view}")
    libra("pools set closed --users alice")
    fails(lambda: bob.ask(f"TABLE {table}", pool="closed"), "403")


@attack()
def attack_28_a_result_with_lost_files_is_recomputed():
    sql = f"SELECT explode(sequence(n, 900)) FROM {Counter().name}"
    alice.hit(sql)
    for node in NODES:
        for file in Path(node["data"], "results").rglob("*"):
            if file.is_file():
                file.unlink(missing_ok=True)
    equal(len(alice.sql(sql)), 901)
    equal(len(alice.rows_of(alice.hit(sql))), 901)


@attack(applies=not IS_LAKE)
def new_clients_get_cache_hits_without_starting_a_server():
    schema = two_schemas()[1]

    def has_server():
        return "elastic-" in libra("servers list")

    def visit():
        clients = [connect(port, "alice", "elastic", schema) for port in ("Thrift", "Flight SQL", "Livy")] + [Session("alice", pool="elastic").sql]
        for run in clients:
            for sql in ("SELECT 1", "SET TIME ZONE '+01:00'", f"USE {schema}"):
                run(sql)
            equal(run("TABLE t")[0][0], 1)
        equal(connect("MCP", "alice", "elastic")(f"TABLE {schema}.t"), [[1]])
        return clients

    first, session = visit()[0], Session("alice", pool="elastic")
    session.hit(f"TABLE {schema}.t")
    assert has_server()
    wait_until("hits keep no server", lambda: first("TABLE t") and not has_server(), seconds=300)
    clients = visit()
    assert not has_server(), libra("statements list")
    for run in clients:
        equal(run("SELECT n + hour(timestamp_seconds(0)) FROM t")[0][0], 2, "the state reaches the next server")
    assert is_coordinator_hit(session.ask(f"TABLE {schema}.t")), "the cache entries of the last server count on the next one"


def crash(node):
    """The node's watchdog starts it again."""

    def coordinator():
        return subprocess.run(["pgrep", "-P", str(NODES[node]["watchdog"])], capture_output=True, text=True).stdout.strip()

    old = coordinator()
    os.kill(int(old), signal.SIGKILL)
    until_it_works("the node is back", lambda: coordinator() != old and Session("admin", node).page("/actuator/health/readiness"))


@attack()
def attack_25_the_leader_dies_and_reads_its_snapshot():
    counter = Counter()
    libra("nodes transfer 3")
    libra("snapshot 3")
    alice.hit(counter.query)
    crash(2)
    with reading([Reader("alice", "REST", node) for node in (0, 1)], [counter]):
        counter.insert()
    registries_are_equal()


def registries_are_equal():
    def compare():
        nodes = [json.loads(libra("status --local --hash --output json", node)) for node in range(3)]
        states = {(it["appliedIndex"], it["stateHash"]) for it in nodes}
        require(len(states) == len({index for index, _ in states}), f"the registries differ: {states}")
        return len(states) == 1

    wait_until("all nodes have applied the same entries", compare)
