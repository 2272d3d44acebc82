"""Users, tables, writes, and the holds that stop a write at one of its requests."""

import functools
import http.client
import itertools
import json
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from libra_kit import HttpError, Rest, equal, fetch_json, has_ended, spark_session, wait_until

SETUP = json.loads(sys.argv[1])
TIME_LIMIT = 900
# The number of rows of each write. They are in two files, and have a marker of their own.
ROWS = 4
# Patterns of requests: see `matches` in mod.rs.
DATA_FILE = "PUT .parquet$ !_delta_log"
COMMIT = {
    "parquet": "PUT /part- !/_temporary/",
    "partitioned": "PUT /part- !/_temporary/",
    "delta": "PUT /_delta_log/ .json$",
    "iceberg": "POST /tables/ !/metrics",
}
# A case is a generator that yields the stage for which it waits:
# - PREPARED: all cases have their tables, and most are held. A request that is held from now on may block other writes.
# - LOST: the server is dead or paused, and its termination is not confirmed.
# - HEALED: the server is restarted, or has woken and finished its work.
# - BACK: the server runs again, also after a fence, and gets all new sessions.
PREPARED, LOST, HEALED, BACK = range(4)
# How a write can end.
RAN_AGAIN, RECOVERED, SUCCEEDED = "ran again", "recovered", "succeeded in its first attempt"
NOT_WRITTEN, CANCELLED, UNKNOWN = "LIBRA_SERVER_LOST", "cancelled", "LIBRA_OUTCOME_UNKNOWN"
# What a read gets instead of rows if a commit of plain files has not finished.
INCOMPLETE = "LIBRA_TABLE_INCOMPLETE_COMMIT"

threads = ThreadPoolExecutor(512)
numbers = itertools.count(1)
_of_thread = threading.local()


def control(call, argument=None):
    """See `Call` in mod.rs."""
    answer = fetch_json("POST", f"http://{SETUP['controls']}", {call: argument})
    assert "Ok" in answer, answer
    return answer["Ok"]


def until(what, look):
    return wait_until(what, look, TIME_LIMIT)


def new_name():
    return f"n{uuid.uuid4().hex[:10]}"


def recording_session(url):
    """A session of PySpark that keeps the requests of each thread. Their operation ids lead to their statements."""
    spark = spark_session(url)
    create = spark.client._execute_plan_request_with_metadata

    def record(*arguments):
        getattr(_of_thread, "requests", []).append(request := create(*arguments))
        return request

    spark.client._execute_plan_request_with_metadata = record
    return spark


class User(Rest):
    """A new user. REST repeats its requests at other coordinators. PySpark knows only the coordinator `node`."""

    _opening = threading.Lock()

    def __init__(self, node=1):
        self.name, self.node, self._spark = new_name(), node, None

    def call(self, method, path, body=None):
        headers = {"X-Libra-User": self.name, "Idempotency-Key": new_name()}

        def ask():
            for node in SETUP["nodes"]:
                try:
                    return Rest(node["rest"], headers=headers).call(method, path, body)
                except HttpError as error:
                    if error.status < 500 and error.status != 429:
                        raise
                except (OSError, http.client.HTTPException):
                    pass

        return until(path, ask)

    def ended(self, statement):
        if has_ended(statement):
            return statement
        return until(f"the end of {statement}", lambda: has_ended(now := self.current(statement, wait=20)) and now)

    @property
    def spark(self):
        with self._opening:
            port = SETUP["nodes"][self.node - 1]["connect"]
            self._spark = self._spark or recording_session(f"sc://127.0.0.1:{port}/;user_id={self.name}")
        return self._spark


