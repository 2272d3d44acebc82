"""Lets one step of a write fail, and compares `written` with the table. `mod.rs` starts this.

    main.py SETUP_AS_JSON

Prints a line for each failure, and at last one line of JSON with the counts and the broken guarantees.
"""

import collections
import dataclasses
import itertools
import json
import logging
import random
import re
import sys
import traceback
import warnings

import examples
from clients import INCOMPLETE, Bucket, Container, Libra, LocalFiles, data_files
from faults import Fault, Faults
from libra_kit import Hdfs

NO, UNKNOWN = "failures with `written: no`", "failures with `written: unknown`"
PLAIN, PARTITIONED = "(id INT, p INT) USING csv", "(id INT, p INT) USING csv PARTITIONED BY (p)"
HIVE, HIVE_PARTITIONED = "(id INT, p INT) STORED AS textfile", "(id INT) PARTITIONED BY (p INT) STORED AS textfile"
OLD_ROWS = [[0, 0], [0, 1]]
# An old partition and a new one.
NEW_ROWS, QUERY = [[1, 1], [1, 2]], "SELECT /*+ COALESCE(1) */ * FROM VALUES (1, 1), (1, 2) AS v(id, p)"


@dataclasses.dataclass(frozen=True)
class Write:
    name: str
    # The definition of the table. None if the write creates it.
    table: str
    # SQL, or a function of a PySpark session and the table's name.
    code: object
    # The old rows that stay. None for DDL, which adds no rows.
    kept: list = None


def overwrite_partitions(spark, table):
    spark.conf.set("spark.sql.sources.partitionOverwriteMode", "dynamic")
    spark.sql(QUERY).write.insertInto(table, overwrite=True)


WRITES = [
    Write("append", PLAIN, f"INSERT INTO {{table}} {QUERY}", OLD_ROWS),
    Write("append to partitions", PARTITIONED, f"INSERT INTO {{table}} {QUERY}", OLD_ROWS),
    Write("overwrite", PARTITIONED, f"INSERT OVERWRITE {{table}} {QUERY}", []),
    Write("dynamic overwrite of a DataFrame", PARTITIONED, overwrite_partitions, OLD_ROWS[:1]),
    Write("create as", None, f"CREATE TABLE {{table}} USING parquet PARTITIONED BY (p) AS {QUERY}", []),
    Write("Hive's overwrite", HIVE, f"INSERT OVERWRITE {{table}} {QUERY}", []),
    Write("Hive's append to partitions", HIVE_PARTITIONED, f"INSERT INTO {{table}} {QUERY}", OLD_ROWS),
]
DDL = [
    Write("create", None, f"CREATE TABLE {{table}} {PARTITIONED}"),
    Write("add partition", PARTITIONED, "ALTER TABLE {table} ADD PARTITION (p = 2)"),
    Write("drop partitions", PARTITIONED, "ALTER TABLE {table} DROP PARTITION (p = 0), PARTITION (p = 1)"),
    Write("add column", PLAIN, "ALTER TABLE {table} ADD COLUMN note STRING"),
    Write("drop", PLAIN, "DROP TABLE {table}"),
]


