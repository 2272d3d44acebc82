"""Fixed interleavings that could lose or double a write. Attacks 2, 4 and 18 concern only the registry, and are tested there.

Each case gets the `Loss` that it shares with others. writes.py explains what it yields.
"""

import contextlib
import socket
import threading
import time

from libra_kit import equal, fetch_json
from writes import (
    CANCELLED,
    COMMIT,
    CTAS,
    DATA_FILE,
    HEALED,
    INSERT,
    LOST,
    MERGE,
    NOT_WRITTEN,
    OVERWRITE,
    RAN_AGAIN,
    RECOVERED,
    REWRITING_MERGE,
    ROWS,
    SETUP,
    SUCCEEDED,
    TIME_LIMIT,
    UNKNOWN,
    Hold,
    Table,
    User,
    Write,
    control,
    new_name,
    threads,
    until,
)

# For each case: its fault, its function, and its arguments.
ATTACKS = []
AFTER_COMMIT = {"parquet": ["PUT /_SUCCESS"], "delta": [COMMIT["delta"], "PUT .crc$"], "iceberg": [COMMIT["iceberg"], "/snap-"]}


def attack(fault, *variants):
    def add(case):
        ATTACKS.extend((fault, case, it.split()) for it in variants or [""])
        return case

    return add


def new_write(user, format, code=INSERT, clauses="", **options):
    return Write(user, Table(format).create(user, clauses), code, **options)


def land_or_lose(write, fate):
    if fate == "lands":
        equal(write.hold.deliver(), "200", "the commit")
    else:
        write.hold.discard()


@attack("kill", *AFTER_COMMIT)
def attack_1_death_between_commit_and_answer(loss, format):
    write = new_write(loss.user, format).run_to(*AFTER_COMMIT[format])
    yield HEALED
    if format == "parquet":
        write.check(UNKNOWN, words=f"/warehouse/{write.table.id}")
    else:
        write.check(RECOVERED)


@attack("pause", *COMMIT)
def attack_3_a_server_that_resumes_after_the_retry_duplicates_no_rows(loss, format):
    write = new_write(loss.user, format).run_to(DATA_FILE, DATA_FILE)
    yield LOST
    write.check(RAN_AGAIN)
    write.hold.deliver()
    yield HEALED
    equal(write.table.read(loss.user), write.table.rows)


@attack("kill")
def attack_5_a_crash_during_a_jdbc_write_gives_an_unknown_outcome(loss):
    table, url = Table("parquet").create(loss.user), "jdbc:derby:memory:lost;create=true"
    write = Write(loss.user, table, lambda it: it.user.spark.table(table.name).write.jdbc(url, table.id, "append"))
    write.run_to("GET .parquet$")
    yield HEALED
    write.check(UNKNOWN)


@attack("kill")
def attack_5_a_crash_during_analysis_gives_an_unknown_outcome(loss):
    code = "INSERT INTO {table.name} SELECT * FROM parquet.`s3a://lake/warehouse/{table.id}`"
    write = new_write(User(), "parquet", code)
    # Schema inference begins as a small task, which gives up while its request is held. The normal job then sends a second request.
    Hold(write.table, "GET .parquet$")
    write.run_to("GET .parquet$")
    yield HEALED
    write.check(UNKNOWN)


@attack("kill", "script", "multi-insert")
def attack_6_a_crash_between_two_commits_gives_an_unknown_outcome(loss, kind):
    user = User()
    first = Table("parquet").create(user)
    code = {
        "script": f"BEGIN INSERT INTO {first.name} {{query}}; {INSERT}; END",
        "multi-insert": f"FROM ({{query}}) INSERT INTO {first.name} SELECT * INSERT INTO {{table.name}} SELECT *",
    }
    write = new_write(user, "parquet", code[kind]).run_to(DATA_FILE)
    yield HEALED
    write.check(UNKNOWN, reader=loss.user)
    equal(first.read(loss.user), {0: ROWS, write.marker: ROWS})


