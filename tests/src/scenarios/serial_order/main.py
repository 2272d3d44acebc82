"""Draws pairs of statements, runs the second while the first is held, and checks the table and its readers.

`mod.rs` starts this.

    main.py SETUP_AS_JSON

Prints a line for each pair, and at last one line of JSON with the counts and the broken guarantees.
"""

import collections
import itertools
import json
import random
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import model
from libra_kit import Rest, has_ended, wait_until
from model import Statement, Table

SETUP = json.loads(sys.argv[1])
ADMIN, ALICE, BOB = (Rest(SETUP["rest"], SETUP["tokens"][user]) for user in ("admin", "alice", "bob"))
HOLD, HELD, PAUSE, PAUSED = (Path(SETUP["holdDirectory"], name) for name in ("hold", "held", "pause", "paused"))
# Hive's writer holds its locks for the whole statement, so it needs fewer pairs.
FORMATS = ["parquet", "iceberg", "delta"] * 3 + ["hive"]
SCHEMAS = {"iceberg": "ice.pairs"} | dict.fromkeys(("parquet", "hive", "delta"), "spark_catalog.pairs")
MAX_ROWS = 40
# With {t} for the table, and {d} for its directory. Only Parquet is read by path.
READS = ["TABLE {t}", "SELECT * FROM {t} WHERE p = 0 UNION ALL SELECT * FROM {t} WHERE p > 0", "SELECT id, v, p FROM parquet.`{d}`"]
# A reader of Hive's writer can wait without a sign, because that writer moves files while it holds the catalog's client.
MAX_PAUSE_S = 3

counts, broken = collections.Counter(), []
numbers = itertools.count(10)


def deck(cards, rng):
    """Yields each card once in a random order, and then begins again. So a short run covers as much as it can."""
    while True:
        yield from rng.sample(cards, len(cards))


