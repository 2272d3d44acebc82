"""Compares ADBC with REST, in turns, at one coordinator: `flight.py FLIGHT REST SAMPLES DOWNLOADS ROWS`.

The side `floor` is ADBC with Arrow's own C++ server, which has both results in memory. It shows the time of the driver
itself. Prints the duration of each statement in ms, as lines of JSON.
"""

import http.client
import json
import multiprocessing
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pyarrow.flight
import pyarrow.ipc
from adbc_driver_flightsql import dbapi

FLIGHT, REST = sys.argv[1:3]
SAMPLES, DOWNLOADS, ROWS = map(int, sys.argv[3:6])
WARM_UPS = 50
LARGE = f"SELECT id, id + 1 AS b, id + 2 AS c, id + 3 AS d FROM range(0, {ROWS}, 1, 4)"

SMALL = "SELECT 1 AS one"
# Spark's batch size.
BATCH_ROWS = 10_000


class Floor(pyarrow.flight.FlightServerBase):
    """Returns one row for any query, and also serves the large table."""

    def __init__(self, port):
        super().__init__("grpc://127.0.0.1:0")
        ids = pyarrow.array(range(ROWS), pyarrow.int64())
        self.tables = {
            b"small": pyarrow.table({"one": [1]}),
            b"large": pyarrow.table({name: ids for name in ("id", "b", "c", "d")}),
        }
        port.send(self.port)

    def get_flight_info(self, _, descriptor):
        if b"CommandGetSqlInfo" in descriptor.command:
            raise NotImplementedError
        return info(self.tables[b"small"].schema, b"small")

    def do_get(self, _, ticket):
        table = self.tables[ticket.ticket]
        batches = table.to_batches(max_chunksize=BATCH_ROWS)
        return pyarrow.flight.RecordBatchStream(pyarrow.RecordBatchReader.from_batches(table.schema, batches))


def info(schema, ticket, *places):
    descriptor = pyarrow.flight.FlightDescriptor.for_command(ticket)
    return pyarrow.flight.FlightInfo(schema, descriptor, [pyarrow.flight.FlightEndpoint(ticket, places)], -1, -1)


def serve(port):
    Floor(port).serve()


context = multiprocessing.get_context("fork")
port_receiver, port = context.Pipe()
context.Process(target=serve, args=[port], daemon=True).start()
FLOOR = f"grpc+tcp://127.0.0.1:{port_receiver.recv()}"



def connect(address):
    return dbapi.connect(address, autocommit=True).cursor()


cursor, floor = connect(f"grpc+tcp://{FLIGHT}"), connect(FLOOR)
rest = http.client.HTTPConnection(REST)


def call(method, path, body=None, rest=rest, **headers):
    headers["Content-Type"] = "application/json"
    rest.request(method, f"/api/v1/{path}", body, headers)
    return rest.getresponse()


def submit(sql, rest=rest):
    statement = json.load(call("POST", "sessions/default/statements?wait=50", json.dumps({"code": sql}), rest))
    assert statement["state"] == "succeeded", statement
    return statement


def small_by_flight(cursor):
    return cursor.execute(SMALL).fetchall()[0][0]


def small_by_new_cursor(connection):
    """A cursor prepares a text only once, which would hide what that costs."""
    with connection.cursor() as new:
        return small_by_flight(new)


def small_by_rest(rest=rest):
    return submit(SMALL, rest)["result"]["rows"][0][0]


def part_by_flight(cursor, partition):
    cursor.adbc_read_partition(partition)
    return cursor.fetch_arrow_table().num_rows


def download_by_flight(partitions):
    """Reads all partitions at the same time, as the driver does after a query."""
    return sum(pool.map(part_by_flight, readers, partitions))


def download_by_rest(job):
    answer = call("GET", f"statements/{job}/result", Accept="application/vnd.apache.arrow.stream")
    with pyarrow.ipc.open_stream(answer) as reader:
        rows = reader.read_all().num_rows
    answer.read()
    return rows


def turns(measure, count, warm_ups, sides):
    for turn in range(-warm_ups, count):
        # Alternate the order of the sides, so that none has an advantage.
        for side, (work, expected) in sorted(sides.items(), reverse=turn % 2 == 0):
            begun = time.perf_counter()
            assert work() == expected
            taken = (time.perf_counter() - begun) * 1000
            if turn >= 0:
                print(json.dumps({"measure": measure, "side": side, "ms": taken}))


def processor_times(clients=8, queries=10):
    """Spark's processor time for each query. It falls for minutes while Java compiles, so the sides take short turns."""
    pid = submit("SELECT reflect('java.lang.ProcessHandle', 'current')")["result"]["rows"][0][0]
    sides = {
        "flight": (small_by_new_cursor, [connect(f"grpc+tcp://{FLIGHT}").connection for _ in range(clients)]),
        "rest": (small_by_rest, [http.client.HTTPConnection(REST) for _ in range(clients)]),
    }

    def used_ms():
        ticks = Path(f"/proc/{pid}/stat").read_text().split()[13:15]
        return sum(map(int, ticks)) * 1000 / os.sysconf("SC_CLK_TCK")

    for turn in range(-1, 8):
        for side, (work, connections) in sorted(sides.items(), reverse=turn % 2 == 0):
            before = used_ms()
            with ThreadPoolExecutor(clients) as threads:
                list(threads.map(lambda it, work=work: [work(it) for _ in range(queries)], connections))
            if turn >= 0:
                print(json.dumps({"measure": "cpu", "side": side, "ms": (used_ms() - before) / clients / queries}))


sides = {
    "flight": (lambda: small_by_flight(cursor), 1),
    "floor": (lambda: small_by_flight(floor), 1),
    "rest": (small_by_rest, 1),
}
turns("small", SAMPLES, WARM_UPS, sides)
processor_times()
if DOWNLOADS:
    # Both read the same stored result.
    partitions, schema = cursor.adbc_execute_partitions(LARGE)
    # A connection reads one partition at a time.
    readers = [connect(f"grpc+tcp://{FLIGHT}") for _ in partitions]
    pool = ThreadPoolExecutor(len(partitions))
    ready = [info(schema, b"large", FLOOR).serialize()]
    newest = json.load(call("GET", "statements?limit=1"))["statements"][0]
    sides = {
        "flight": (lambda: download_by_flight(partitions), ROWS),
        "floor": (lambda: download_by_flight(ready), ROWS),
        "rest": (lambda: download_by_rest(newest["jobId"]), ROWS),
    }
    turns("large", DOWNLOADS, 2, sides)
