"""Streaming queries call Python functions of their client, and are listed as running statements until they end."""

import os
import sys
import tempfile
import uuid

from libra_kit import Rest, equal, eventually, fails, has_ended, run_cases, spark_session, wait_until
from pyspark.sql.streaming import StreamingQueryListener

USER, TABLE, DIRECTORY = "ann@example.org", f"t{uuid.uuid4().hex}", tempfile.mkdtemp()
api, spark = Rest(sys.argv[1]), spark_session(f"sc://{sys.argv[2]}/;user_id={USER}")


def record_call(name):
    """Spark calls each function in a process of its own."""
    open(f"{DIRECTORY}/{name}", "w").close()


def save(batch, _):
    batch.sparkSession.sql("SELECT 1").collect()
    batch.write.mode("append").saveAsTable(TABLE)
    record_call("batches")


class Listener(StreamingQueryListener):
    def onQueryStarted(self, _):
        record_call("started")

    onQueryProgress = onQueryTerminated = lambda *_: None


def writer():
    # Each partition has a Python process of its own.
    return spark.readStream.format("rate").option("numPartitions", 1).load().writeStream


def streams():
    return [it for it in api.call("GET", "statements?limit=1000")["statements"] if it["code"].startswith("WriteStream")]


def three_streams_run_and_end():
    spark.streams.addListener(Listener())
    queries = [it.start() for it in (writer().foreachBatch(save), writer().foreach(lambda _: record_call("rows")), writer().format("noop"))]
    errors = lambda: [error for it in queries if (error := it.exception())]
    eventually(lambda: errors() or sorted(os.listdir(DIRECTORY)), ["batches", "rows", "started"], "the calls", seconds=180)
    running = streams()
    equal([(it["state"], it["user"]) for it in running], [("running", USER)] * 3)
    equal(spark.range(3).count(), 3, "a query in the only slot")
    fails(writer().format("noop").start, "your share of libra.limits.streaming-queries: 3 of 6")

    # Libra cancels one query. The client stops the others.
    equal(api.ended(api.cancel(running[0]))["state"], "cancelled")
    equal(sum(it.isActive for it in queries), 2)
    for query in queries:
        query.stop()
    wait_until("all streams have ended", lambda: all(map(has_ended, streams())))


run_cases([three_streams_run_and_end])