class Series:
    """The pairs of one format. Each pair uses the table that the last one has left, as long as that has enough rows."""

    def __init__(self, format):
        self.format, self.rng = format, random.Random(f"{SETUP['seed']} {format}")
        kinds = [it for it in model.KINDS if format in it.formats]
        self.firsts = self.decks([it for it in kinds if it.writes_files])
        self.seconds = self.decks(kinds)
        self.groups = deck(list(itertools.product(self.firsts, self.seconds)), self.rng)
        self.reads = deck(READS if format == "parquet" else READS[:2], self.rng)
        self.name = self.table = self.directory = None

    def decks(self, kinds):
        return {it.group: deck([kind for kind in kinds if kind.group == it.group], self.rng) for it in kinds}

    def draw(self):
        first, second = next(self.groups)
        # Spark refuses a static overwrite of files that the query reads, and Hive's writer knows only the dynamic mode.
        is_dynamic = self.rng.random() < 0.5 or self.format in model.FILES
        return [(kind, self.rng.randrange(2)) for kind in (next(self.firsts[first]), next(self.seconds[second]))], is_dynamic

    def prepare(self):
        if self.table and {0, 1} <= {p for _, _, p in self.table.rows} and len(self.table.rows) <= MAX_ROWS:
            return
        self.name = f"{SCHEMAS[self.format]}.t{next(numbers)}"
        storage = "STORED AS textfile" if self.format == "hive" else f"USING {self.format}"
        rows = ", ".join(map(str, model.FIRST_ROWS))
        ALICE.sql(f"CREATE TABLE {self.name} {storage} PARTITIONED BY (p) AS SELECT /*+ COALESCE(1) */ * FROM VALUES {rows} AS new(id, v, p)")
        self.table = Table(model.FIRST_ROWS, model.FIRST_OWNER)
        if self.format == "parquet":
            self.directory = next(value for name, value, _ in ADMIN.sql(f"DESCRIBE EXTENDED {self.name}") if name == "Location")

    def statement(self, kind, partition, is_dynamic):
        key = next(row[0] for row in self.table.rows if row[2] == partition)
        new_owner = "bob" if self.table.owner == "alice" else "alice"
        return Statement(kind, self.format, is_dynamic, next(numbers), partition, key, new_owner)

    def read(self):
        rows = ALICE.sql(f"SELECT id, v, p FROM {self.name}")
        grants = ADMIN.sql(f"SHOW GRANTS ON TABLE {self.name}")
        owners = [user for user, privilege, kind, _ in grants if (privilege, kind) == ("OWN", "TABLE")]
        return Table(tuple(sorted(map(tuple, rows))), ", ".join(owners))

    def run_pair(self, kinds, is_dynamic):
        self.prepare()
        first, second = (self.statement(kind, partition, is_dynamic) for kind, partition in kinds)
        for user in (ALICE, BOB):
            user.sql(f"SET spark.sql.sources.partitionOverwriteMode = {'dynamic' if is_dynamic else 'static'}")
        with Reader(next(self.reads).format(t=self.name, d=self.directory), self.format in model.FILES) as reader:
            ended, was_held, has_waited = overlap(first.sql(self.name), second.sql(self.name), reader.meet_next_commit)
        reads = reader.rows()
        outcomes = [(first, ended[0]["written"]), (second, ended[1]["written"])]
        before, self.table = self.table, self.read()

        errors = [it.get("error", {}).get("message", "").split("\n")[0][:200] for it in ended]
        description = f"{self.format}, {'dynamic' if is_dynamic else 'static'}: " + " beside ".join(
            f"`{statement.sql(self.name)}` (written: {written}) {error}" for (statement, written), error in zip(outcomes, errors))
        print(description, flush=True)
        if was_held:
            counts.update(["pairs", f"pairs on {self.format}"])
        counts.update({
            "pairs whose first statement wrote no file": not was_held, "waits for a lock": has_waited,
            "LIBRA_WRITE_CONFLICT": "LIBRA_WRITE_CONFLICT" in errors[0], "second runs": ended[0]["attempts"] > 1,
            "pairs with two successes": not any(errors), "unknown outcomes": sum(written == "unknown" for _, written in outcomes),
        })

        wrong = model.violation(before, outcomes, self.table)
        if wrong:
            counts[f"wrong {wrong} on {self.format}"] += 1
            broken.append(f"no serial order explains the {wrong}: {description}; before: {before}; after: {self.table}")
        if wrong != "rows" and not model.are_whole(reads, before, outcomes, self.table):
            counts[f"wrong read on {self.format}"] += 1
            broken.append(f"`{reader.sql}` has read a part of a commit: {description}; before: {before}; reads: {reads}")
        # Without these checks, a plug-in that refuses or delays all writes would pass.
        if errors[1] or (errors[0] and (has_waited or not was_held)):
            broken.append(f"a statement has failed without a concurrent commit: {description}")
        if errors[0] and not (may_lose(first, second) and "LIBRA_WRITE_CONFLICT" in errors[0] and ended[0]["written"] == "no"):
            broken.append(f"a statement has neither run again nor failed with a conflict that allows no second run: {description}")
        if are_independent(first, second) and (has_waited or any(errors) or ended[0]["attempts"] > 1):
            broken.append(f"backfills of different partitions did not run in parallel: {description}")


