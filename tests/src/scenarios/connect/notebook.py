"""A notebook of `libra-chaos connect`: `notebook.py TARGET NUMBER SEED DIRECTORY`.

Runs cells one after another, until DIRECTORY has a file `stop`. TARGET has the addresses of all coordinators, in gRPC's
form for a name with several addresses. Prints the id of its session, and the outcome of each cell.
"""

# The warning filter and the environment variable must be set before PySpark is imported.
# ruff: noqa: E402

import json
import os
import pathlib
import random
import sys
import time
import warnings
import zlib

warnings.simplefilter("ignore")
# The builder of normal PySpark sessions sets this, too.
os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"

import grpc
import numpy
import pandas
from pyspark.sql.connect import functions as F
from pyspark.sql.connect.client import ChannelBuilder
from pyspark.sql.connect.session import SparkSession

TARGET, NUMBER, SEED, DIRECTORY = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), pathlib.Path(sys.argv[4])
TABLE = f"notebook_{NUMBER}"
# Rows of a download: 64 bytes each, 20 MB.
ROWS, PARTITIONS = 320_000, 16
COLUMNS = 7
LONG_ROWS, LONG_ROW_BYTES = 50_000, 1_000
UPLOAD_BYTES = 20_000_000
TEXTS, TEXT_BYTES = 400, 5_000


class Calls(grpc.UnaryStreamClientInterceptor, grpc.StreamUnaryClientInterceptor):
    """Counts the operations and uploads of a cell, and how often PySpark repeated or reattached them."""

    def __init__(self):
        self.forget()

    def forget(self):
        self.ids, self.sent, self.attached, self.uploads = [], 0, 0, 0

    def intercept_unary_stream(self, continuation, details, request):
        if details.method.endswith("ReattachExecute"):
            self.attached += 1
        elif request.operation_id in self.ids:
            self.sent += 1
        else:
            self.ids.append(request.operation_id)
        return continuation(details, request)

    def intercept_stream_unary(self, continuation, details, requests):
        self.uploads += 1
        return continuation(details, requests)


class Coordinators(ChannelBuilder):
    """A name with the addresses of all coordinators."""

    host = "coordinators"

    def toChannel(self):
        # A target with several addresses is not a valid authority.
        self.setChannelOption("grpc.default_authority", self.host)
        return self._insecure_channel(TARGET)


def sleeping(marker, ms):
    """A query that sleeps in Spark without computing."""
    return f"SELECT id, reflect('java.lang.Thread', 'sleep', bigint({ms})) AS slept FROM range({marker}, {marker + 1}, 1, 1)"


def short(spark, marker, _):
    rows = spark.sql(f"SELECT id FROM range({marker}, {marker + 1}, 1, 1)").collect()
    assert [row.id for row in rows] == [marker], rows


def long(spark, marker, rng):
    rows = spark.sql(sleeping(marker, rng.randrange(1000, 5000))).collect()
    assert [row.id for row in rows] == [marker], rows


def insert(spark, marker, rng):
    spark.sql(f"INSERT INTO {TABLE} {sleeping(marker, rng.randrange(0, 1500))}")


def action(spark, marker, _):
    groups = spark.range(marker, marker + 1000).groupBy(F.col("id") % 7).count().collect()
    assert len(groups) == 7 and sum(row["count"] for row in groups) == 1000, groups


def download(spark, marker, rng):
    """Partitions end one after another, so that rows arrive all the time."""
    columns = ", ".join(f"id * {n + 2} + {marker} AS c{n}" for n in range(COLUMNS))
    pause = f"reflect('java.lang.Thread', 'sleep', bigint(id * {rng.randrange(500, 3000)} / {ROWS}))"
    query = f"SELECT id, {columns} FROM range(0, {ROWS}, 1, {PARTITIONS}) WHERE id % {ROWS // PARTITIONS} != 0 OR {pause} IS NOT NULL"
    frame = spark.sql(query)
    table = frame.toArrow().to_pandas() if rng.random() < 0.5 else frame.toPandas()
    assert len(table) == ROWS, f"{len(table)} rows, not {ROWS}"
    ids = numpy.arange(ROWS, dtype="int64")
    assert (table["id"].to_numpy() == ids).all(), "rows are missing, doubled or in another order"
    for n in range(COLUMNS):
        assert (table[f"c{n}"].to_numpy() == ids * (n + 2) + marker).all(), f"column {n} is wrong"


