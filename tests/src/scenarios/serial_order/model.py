"""The statements that the scenario draws, what each does to a table, and the check of a pair. It does no I/O.

A table has the columns `id`, `v` and `p`, and is partitioned by `p`.
"""

import dataclasses
import itertools
from collections.abc import Callable

FILES, LAKE = ("parquet", "hive"), ("delta", "iceberg")
FIRST_OWNER = "alice"
FIRST_ROWS = ((1, 1, 0), (2, 2, 0), (3, 3, 1), (4, 4, 1))


@dataclasses.dataclass(frozen=True)
class Table:
    # Sorted tuples (id, v, p).
    rows: tuple
    owner: str


@dataclasses.dataclass(frozen=True)
class Kind:
    name: str
    group: str
    # With the fields of a `Statement`, and {t} for the table.
    sql: str
    # Gets the statement and the rows before it, and returns the rows after it.
    effect: Callable = lambda _, rows: rows
    formats: tuple = FILES + LAKE
    # Only a statement that writes a data file can be held.
    writes_files: bool = True


@dataclasses.dataclass(frozen=True)
class Statement:
    kind: Kind
    format: str
    # Whether an overwrite replaces only the partitions for which it has rows.
    is_dynamic: bool
    # A number that no other statement has.
    n: int
    # One of the two partitions that have rows.
    q: int
    # The id of a row in that partition.
    k: int
    new_owner: str

    def sql(self, table):
        return self.kind.sql.format(t=table, **vars(self))

    def apply(self, table):
        owner = self.new_owner if self.kind.group == "owner" else table.owner
        return Table(tuple(sorted(self.kind.effect(self, list(table.rows)))), owner)

    def changed(self, row):
        """The row after the assignment `CHANGE`. Two such changes do not commute."""
        return row[0], (row[1] * 3 + self.n) % 100003, row[2]

    def overwrite(self, rows, new_rows):
        partitions = {p for _, _, p in new_rows}
        return [row for row in rows if self.is_dynamic and row[2] not in partitions] + new_rows

    def partition(self, rows):
        return [row for row in rows if row[2] == self.q]

    def other_partitions(self, rows):
        return [row for row in rows if row[2] != self.q]


def merge(statement, rows):
    merged = [statement.changed(row) if row[0] == statement.k else row for row in rows]
    return merged if any(row[0] == statement.k for row in rows) else [*rows, (statement.k, statement.n, statement.q)]


CHANGE = "(v * 3 + {n}) % 100003"
REPLACE = "CREATE OR REPLACE TABLE {t} USING {format} PARTITIONED BY (p) AS "
TWO_ROWS = "SELECT * FROM VALUES ({n}, 0, 0), ({n}, 0, 1) AS new(id, v, p)"
BACKFILL = Kind(
    "backfill", "reads its target", "INSERT OVERWRITE {t} SELECT id, " + CHANGE + ", p FROM {t} WHERE p = {q}",
    lambda it, rows: it.overwrite(rows, [it.changed(row) for row in it.partition(rows)]))