@attack("kill", "parquet false", "delta false", "iceberg false", "parquet true")
def attack_7_a_write_with_user_code_is_retried_only_after_opt_in(loss, format, may_repeat):
    user = User()
    user.sql(f"SET spark.libra.repeatQueriesWithCode = {may_repeat}")
    write = new_write(user, format, id="BIGINT(reflect('java.lang.Math', 'abs', id))").run_to(DATA_FILE)
    yield HEALED
    write.check(RAN_AGAIN if may_repeat == "true" else UNKNOWN)


@attack("kill")
def attack_8_a_write_is_not_retried_after_the_current_schema_changes(loss):
    user, schema = User(), new_name()
    table = Table("parquet").create(user)
    user.sql(f"CREATE SCHEMA {schema}")
    user.sql(f"CREATE TABLE {schema}.{table.name} LIKE {table.name}")
    write = Write(user, table).run_to(DATA_FILE)
    user.sql(f"USE {schema}")
    yield HEALED
    write.check(NOT_WRITTEN, reader=loss.user)
    equal(loss.user.sql(f"SELECT * FROM {schema}.{table.name}"), [])


@attack("kill")
def attack_8_a_write_is_not_retried_in_a_partly_restored_session(loss):
    user = User()
    user.sql(f"CREATE GLOBAL TEMPORARY VIEW {new_name()} AS SELECT 1")
    write = new_write(user, "parquet").run_to(DATA_FILE)
    yield HEALED
    write.check(NOT_WRITTEN, reader=loss.user)


@attack("fence")
def attack_8_a_lost_dataframe_cache_does_not_prevent_a_retry(loss):
    user = User()
    user.spark.range(3).cache().count()
    writes = [new_write(user, "iceberg", lambda it: it.frame().writeTo(it.table.name).append()) for _ in range(2)]
    for write in writes:
        write.run_to(DATA_FILE)
    yield HEALED
    for write in writes:
        write.check(RAN_AGAIN)


@attack("fence", "parquet lost", "delta lands", "delta lost", "iceberg lands", "iceberg lost")
def attack_9_a_cancelled_write_on_a_lost_server_succeeds_only_if_committed(loss, format, fate):
    write = new_write(loss.user, format).run_to(DATA_FILE if format == "parquet" else COMMIT[format])
    yield LOST
    loss.user.cancel(write.statement)
    land_or_lose(write, fate)
    yield HEALED
    write.check(RECOVERED if fate == "lands" else CANCELLED)


@attack("two kills")
def attack_10_a_write_that_loses_two_servers_is_not_retried_again(loss):
    writes = [new_write(loss.user, "parquet").run_to(DATA_FILE) for _ in range(2)]
    # Only a second attempt creates a job's directory from now on.
    again = [Hold(it.table, "PUT /_temporary/ !attempt_ !task_", DATA_FILE) for it in writes]
    yield LOST
    until("a second attempt", lambda: any(it.is_reached() for it in again))
    first = int(again[1].is_reached())
    again[1 - first].discard()
    yield HEALED
    writes[first].check(NOT_WRITTEN)
    writes[1 - first].check(RAN_AGAIN)


@attack("kill with leader")
def attack_11_a_dataframe_write_has_a_known_outcome_if_server_and_leader_crash(loss):
    write = new_write(User(loss.node), "parquet", lambda it: it.frame().write.insertInto(it.table.name)).run_to(DATA_FILE)
    yield HEALED
    # PySpark sends its request again if it has had no response yet.
    write.check(NOT_WRITTEN, RAN_AGAIN)


@attack("kill", "lands", "lost")
def attack_12_a_delta_commit_after_a_version_conflict_applies_exactly_once(loss, fate):
    write = new_write(loss.user, "delta").run_to(DATA_FILE)
    Write(loss.user, write.table).start().check(SUCCEEDED)
    write.run_to("PUT 00002.json$")
    yield LOST
    land_or_lose(write, fate)
    yield HEALED
    write.check(RECOVERED if fate == "lands" else RAN_AGAIN)


@attack("kill")
def attack_13_a_write_is_recovered_after_a_crash_during_auto_compaction(loss):
    user, table = User(), Table("delta").create(loss.user)
    for setting in ("enabled = true", "minNumFiles = 2"):
        user.sql(f"SET spark.databricks.delta.autoCompact.{setting}")
    write = Write(user, table).run_to(COMMIT["delta"], COMMIT["delta"])
    yield HEALED
    write.check(RECOVERED)