class Series:
    """One kind of write on one file system. Its table is made anew whenever a write has changed it."""

    numbers = itertools.count()

    def __init__(self, libra, faults, files, write):
        self.libra, self.faults, self.files, self.write = libra, faults, files, write
        self.name = f"{write.name} on {files.name}"
        self.before = None
        self.untried = []
        # How many of the first untried faults a full run must try.
        self.urgent = 0

    def prepare(self):
        if self.before is None:
            self.directory = f"t{next(self.numbers)}"
            self.table = f"{self.files.name}_tables.{self.directory}"
            if self.write.table:
                old = QUERY.replace("(1, 1), (1, 2)", "(0, 0), (0, 1)")
                self.libra.rows(f"CREATE TABLE {self.table} {self.write.table}", f"INSERT INTO {self.table} {old}")
            self.before = self.state()

    def state(self):
        """What a read gets, the partitions and the files."""
        rows = self.libra.read(self.table)
        has_partitions = rows is not None and "PARTITIONED" in (self.write.table or "PARTITIONED")
        # This fails for a table that CREATE TABLE AS has left without its partitions.
        partitions = self.libra.sql(f"SHOW PARTITIONS {self.table}").rows if has_partitions else []
        return rows, partitions, data_files(self.files, f"schema/{self.directory}")

    def run(self, fault):
        """Runs the write. Returns its end, its steps, the step that has failed, and a broken guarantee or None."""
        self.prepare()
        code = self.write.code
        self.faults.arm(fault)
        if callable(code):
            end = self.libra.pyspark(lambda spark: code(spark, self.table))
        else:
            end = self.libra.sql(code.format(table=self.table))
        steps, failed = self.faults.steps, self.faults.failed
        self.faults.arm(None)
        before, after = self.before, self.state()
        if after != before or end.written != "no":
            self.before = None
        return end, steps, failed, self.find_violation(fault, end, steps, before, after)

    def find_violation(self, fault, end, steps, before, after):
        if end.has_succeeded:
            has_its_effect = after != before if self.write.kept is None else after[0] == sorted(self.write.kept + NEW_ROWS)
            is_right = end.written == "yes" and has_its_effect
            return None if is_right else f"a success with `written: {end.written}` has left {after[0]}"
        if end.written == "no":
            return None if after == before else f"`written: no`, but {before} has become {after}"
        if end.written != "unknown":
            return f"a failure with `written: {end.written}`: {end.error:.300}"
        if self.write.kept is not None and "LIBRA_OUTCOME_UNKNOWN" not in end.error:
            return f"`written: unknown` with Spark's own error: {end.error:.300}"
        if self.write.kept is not None and after[0] not in (before[0], sorted(self.write.kept + NEW_ROWS), INCOMPLETE):
            return f"a read has got a part of the commit: {after[0]}"
        # Only a look at the files shows what Hive has done. `outcomes.md` has this limit.
        is_blind = "Hive" in self.write.name and fault.service == "files" and fault.lasts
        if after == before and not is_blind and not any(step.is_change for step in steps):
            return f"`written: unknown` before the first visible change: {end.error:.300}"
        return None

    def draw_faults(self, seed):
        """Runs the write once to learn its steps. Puts the faults in order: those of the commit come first."""
        end, steps, _, broken = self.run(None)
        assert end.has_succeeded and not broken, f"{self.name}: {end.error} {broken}"
        # For each round its faults, with a random rank.
        rounds = collections.defaultdict(dict)
        numbers = collections.Counter()
        # A commit begins by listing its job's directory.
        is_commit = lambda step: step.name == "list" and re.search(r"/_temporary/\d+$", step.paths[0])
        commit = 0 if self.write.kept is None else next(n for n, step in enumerate(steps) if is_commit(step))
        for index, step in enumerate(steps):
            # Libra's health checks add calls to the metastore. Each step has its own generator, so these calls change no other draw.
            rng = random.Random(f"{seed} {self.name} {step.name} {sum(it.name == step.name for it in steps[:index])}")
            kinds = [("before", True)] + [("after", True), ("after", False)] * step.is_change
            if step.service == "files":
                kinds += [("before", False)] + [("refused", False)] * step.is_change
            rng.shuffle(kinds)
            for turn, kind in enumerate(kinds):
                is_early = step.is_change or (turn == 0 and (index >= commit or rng.random() < 0.15))
                rounds[0 if is_early else turn + 1][Fault(step.service, numbers[step.series], *kind, step.series)] = rng.random()
            numbers[step.series] += 1
        for turn in sorted(rounds):
            self.untried += sorted(rounds[turn], key=rounds[turn].get)
        self.urgent = len(rounds[0])
        return len(steps)


def main():
    setup = json.loads(sys.argv[1])
    # PySpark prints the server's stack trace of each error.
    logging.disable()
    warnings.simplefilter("ignore")
    faults = Faults(setup["filesPort"], setup["proxyPort"], setup["metastore"])
    libra = Libra(setup["ready"])
    if "emulator" in setup:
        stores = [Container(setup["emulator"])]
    else:
        stores = [Bucket(setup["bucket"]) if "bucket" in setup else LocalFiles(setup["directory"])]
    fixed = examples.WITHOUT_HDFS
    if "hdfs" in setup:
        stores.append(Hdfs(setup["hdfs"], setup["webHdfs"]))
        fixed = examples.ON_HDFS
    for files in stores:
        libra.rows(f"CREATE SCHEMA {files.name}_tables LOCATION '{files.url}/schema'")
    counts, broken = collections.Counter(), []

    for example in fixed if setup["examples"] else []:
        try:
            example(libra, faults, stores[-1])
            counts["examples"] += 1
        except AssertionError:
            broken.append(f"{example.__name__}: {traceback.format_exc(limit=-2)}")
            print(broken[-1], flush=True)
        faults.arm(None)

    rng = random.Random(setup["seed"])
    is_sample = setup["short"] and not setup["only"]
    if is_sample:
        chosen = [(rng.choice(stores), write) for write in rng.sample(WRITES, 4)]
    else:
        chosen = list(itertools.product(stores, WRITES))
    if stores[0].name == LocalFiles.name:
        chosen += [(stores[0], write) for write in (rng.sample(DDL, 1) if is_sample else DDL)]
    chosen = [(files, write) for files, write in chosen if re.search(setup["only"], f"{write.name} on {files.name}")]
    all_series = [Series(libra, faults, files, write) for files, write in chosen]
    counts["steps of the writes"] = sum(series.draw_faults(setup["seed"]) for series in all_series)
    hit = set()
    print(sum(it.urgent for it in all_series), "faults in commits", flush=True)

    def goes_on(series):
        return series.untried and (counts[NO] < setup["count"] or not counts[UNKNOWN] or (series.urgent > 0 and not setup["short"]))

    while any(map(goes_on, all_series)):
        for series in filter(goes_on, all_series):
            fault = series.untried.pop(0)
            series.urgent -= 1
            end, _, failed, wrong = series.run(fault)
            if failed:
                hit.add((series.name, fault.series, fault.at))
                counts[f"faults of the {fault.service}, on {series.files.name}"] += 1
                counts["faults that a write has survived" if end.has_succeeded else f"failures with `written: {end.written}`"] += 1
            line = f"{series.name}, {fault} at {failed}: {wrong or end.written}"
            print(counts[NO], "BROKEN" * bool(wrong), line, flush=True)
            broken += [line] * bool(wrong)
    counts["steps that have got a fault"] = len(hit)
    libra.spark.stop()
    print(json.dumps({"counts": counts, "broken": broken}))


if __name__ == "__main__":
    main()
