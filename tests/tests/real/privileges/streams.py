"""Streams of Alice and Bob, through Spark Connect and in a batch, on three coordinators. Later cases need earlier ones.

The last arguments: the URLs of all coordinators, and the address and the process group of the fixed Spark server.
"""

import os
import re
import signal
import sys
import tempfile
from pathlib import Path

from libra_kit import DENIED, Rest, equal, eventually, fails, run_cases, spark_session, wait_until
from libra_kit.users import TOKENS, api, call, remote, rest, session, shell

NODES = [Rest(url, TOKENS["admin"]) for url in sys.argv[5].split(",")]
SERVER, SERVER_GROUP = sys.argv[6], int(sys.argv[7])
FILES, IN_USE = Path(tempfile.mkdtemp()), "LIBRA_CHECKPOINT_IN_USE"
admin, alice, bob = rest("admin"), session("alice"), session("bob")

PROGRAM = f"""
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
spark.range(0, 3, 1, 1).write.option("path", "{FILES}/input").saveAsTable("input")
def start(checkpoint, **options):
    writer = spark.readStream.table("input").writeStream.queryName("in-batch").options(path="{FILES}/output", **options)
    return writer.option("checkpointLocation", "{FILES}/" + checkpoint).toTable("output")
# The second start fails after the lock was taken.
for checkpoint, options in (("copy", dict()), ("batch", dict(asyncProgressTrackingEnabled="perhaps"))):
    try:
        start(checkpoint, **options)
    except Exception as error:
        print("refused:", error, flush=True)
print("jvm", spark._jvm.java.lang.ProcessHandle.current().pid(), flush=True)
start("batch").awaitTermination(1200)
"""


def rate(spark):
    return spark.readStream.format("rate").option("numPartitions", 1).load()


def start(rows, checkpoint, name=None):
    writer = rows.writeStream.format("noop").trigger(processingTime="2 seconds")
    return writer.start(queryName=name, checkpointLocation=f"{FILES}/{checkpoint}")


def with_stream(name, node=NODES[0]):
    """The newest statement or batch whose stream of this name has completed a micro-batch."""
    everything = lambda: node.call("GET", "statements?limit=1000")["statements"] + node.call("GET", "batches")["batches"]
    fits = lambda work: any(it["name"] == name and it["batchId"] >= 0 for it in work.get("streams", []))
    return wait_until(f"progress of {name}", lambda: next(filter(fits, everything()), None), seconds=600)


def metric(name, stream):
    found = re.search(rf'^libra_stream_{name}{{.*stream="{stream}"}} (.*)', NODES[2].page("/actuator/prometheus"), re.M)
    return float(found[1]) if found else -1


def tasks_of(tag, node):
    return sum(it["tasks"] for it in node.call("GET", "usage?by=tag")["usage"] if it["name"] == tag)


def locks():
    return shell("libra admin locks list")


def a_running_stream_has_progress_usage_and_tables():
    admin(f"GRANT PATH ON 'file:{FILES}' TO alice")
    admin("GRANT CREATE ON SCHEMA default TO alice")
    alice.sql("CREATE TABLE src USING parquet AS SELECT 1 AS id")
    rows = spark_session(f"{remote('alice')};x-libra-tags=copy").readStream.table("src")
    rows.writeStream.queryName("<i>secret").option("checkpointLocation", f"{FILES}/copy").toTable("dst")
    for node in NODES:
        statement = with_stream("<i>secret", node)
        equal([statement[it] for it in ("state", "reads", "writes")], ["running", ["spark_catalog.default.src"], ["spark_catalog.default.dst"]])
        eventually(lambda: tasks_of("copy", node), 1, "the usage")
    print(statement["streams"])
    job, first = statement["jobId"], statement["streams"][0]
    assert job in shell("libra admin statements list --table src")
    assert f"/statements/{job}" in NODES[1].page("/table?name=src")
    for path in ("/", f"/statements/{job}"):
        assert '<td class="text">&lt;i&gt;secret' in api("alice").page(path)
    assert "&lt;i&gt;secret" not in api("bob").page("/")
    latest = lambda: with_stream("<i>secret")["streams"][0]
    wait_until("progress without input", lambda: latest()["lastProgressAt"] > first["lastProgressAt"])
    equal([latest()[it] for it in ("batchId", "lagSeconds")], [0, 0])


def stream_lag_is_measured_in_event_time():
    late = rate(alice).selectExpr("timestamp - INTERVAL 1 HOUR AS time").withWatermark("time", "1 minute")
    query = start(late, "late", "late")
    wait_until("a lag of an hour", lambda: 3600 <= metric("lag_seconds", "late") < 3900 and metric("input_rows_per_second", "late") > 0)
    query.stop()
    eventually(lambda: metric("stalled_seconds", "late"), -1, "the metric of a stopped stream")