@attack("kill")
def attack_14_a_committed_delta_ctas_without_a_catalog_entry_has_an_unknown_outcome(loss):
    write = Write(loss.user, Table("delta"), CTAS).run_to(*AFTER_COMMIT["delta"])
    yield HEALED
    write.check(UNKNOWN, words="catalog")


@attack("kill with leader")
def attack_15_a_commit_reaches_the_catalog_after_the_look_up(loss):
    write = new_write(loss.user, "iceberg").run_to(COMMIT["iceberg"])
    late, write.hold = write.hold, Hold(write.table, DATA_FILE)
    yield HEALED
    until("the second attempt", write.is_held_or_done)
    status = late.deliver()
    write.hold.deliver()
    write.check(RAN_AGAIN)
    equal(status, "409", "the late commit")


@attack("kill with leader")
def attack_16_an_expired_snapshot_gives_an_unknown_outcome(loss):
    write, other = new_write(loss.user, "iceberg").run_to(*AFTER_COMMIT["iceberg"]), User()
    # Another engine expires the snapshots. A statement of Libra would wait for the lock of the commit.
    catalog = other.sql("SET spark.sql.catalog.ice.uri")[0][1].rstrip("/")
    url = f"{catalog}/v1/namespaces/db/tables/{write.table.name.split('.')[-1]}"
    snapshots = fetch_json("GET", url)["metadata"]["snapshots"]
    updates = [{"action": "remove-snapshots", "snapshot-ids": [it["snapshot-id"]]} for it in snapshots]
    fetch_json("POST", url, {"requirements": [], "updates": [{"action": "remove-snapshot-ref", "ref-name": "main"}, *updates]})
    write.table.rows = {}
    yield HEALED
    write.check(UNKNOWN, words="expired")


@attack("kill with leader", "delta", "iceberg")
def attack_16_a_replaced_table_gives_an_unknown_outcome(loss, format):
    write, other = new_write(loss.user, format).run_to(*AFTER_COMMIT[format]), User()
    other.sql(f"DROP TABLE {write.table.name}")
    other.sql(f"CREATE TABLE {write.table.name} (marker BIGINT) {write.table.using}")
    write.table.rows = {}
    yield HEALED
    write.check(UNKNOWN, words="replaced")


@attack("kill with leader")
def attack_16_a_lost_iceberg_v1_commit_gives_an_unknown_outcome(loss):
    write = new_write(loss.user, "iceberg", clauses="TBLPROPERTIES ('format-version' = 1)").run_to(COMMIT["iceberg"])
    yield HEALED
    write.check(UNKNOWN, words="format version 1")


@attack("pause", "delta", "iceberg")
def attack_17_a_committed_merge_is_recovered_while_its_server_is_paused(loss, format):
    write = new_write(loss.user, format, MERGE).run_to(COMMIT[format])
    yield LOST
    land_or_lose(write, "lands")
    write.check(RECOVERED)
    equal(write.client.result(), [])


@attack("kill with leader")
def attack_19_a_late_delta_commit_and_a_concurrent_write_both_succeed(loss):
    write = new_write(loss.user, "delta").run_to(COMMIT["delta"])
    yield LOST
    loss.await_move()
    other = Write(loss.user, write.table).start()
    until("it waits for the lock", lambda: other.client.done() or "table" in loss.user.current(other.statement).get("waitingFor", {}))
    yield HEALED
    # After confirmed termination, and well within `lateRequestSeconds`.
    time.sleep(10)
    land_or_lose(write, "lands")
    equal(other.end(), SUCCEEDED)
    write.table.rows[other.marker] = ROWS
    write.check(RECOVERED)


def write_with_the_turn(user, format):
    """Returns a MERGE that has lost a conflict, and is held at a data file of its second run."""
    write = new_write(user, format, REWRITING_MERGE).run_to(DATA_FILE)
    Write(user, write.table).start().check(SUCCEEDED)
    while not has_turn(write.table):
        write.run_to(DATA_FILE)
    return write


def has_turn(table):
    return any("turn of " in it and table.id in it for it in control("admin", "locks list").splitlines())


