"""Runs queries with the small path on and off, and tolerates only what `differences.md` lists for small queries."""

import collections
import dataclasses
import operator
import re
import threading
import uuid

from libra_kit import Rest
from libra_kit.rows import are_close, unmatched

SWITCH = "spark.libra.smallQueries.enabled"
FLOATING_AGGREGATES = re.compile(r"(?i)\b((try_)?(sum|avg)|mean|std\w*|var\w*|corr|covar_\w+|regr_\w+|skewness|kurtosis|vector_(sum|avg))\s*\(")
APPROXIMATE = re.compile(r"(?i)\b(\w*approx\w*|\w*sketch\w*|histogram_numeric)\s*\(")
# The value of each depends on an order of rows that SQL may leave open.
TAKES_ROWS_IN_ORDER = re.compile(
    r"(?i)\b(first|last|(first|last|any|nth)_value|collect_(list|set)|array_agg|listagg|string_agg|(max|min)_by|mode|row_number|ntile|lag|lead)\s*\("
    r"|\bROWS\s+(BETWEEN|UNBOUNDED|CURRENT|\d)|\b(LIMIT|OFFSET)\b"
)
LITERALS_AND_COMMENTS = re.compile(r"""(?s)'(\\.|[^'\\])*'|"(\\.|[^"\\])*"|`[^`]*`|--[^\n]*|/\*.*?\*/""")


class Findings:
    """The counts and differences of a part."""

    def __init__(self, part):
        self.part, self.counts, self.differences, self.lock = part, collections.Counter(), [], threading.Lock()

    def count(self, name, number=1):
        with self.lock:
            self.counts[name] += number

    def differ(self, where, kind, lines):
        self.differences.append("\n".join([f"{self.part}, {where}: {kind}", *lines]))
        print(self.differences[-1], end="\n\n", flush=True)

    def outcome(self):
        return {"counts": {f"{self.part}: {name}": count for name, count in self.counts.items()}, "differences": self.differences}


@dataclasses.dataclass
class Answer:
    statement: dict
    error: dict | None = None
    schema: list | None = None
    rows: list | None = None
    # From the profile, if the small path was on.
    path: dict = dataclasses.field(default_factory=dict)

    @property
    def is_small(self):
        """Whether the small path has computed the rows. A query without any task is small too, but proves nothing."""
        return self.path.get("isSmall", False) and "needs no task" not in self.path["reason"]

    @property
    def kind(self):
        return self.error["errorClass"] if self.error else "success"


def outer_text(sql):
    """The query with spaces in place of literals, comments, and all that is inside parentheses."""
    text = LITERALS_AND_COMMENTS.sub(lambda it: " " * len(it[0]), sql)
    while (shorter := re.sub(r"\([^()]*\)", lambda it: " " * len(it[0]), text)) != text:
        text = shorter
    return text


def with_total_order(sql, width):
    """Adds all columns to the query's outer ORDER BY. Returns None if it has neither that nor an outer LIMIT or OFFSET."""
    outer, columns = outer_text(sql), ", ".join(str(it + 1) for it in range(width))
    is_sorted = re.search(r"(?is)\bORDER\s+BY\b(?!.*\|>)", outer)
    limit = re.search(r"(?is)(\|>\s*)?\b(LIMIT|OFFSET)\b(?!.*\bORDER\s+BY\b)", outer)
    if not is_sorted and not limit:
        return None
    end = limit.start() if limit else len(sql)
    clause = "," if is_sorted else "|> ORDER BY" if limit[1] else "ORDER BY"
    return f"{sql[:end]}\n{clause} {columns} {sql[end:]}"