def another_user_cannot_take_a_checkpoint():
    assert IN_USE not in fails(lambda: start(rate(bob), "copy"), DENIED)
    admin(f"GRANT PATH ON 'file:{FILES}' TO bob")
    (FILES / "link").symlink_to(FILES / "copy")
    for spelling in ("copy/", "link"):
        message = fails(lambda: start(rate(bob), spelling), IN_USE)
        assert not re.search("alice|secret|job-", message), message
    equal(api("bob").ended(call("bob", "GET", "statements")["statements"][0])["written"], "no")
    equal(with_stream("<i>secret")["state"], "running")


def a_checkpoint_is_free_after_a_stop_or_a_failed_start():
    first = start(rate(bob), "own", "first")
    fails(lambda: start(rate(bob), "other", "first"), "already active")
    start(rate(alice), "other").stop()
    second = start(rate(bob), "own")
    equal([first.isActive, second.isActive], [False, True], "a restart in one session, as in plain Spark")
    second.stop()
    start(rate(alice), "own").stop()
    eventually(lambda: locks().count("checkpoint "), 1, "the locks")


def a_stream_in_a_batch_is_tracked_and_frees_its_checkpoint_on_exit():
    (FILES / "job.py").write_text(PROGRAM)
    batch = call("admin", "POST", "batches", {"file": f"{FILES}/job.py", "tags": ["batch"]})["batchId"]
    try:
        for node in NODES:
            shown = with_stream("in-batch", node)
            eventually(lambda: tasks_of("batch", node), 2, "the usage")
        print(shown["streams"])
        assert "spark_catalog.default.input" in shown["reads"], shown
        assert "spark_catalog.default.output" in shown["writes"] and "in-batch" in NODES[1].page(f"/batches/{batch}")
        log = NODES[0].page(f"/api/v1/batches/{batch}/log")
        assert log.count("refused:") == 2 and IN_USE in log and "perhaps" in log, log
        fails(lambda: start(rate(bob), "batch"), IN_USE)
        os.kill(int(re.search(r"^jvm (\d+)", log, re.M)[1]), signal.SIGKILL)
        eventually(lambda: metric("recent_failures", "in-batch"), 1, "the failure")
    except AssertionError:
        print(NODES[0].page(f"/api/v1/batches/{batch}/log")[-5000:])
        raise
    finally:
        call("admin", "POST", f"batches/{batch}/cancel")
        # A driver that cannot report its end would outlive the test.
        wait_until("the batch's end", lambda: "completedAt" in call("admin", "GET", f"batches/{batch}"))
    start(bob.readStream.schema("id LONG").parquet(f"{FILES}/input"), "batch").stop()


def a_checkpoint_stays_locked_while_its_server_is_paused():
    # At this sharing level, the idle timeout can be shorter than an hour.
    call("admin", "PUT", "server-groups/own", {"sharing": "server-per-user"})
    call("admin", "PUT", "pools/own", {"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "serverGroup": "own"})
    # The launch takes longer than that timeout, and only a statement counts as activity.
    Rest(NODES[0].url, TOKENS["bob"]).sql("SELECT 1", pool="own")
    elsewhere = spark_session(f"{remote('bob')};x-libra-pool=own")
    query = start(rate(elsewhere), "kept", "kept")
    os.killpg(SERVER_GROUP, signal.SIGSTOP)
    try:
        # This is twice the timeouts of locks and sessions.
        wait_until("the stall", lambda: metric("stalled_seconds", "<i>secret") > 45)
        assert query.isActive
        fails(lambda: start(rate(elsewhere), "copy"), IN_USE)
        findings = shell("libra admin doctor || true")
        assert "no streaming query can start" in " ".join(findings.split()) and "answering during" not in findings, findings
        assert 'libra_table_locks{state="stuck"} 0' in NODES[0].page("/actuator/prometheus")
        shell(f"libra admin locks release {SERVER} --yes")
        assert f"{FILES}/copy" not in locks()
    finally:
        os.killpg(SERVER_GROUP, signal.SIGCONT)
    ended = NODES[0].ended(with_stream("<i>secret"))
    print(ended["error"]["message"][:400])
    assert "has lost its lock on checkpoint" in ended["error"]["message"], ended
    statement = with_stream("kept")
    query.stop()
    eventually(lambda: call("admin", "GET", f"sessions/{statement['sessionId']}")["state"], "closed", "the idle session", seconds=180)
    for node in NODES:
        equal([tasks_of(tag, node) for tag in ("copy", "batch")], [1, 2], "the usage after the end")


run_cases(
    [
        a_running_stream_has_progress_usage_and_tables,
        stream_lag_is_measured_in_event_time,
        another_user_cannot_take_a_checkpoint,
        a_checkpoint_is_free_after_a_stop_or_a_failed_start,
        a_stream_in_a_batch_is_tracked_and_frees_its_checkpoint_on_exit,
        a_checkpoint_stays_locked_while_its_server_is_paused,
    ]
)