@attack("kill", "delta computation", "iceberg computation", "delta lands", "iceberg lost")
@attack("kill with leader", "delta lost", "iceberg lands")
@attack("pause", "delta computation", "iceberg computation")
def attack_20_a_server_is_lost_during_a_turn(loss, format, moment):
    write = write_with_the_turn(loss.user, format)
    if moment != "computation":
        write.run_to(COMMIT[format])
    yield LOST
    loss.await_move()
    other = Write(loss.user, write.table).start()
    if moment == "computation":
        # The turn ends although the termination of its server is not confirmed.
        until("the end of the turn", other.client.done)
        write.hold.deliver()
    else:
        land_or_lose(write, moment)
    yield HEALED
    equal(other.end(), SUCCEEDED)
    write.table.rows[other.marker] = ROWS
    write.check(RECOVERED if moment == "lands" else RAN_AGAIN)
    until("no turn is left", lambda: not has_turn(write.table))


@attack("coordinators", "delta", "iceberg")
def attack_21_a_turn_outlasts_each_coordinator(loss, format):
    write = write_with_the_turn(loss.user, format)
    yield LOST
    other = Write(loss.user, write.table).start()
    until("the append names the holder of the turn",
          lambda: loss.user.current(other.statement).get("waitingFor", {}).get("jobIds") == [write.statement["jobId"]])
    equal(loss.user.current(write.statement)["attempts"], 2)
    write.hold.deliver()
    equal(other.end(), SUCCEEDED)
    write.table.rows[other.marker] = ROWS
    write.check(RAN_AGAIN)
    equal(write.statement["attempts"], 2)


@attack("kill", "error", "ignore")
def the_empty_directory_of_an_aborted_job_does_not_stop_the_retry(loss, mode):
    # A shutdown can abort a job too, but only by chance. A division by zero aborts it at a known moment.
    source = Table("parquet").create(loss.user)

    def copy(it):
        rows = it.user.spark.table(source.name).coalesce(1)
        rows.selectExpr(f"{it.marker} * marker DIV marker AS marker").write.mode(mode).parquet(it.table.path)

    write = Write(loss.user, Table("parquet", "s3a://lake/files"), copy)
    write.run_to("DELETE /_temporary/$", f"PUT /{write.table.id}/$")
    Write(loss.user, source, OVERWRITE).start().check(SUCCEEDED)
    again = Hold(write.table, "")
    yield HEALED
    equal(write.hold.deliver(), "200", "the empty directory")
    until("the second attempt", again.is_reached)
    again.deliver()
    write.check(RAN_AGAIN)


@attack("fence", "delta", "iceberg")
def the_fence_command_confirms_termination(loss, format):
    write = new_write(loss.user, format).run_to(COMMIT[format])
    yield HEALED
    write.check(RAN_AGAIN)


def a_barrier_on_hdfs_stops_the_delta_commit_of_a_paused_server(loss):
    hdfs, web = control("start_hdfs")
    fetch_json("PUT", f"{web}/webhdfs/v1/lake?op=MKDIRS&permission=777&user.name=hdfs")
    listener, held, released = socket.create_server(("127.0.0.1", 0)), threading.Event(), threading.Event()

    def forward(source, target):
        with contextlib.suppress(OSError), target:
            while data := source.recv(1 << 16):
                if b"rename2" in data and b"00001.json" in data and not held.is_set():
                    held.set()
                    released.wait()
                target.sendall(data)

    def serve():
        while True:
            ends = listener.accept()[0], socket.create_connection(("127.0.0.1", hdfs.split(":")[-1]))
            threads.submit(forward, *ends)
            threads.submit(forward, *reversed(ends))

    threads.submit(serve)
    write = Write(loss.user, Table("delta", f"hdfs://127.0.0.1:{listener.getsockname()[1]}/lake").create(loss.user)).start()
    assert held.wait(TIME_LIMIT), "no commit"
    yield LOST
    try:
        write.check(RAN_AGAIN)
    finally:
        released.set()
    yield HEALED
    equal(write.table.read(loss.user), write.table.rows)


if SETUP["hdfs"]:
    attack("pause")(a_barrier_on_hdfs_stops_the_delta_commit_of_a_paused_server)