class Session:
    """A session of the REST API in a schema. `name` says in a difference where its queries are from."""

    def __init__(self, setup, schema, findings, name):
        self.api = Rest(setup.first.rest, setup.first.tokens["admin"], {"X-Libra-Client-Session": str(uuid.uuid4())})
        self.findings, self.name, self.settings = findings, name, {}
        self.id = self.api.run(f"USE {schema}")["sessionId"]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.api.call("DELETE", f"sessions/{self.id}")

    def set(self, settings):
        """A setting that Libra or this Spark refuses stays as it is, for both paths."""
        for key, value in settings.items():
            if self.settings.get(key) != value and not self.ask(f"SET {key}={value}").error:
                self.settings[key] = value

    def ask(self, sql):
        statement = self.api.run(sql, cache=False, timeoutSeconds=600)
        if statement["state"] != "succeeded":
            return Answer(statement, statement["error"])
        result = statement["result"]
        rows = result["rows"]
        while len(rows) < result["rowCount"]:
            rows += self.api.call("GET", f"statements/{statement['jobId']}/result?offset={len(rows)}&limit=10000")["rows"]
        return Answer(statement, None, result["schema"], rows)

    def ask_both(self, queries):
        """Returns two answers for each query: with the path off, and with the path on."""
        answers = []
        for value in ("false", "true"):
            self.api.sql(f"SET {SWITCH}={value}")
            answers.append([self.ask(sql) for sql in queries])
        assert not self.api.path_of(answers[0][0].statement).get("isSmall"), f"{SWITCH} has not switched the path off"
        for answer in answers[1]:
            answer.path = self.api.path_of(answer.statement)
        return list(zip(*answers))

    def ask_in_one_partition(self, sql):
        """Runs a query with the path off. The rounding error of an aggregate such as a variance depends on its partitions."""
        key = "spark.sql.leafNodeDefaultParallelism"
        self.api.sql(f"SET {SWITCH}=false")
        self.api.sql(f"SET {key}=1")
        answer = self.ask(sql)
        self.api.sql(f"SET {key}={self.settings[key]}" if key in self.settings else f"RESET {key}")
        self.api.sql(f"SET {SWITCH}=true")
        return answer

    def compare(self, queries, are_deterministic=False):
        """`are_deterministic` says that no value depends on an open order, whatever functions the queries have."""
        for sql, (off, on) in zip(queries, self.ask_both(queries)):
            self.findings.count("compared")
            self.findings.count("took the small path", on.is_small)
            if not on.is_small:
                self.findings.count(f"did not take it: {re.sub(r'[0-9][0-9.,]*', 'N', on.path.get('reason', 'no query was planned'))}")
            if off.kind != on.kind:
                self.differ(sql, f"{on.kind} in place of {off.kind}", off.error or off.rows, on.error or on.rows)
            elif off.error:
                self.findings.count("had the same error")
            elif off.schema != on.schema:
                self.differ(sql, "another schema", off.schema, on.schema)
            elif off.rows == on.rows:
                self.findings.count("had the same rows in the same order")
            elif allowed := self.allowed_difference(sql, off, on, are_deterministic):
                self.findings.count(f"allowed difference: {allowed}")
                print(f"{self.name}: {allowed}: {' '.join(sql.split()):.300}", flush=True)
            elif (rest := unmatched(off.rows, on.rows, operator.eq)) == ([], []):
                self.differ(sql, "another order", off.rows, on.rows)
            else:
                self.differ(sql, "other rows", *rest)

    def allowed_difference(self, sql, off, on, are_deterministic):
        """Returns why the rows may differ, or None."""
        are_equal = are_close if FLOATING_AGGREGATES.search(sql) else operator.eq
        if are_equal(off.rows, on.rows):
            return "last digits of a floating-point aggregate"
        sorted_sql = with_total_order(sql, len(on.schema))
        if not sorted_sql and unmatched(off.rows, on.rows, are_equal) == ([], []):
            return "the order of a query without ORDER BY"
        if len(off.rows) != len(on.rows):
            return None
        if sorted_sql:
            [(sorted_off, sorted_on)] = self.ask_both([sorted_sql])
            if sorted_on.rows and sorted_on.is_small == on.is_small and are_equal(sorted_off.rows, sorted_on.rows):
                return "ties in ORDER BY, or LIMIT without it"
        if are_equal is are_close and (serial := self.ask_in_one_partition(sql).rows) and are_close(serial, on.rows):
            return "a floating-point aggregate that has this value in one partition without the small path"
        if APPROXIMATE.search(sql):
            return "an approximate function"
        # The outer LIMIT has been checked above.
        inner = re.sub(r"(?i)\b(LIMIT|OFFSET)\b", lambda it: "" if outer_text(sql)[it.start()] != " " else it[0], sql)
        if not are_deterministic and TAKES_ROWS_IN_ORDER.search(inner):
            return "a function or inner LIMIT that takes rows in an open order"
        return None

    def differ(self, sql, kind, off, on):
        self.findings.differ(self.name, kind, [sql, f"-- settings: {self.settings}", f"-- path off: {off!s:.700}", f"-- path on:  {on!s:.700}"])