KINDS = [
    BACKFILL,
    Kind("compaction", "reads its target", "INSERT OVERWRITE {t} SELECT /*+ REBALANCE(p) */ * FROM {t}"),
    Kind("overwrite from a CTE", "reads its target",
         "WITH old AS (SELECT * FROM {t}) INSERT OVERWRITE {t} SELECT id, " + CHANGE + ", p FROM old",
         lambda it, rows: [it.changed(row) for row in rows]),
    Kind("copy of a partition", "reads its target", "INSERT OVERWRITE {t} SELECT id, v + {n}, 1 - p FROM {t} WHERE p = {q}",
         lambda it, rows: it.overwrite(rows, [(key, v + it.n, 1 - p) for key, v, p in it.partition(rows)])),
    Kind("overwrite from a subquery", "reads its target",
         "INSERT OVERWRITE {t} PARTITION (p = {q}) SELECT {n}, (SELECT int(count(*) + coalesce(sum(v), 0) % 1000) FROM {t})",
         lambda it, rows: [*it.other_partitions(rows), (it.n, len(rows) + sum(v for _, v, _ in rows) % 1000, it.q)]),
    Kind("blind overwrite", "replaces", "INSERT OVERWRITE {t} " + TWO_ROWS,
         lambda it, rows: it.overwrite(rows, [(it.n, 0, 0), (it.n, 0, 1)]), FILES),
    Kind("REPLACE from itself", "replaces", REPLACE + "SELECT id, " + CHANGE + " AS v, p FROM {t}",
         lambda it, rows: [it.changed(row) for row in rows], LAKE),
    Kind("blind REPLACE", "replaces", REPLACE + TWO_ROWS, lambda it, _: [(it.n, 0, 0), (it.n, 0, 1)], LAKE),
    Kind("UPDATE", "changes rows", "UPDATE {t} SET v = " + CHANGE + " WHERE p = {q}",
         lambda it, rows: it.other_partitions(rows) + [it.changed(row) for row in it.partition(rows)], LAKE),
    Kind("MERGE", "changes rows",
         "MERGE INTO {t} USING (SELECT {k} AS key) ON id = key WHEN MATCHED THEN UPDATE SET v = " + CHANGE
         + " WHEN NOT MATCHED THEN INSERT (id, v, p) VALUES ({k}, {n}, {q})", merge, LAKE),
    Kind("DELETE", "changes rows", "DELETE FROM {t} WHERE id = {k}", lambda it, rows: [row for row in rows if row[0] != it.k], LAKE),
    Kind("DELETE of a partition", "changes rows", "DELETE FROM {t} WHERE p = {q}", Statement.other_partitions, LAKE, False),
    Kind("DROP PARTITION", "changes rows", "ALTER TABLE {t} DROP IF EXISTS PARTITION (p = {q})", Statement.other_partitions, FILES, False),
    Kind("append", "appends", "INSERT INTO {t} VALUES ({n}, 0, {q})", lambda it, rows: [*rows, (it.n, 0, it.q)]),
    Kind("append to more partitions", "appends", "INSERT INTO {t} VALUES ({n}, 0, 0), ({n}, 0, 1), ({n}, 0, 2)",
         lambda it, rows: rows + [(it.n, 0, p) for p in range(3)]),
    Kind("append that reads its target", "appends", "INSERT INTO {t} SELECT {n}, int(count(*)), {q} FROM {t}",
         lambda it, rows: [*rows, (it.n, len(rows), it.q)]),
    Kind("OPTIMIZE", "maintains", "OPTIMIZE {t} ZORDER BY (id)", formats=("delta",)),
    Kind("rewrite_data_files", "maintains", "CALL ice.system.rewrite_data_files('{t}', options => map('rewrite-all', 'true'))",
         formats=("iceberg",)),
    Kind("REPAIR TABLE", "maintains", "REPAIR TABLE {t}", formats=FILES, writes_files=False),
    Kind("OWNER TO", "owner", "ALTER TABLE {t} OWNER TO {new_owner}", writes_files=False),
]


def serial_histories(before, outcomes):
    """For each serial order, the tables from before its first statement to after its last.

    `outcomes` has pairs of a statement and its `written`.
    """
    choices = [{"yes": [[statement]], "no": [[]], "unknown": [[statement], []]}[written] for statement, written in outcomes]
    for chosen in itertools.product(*choices):
        for order in itertools.permutations(itertools.chain(*chosen)):
            yield list(itertools.accumulate(order, lambda table, statement: statement.apply(table), initial=before))


def are_whole(reads, before, outcomes, after):
    """Whether one serial order that leaves `after` passes through the rows of each read."""
    histories = (it for it in serial_histories(before, outcomes) if it[-1].rows == after.rows)
    return any(set(reads) <= {table.rows for table in history} for history in histories)


def violation(before, outcomes, after):
    """Says what no serial order explains: "rows" or "owner". None if one explains the table."""
    possible = {history[-1] for history in serial_histories(before, outcomes)}
    if after in possible:
        return None
    return "owner" if after.rows in {it.rows for it in possible} else "rows"