class Reader:
    """Runs a query in the middle of commits of plain files. For a table format, it runs beside the last commit."""

    def __init__(self, sql, can_pause):
        self.sql, self.can_pause, self.statements = sql, can_pause, []
        self.is_over, self.thread = threading.Event(), ThreadPoolExecutor(1)

    def __enter__(self):
        self.watching = self.thread.submit(self.read_in_pauses)
        if self.can_pause:
            PAUSE.touch()
        return self

    def __exit__(self, *_):
        PAUSE.unlink(missing_ok=True)
        self.is_over.set()
        self.thread.shutdown()
        self.watching.result()

    def meet_next_commit(self):
        if self.can_pause:
            PAUSE.touch()
        else:
            self.statements.append(ADMIN.submit(self.sql))

    def read_in_pauses(self):
        while not self.is_over.wait(0.02):
            if PAUSED.exists():
                try:
                    self.statements.append(self.read_until_blocked())
                finally:
                    PAUSED.unlink()

    def read_until_blocked(self):
        """A query that waits for a commit soon asks for its lock."""
        locks = count_locks()
        statement, deadline = ADMIN.submit(self.sql), time.monotonic() + MAX_PAUSE_S
        counts["reads in a paused commit"] += 1
        while not has_ended(statement) and time.monotonic() < deadline:
            if count_locks() > locks:
                counts["reads that waited for a commit"] += 1
                break
            time.sleep(0.1)
            statement = ADMIN.current(statement)
        return statement

    def rows(self):
        """The sorted rows of each query that has succeeded."""
        found = []
        for statement in map(ADMIN.ended, self.statements):
            if statement["state"] == "succeeded":
                found.append(tuple(sorted(map(tuple, ADMIN.rows_of(statement)))))
            else:
                counts[f"reads that failed with {statement['error'].get('errorClass')}"] += 1
        counts.update({"reads": len(self.statements), "reads with rows": len(found)})
        return found


def count_locks():
    return sum(float(line.split()[-1]) for line in ADMIN.page("/actuator/prometheus").splitlines() if line.startswith("libra_table_locks{"))


def may_lose(first, second):
    """A procedure is never repeated, and no write runs again on a table that was replaced."""
    return first.kind.sql.startswith("CALL") or second.kind.sql.startswith(model.REPLACE)


def are_independent(first, second):
    return first.kind is second.kind is model.BACKFILL and first.q != second.q and first.is_dynamic and first.format != "hive"


def overlap(first_sql, second_sql, before_release):
    """Alice's statement is held until Bob's has ended or waits for hers. Returns both, whether hers was held, and whether his waited."""
    HOLD.touch()
    first = ALICE.submit(first_sql)
    wait_until("the first data file", lambda: HELD.exists() or has_ended(ALICE.current(first)), seconds=600)
    HOLD.unlink(missing_ok=True)
    was_held = HELD.exists()
    second = BOB.submit(second_sql)
    while not has_ended(second) and first["jobId"] not in second.get("waitingFor", {}).get("jobIds", []):
        second = BOB.current(second, wait=1)
    before_release()
    HELD.unlink(missing_ok=True)
    return [ALICE.ended(first), BOB.ended(second)], was_held, not has_ended(second)


def main():
    for schema in sorted(set(SCHEMAS.values())):
        ADMIN.sql(f"CREATE SCHEMA {schema}")
        # So a change of the owner takes no privilege away, and each order of two statements is allowed.
        for user in ("alice", "bob"):
            ADMIN.sql(f"GRANT OWN, SELECT, MODIFY, CREATE ON SCHEMA {schema} TO {user}")
    series = {format: Series(format) for format in FORMATS}
    # The limit ends a run whose option `--only` matches nothing.
    for format in itertools.islice(itertools.cycle(FORMATS), 1000 * SETUP["count"]):
        kinds, is_dynamic = series[format].draw()
        if re.search(SETUP["only"], f"{format}: {kinds[0][0].name} beside {kinds[1][0].name}"):
            series[format].run_pair(kinds, is_dynamic)
        has_found_all = SETUP["faultsToFind"] and all(counts[fault] for fault in SETUP["faultsToFind"])
        if counts["pairs"] >= SETUP["count"] or has_found_all:
            break
    # Without this check, a plug-in that fails all these reads would pass.
    if 2 * counts["reads with rows"] < counts["reads"]:
        broken.append("most reads beside a commit have failed")
    print(json.dumps({"counts": counts, "broken": broken}))


main()