def slow(spark, marker, _):
    """Reads rows more slowly than they arrive, so that many are always in transit."""
    query = f"SELECT id, lpad('', {LONG_ROW_BYTES}, 'x') AS x, {marker} AS m FROM range(0, {LONG_ROWS}, 1, {PARTITIONS})"
    next_id = 0
    for row in spark.sql(query).toLocalIterator():
        assert (row.id, len(row.x), row.m) == (next_id, LONG_ROW_BYTES, marker), f"row {next_id} is {row.id}"
        next_id += 1
        if next_id % 1_000 == 0:
            time.sleep(0.05)
    assert next_id == LONG_ROWS, f"{next_id} rows, not {LONG_ROWS}"


def upload(spark, marker, rng):
    content = rng.randbytes(UPLOAD_BYTES)
    path = DIRECTORY / f"upload-{marker}"
    path.write_bytes(content)
    spark.addArtifact(str(path), file=True)
    path.unlink()

    def checksum(name):
        import zlib

        from pyspark import SparkFiles

        with open(SparkFiles.get(name), "rb") as file:
            return zlib.crc32(file.read())

    seen = spark.range(marker, marker + 1).select(F.udf(checksum, "long")(F.lit(path.name))).first()[0]
    assert seen == zlib.crc32(content), f"Spark has another file: {seen}"


def frame(spark, marker, rng):
    """A large local data frame is uploaded, too."""
    texts = [rng.randbytes(TEXT_BYTES).hex() for _ in range(TEXTS)]
    uploaded = spark.createDataFrame(pandas.DataFrame({"text": texts}))
    seen = tuple(uploaded.agg(F.sum(F.crc32("text")), F.lit(marker)).first())
    assert seen == (sum(zlib.crc32(text.encode()) for text in texts), marker), f"Spark has another frame: {seen}"


# Relative frequency of each kind of cell.
CELLS = {short: 5, long: 4, insert: 3, action: 3, download: 3, slow: 1, upload: 1, frame: 1}


def next_cell(rng):
    """Chooses the kind of cell that the next kill waits for, if no other notebook has taken it. Otherwise a random one."""
    try:
        taken = (DIRECTORY / "wanted").rename(DIRECTORY / f"taken-{NUMBER}")
        wanted = taken.read_text()
        taken.rename(DIRECTORY / f"begun-{NUMBER}")
        return globals()[wanted]
    except FileNotFoundError:
        return rng.choices(list(CELLS), CELLS.values())[0]


def main():
    calls = Calls()
    builder = Coordinators()
    builder.add_interceptor(calls)
    spark = SparkSession.builder.channelBuilder(builder).create()
    spark.sql(f"CREATE TABLE {TABLE} (marker BIGINT, slept STRING) USING parquet")
    print(f"session {spark.session_id}", flush=True)
    rng = random.Random(SEED * 1000 + NUMBER)
    # Markers have 18 digits, and the ranges of different cells do not overlap.
    marker = 10**17 + NUMBER * 10**14
    while not (DIRECTORY / "stop").exists():
        cell = next_cell(rng)
        marker += 10**4
        calls.forget()
        error = None
        try:
            cell(spark, marker, rng)
        except Exception as caught:
            error = f"{type(caught).__name__}: {caught}"[:2000]
        repeats = {"reattached operations": calls.attached, "repeated plans": calls.sent, "repeated uploads": max(calls.uploads - 1, 0)}
        outcome = dict(kind=cell.__name__, marker=marker, error=error, operations=calls.ids, repeats=repeats)
        print(f"step {json.dumps(outcome)}", flush=True)
        time.sleep(rng.choice((0, 0, 0.2)))
    spark.stop()
    print("notebook stopped", flush=True)


if __name__ == "__main__":
    main()