class Hold:
    """Waits until the requests for a table have matched the patterns one after the other, and holds the last one."""

    def __init__(self, table, *patterns):
        self.id = next(numbers)
        control("hold", [self.id, [f"{table.id} {it}" for it in patterns]])

    @staticmethod
    @functools.lru_cache(1)
    def _all_held(_tick):
        return control("held")

    def is_reached(self):
        return self.id in self._all_held(time.monotonic() // 0.5)

    def deliver(self):
        """Returns the status of the store's response."""
        return control("deliver", self.id)

    def discard(self):
        control("discard", self.id)


def query(marker, id="id"):
    return f"SELECT {marker}L AS marker, {id} AS id, id DIV 2 AS part FROM range(0, {ROWS}, 1, 2)"


class Table:
    """A table that does not exist yet, or files below the directory `parent`. `rows` is the expected count for each marker."""

    def __init__(self, format, parent=None):
        self.id, self.format, self.rows = new_name(), format, {}
        self.source = "parquet" if format == "partitioned" else format
        self.partitions = ["part"] if format == "partitioned" else []
        self.using = f"USING {self.source}" + (" PARTITIONED BY (part)" if self.partitions else "")
        self.path = parent and f"{parent}/{self.id}"
        self.name = f"{self.source}.`{self.path}`" if parent else f"ice.db.{self.id}" if format == "iceberg" else self.id

    def create(self, user, clauses=""):
        user.sql(f"CREATE TABLE {self.name} {self.using} {clauses} AS {query(0)}")
        self.rows = {0: ROWS}
        return self

    def read(self, user):
        """Returns the count of each marker, or INCOMPLETE if the table has a mark. Waits while its lock is stuck."""
        return self.found_in(until("the table is free", lambda: "has stopped answering" not in str(it := self.select(user)) and it), user)

    def select(self, user):
        return user.run(f"SELECT marker FROM {self.name}")

    def found_in(self, ended, user):
        if ended.get("error", {}).get("errorClass") == INCOMPLETE:
            return INCOMPLETE
        missing = ("NOT_FOUND", "UNABLE_TO_INFER_SCHEMA", "DOES_NOT_EXIST")
        if not self.rows and any(it in ended.get("error", {}).get("message", "") for it in missing):
            return {}
        markers = [int(row[0]) for row in user.rows_of(ended)]
        return {it: markers.count(it) for it in markers}


INSERT = "INSERT INTO {table.name} {query}"
OVERWRITE = "INSERT OVERWRITE {table.name} {query}"
CTAS = "CREATE TABLE {table.name} {table.using} AS {query}"
MERGE = "MERGE INTO {table.name} t USING ({query}) s ON t.marker = s.marker + 1000000 WHEN NOT MATCHED THEN INSERT *"
# Unlike MERGE, it loses a conflict with each concurrent commit. It deletes nothing either.
REWRITING_MERGE = MERGE.replace("WHEN NOT", "WHEN MATCHED THEN DELETE WHEN NOT")


def replace_table(write):
    write.writer("overwrite").saveAsTable(write.table.name)


class Write:
    """A write. `code` is SQL for REST, or a function that gets this write and uses PySpark.

    Only overwrites are idempotent, so a second commit shows as doubled rows.
    """

    def __init__(self, user, table, code=INSERT, id="id"):
        self.user, self.table, self.code, self.marker = user, table, code, next(numbers)
        self.query, self.statement, self.hold = query(self.marker, id), None, None

    def start(self, *patterns):
        """Starts it, with a `Hold` if there are patterns."""
        self.hold = patterns and Hold(self.table, *patterns)
        if callable(self.code):
            self.client = threads.submit(self._run_in_pyspark)
        else:
            self.statement = self.user.submit(self.sql(self.code))
            self.client = threads.submit(self.user.rows_of, self.statement)
        return self

    def run_to(self, *patterns):
        """Starts or continues it, and waits until it is held."""
        self.continue_to(*patterns) if self.hold else self.start(*patterns)
        until(f"the request {patterns}", self.is_held_or_done)
        assert not self.client.done(), f"it has ended before {patterns}: {self.client.exception()}"
        return self

    def continue_to(self, *patterns):
        earlier, self.hold = self.hold, Hold(self.table, *patterns)
        earlier.deliver()

    def is_held_or_done(self):
        return self.client.done() or self.hold.is_reached()

    def sql(self, template):
        return template.format(table=self.table, query=self.query)

    def frame(self):
        return self.user.spark.range(0, ROWS, 1, 2).selectExpr(f"{self.marker}L AS marker", "id", "id DIV 2 AS part")

    def writer(self, mode):
        return self.frame().write.format(self.table.source).mode(mode).partitionBy(self.table.partitions)

    def _run_in_pyspark(self):
        self.requests = _of_thread.requests = []
        self.code(self)

    def end(self):
        """Waits for the end, and returns how it has ended."""
        error = self.client.exception(TIME_LIMIT)
        if not self.statement:
            listed = self.user.call("GET", f"statements?user={self.user.name}&limit=1000")["statements"]
            own = [it for it in listed if any(it["operationId"] == sent.operation_id for sent in self.requests)]
            own = [it for it in own if "written" in it or not has_ended(it)]
            assert len(own) == 1, f"one statement must be the write: {own}, {error}"
            self.statement = own[0]
        it = self.statement = self.user.ended(self.statement)
        equal(error is None, it["state"] == "succeeded", f"the client got {error!r:.600} for {it}")
        if it["state"] == "succeeded":
            return RECOVERED if it.get("recovered") else RAN_AGAIN if it.get("attempts", 1) > 1 else SUCCEEDED
        assert not callable(self.code) or ("written: no" in str(error)) == (it["written"] == "no"), f"{error} for {it}"
        return CANCELLED if it["state"] == "cancelled" else it["error"]["errorClass"]

    def rows_after(self, before):
        return ({} if self.code in (OVERWRITE, replace_table) else before) | {self.marker: ROWS}

    def check(self, *ends, words="", reader=None):
        """Checks that the table agrees with `written`, and that the write has one of these ends. Returns the end."""
        end, table = self.end(), self.table
        before, found, written = table.rows, table.read(reader or self.user), self.statement["written"]
        after = self.rows_after(before)
        message = self.statement.get("error", {}).get("message", "")
        story = f"{self.statement['jobId']}: {end}, written: {written}; {table.name} had {before}, and has {found}. {message}"
        table.rows = found
        assert found == INCOMPLETE or all(it <= ROWS for it in found.values()), f"the table has doubled rows: {story}"
        in_doubt = [before, after] + [INCOMPLETE] * (table.source == "parquet")
        assert found in {"yes": [after], "no": [before], "unknown": in_doubt}[written], f"wrong rows: {story}"
        assert end in ends and words in message, f"expected {ends} {words}: {story}"
        equal(written, {NOT_WRITTEN: "no", CANCELLED: "no", UNKNOWN: "unknown"}.get(end, "yes"), story)
        return end
