"""Draws queries on the tables of `statements.py`. No value of a result depends on an order that SQL leaves open."""

import random

from result_cache import QUERIES

# The first value is Spark's default.
SETTINGS = {
    "spark.sql.ansi.enabled": ["true", "false"],
    "spark.sql.adaptive.enabled": ["true", "false"],
    "spark.sql.autoBroadcastJoinThreshold": ["10MB", "-1"],
    "spark.sql.join.preferSortMergeJoin": ["true", "false"],
    "spark.sql.codegen.wholeStage": ["true", "false"],
    "spark.sql.parquet.enableVectorizedReader": ["true", "false"],
    "spark.sql.session.timeZone": ["UTC", "Asia/Tokyo"],
    "spark.sql.sources.useV1SourceList": ["avro,csv,json,kafka,orc,parquet,text", "kafka"],
}
# The other queries of the check `result-cache` need its views, functions and variables.
PLAIN_QUERIES = [it for it in QUERIES if not any(name in it for name in ("shifted", "least_id", "own"))]
JOINS = ["", "", "LEFT", "RIGHT", "FULL"]
HINTS = ["", "", "", "/*+ BROADCAST(a) */", "/*+ BROADCAST(b) */", "/*+ MERGE(a) */", "/*+ SHUFFLE_HASH(b) */", "/*+ SHUFFLE_REPLICATE_NL(a) */"]
KEYS = ["a.i = b.i", "a.i = b.i", "a.s = b.s", "a.i <=> b.i", "a.i = b.i + 1 AND a.s <> b.s", "a.i < b.i"]


def draw_settings(rng):
    return {key: values[rng.random() < 0.25] for key, values in SETTINGS.items()}


def draw(rng, tables, count):
    """`tables` has pairs of a name and partition columns. Each shape comes twice, with other literals, so the second reuses its code."""
    queries = []
    while len(queries) < count:
        shape = rng.random()
        queries += [Query(random.Random(shape), rng, tables).whole() for _ in range(2)]
    return queries[:count]


class Query:
    """`rng` decides the shape, and `literals` the numbers in it."""

    def __init__(self, rng, literals, tables):
        self.rng, self.literals, self.tables = rng, literals, tables

    def number(self):
        return self.literals.randint(0, 5)

    def whole(self):
        if self.rng.random() < 0.1:
            return self.rng.choice(PLAIN_QUERIES) % self.rng.choice(self.tables)[0]
        rows = self.rows(self.rng.choice([1, 1, 2, 2, 3]))
        return self.rng.choice([
            rows,
            rows,
            f"SELECT * FROM ({rows}) ORDER BY i DESC, s",
            f"SELECT * FROM ({rows}) ORDER BY s, i LIMIT {self.number() + 1} OFFSET {self.number() // 3}",
            f"SELECT count(*), count(DISTINCT s), sum(i), avg(i), max(s) FROM ({rows})",
            # These can fail. All rows of the result reach them, so each plan has the error.
            f"SELECT 60 / (i - {self.number()}), s FROM ({rows})",
            f"SELECT CAST(i * {10 ** self.number()} AS TINYINT) FROM ({rows})",
        ])

    def table(self):
        name, partitions = self.rng.choice(self.tables)
        number = self.rng.choice(["id", f"id % {self.number() + 2}", f"nullif(id % 6, {self.number()})"])
        text = self.rng.choice(["v", "substr(v, -1)", *(f"string({it})" for it in partitions)])
        conditions = ["true", "true", f"id > {self.number()}", f"id <> {self.number()} AND id < {10 * self.number() + 5}.5"]
        conditions += [f"{it} IS NOT NULL" for it in partitions]
        conditions += [f"q = {self.number() % 2}"] * ("q" in partitions) + ["p = 'a'"] * ("p" in partitions)
        return f"SELECT {number} AS i, {text} AS s FROM {name} WHERE {self.rng.choice(conditions)}"

    def condition(self):
        one, other = self.number(), self.number()
        return self.rng.choice([
            f"a.i > {one}", f"a.i BETWEEN {one} AND {one + other}", f"a.i IN ({one}, {other}, NULL)", f"a.i <> {one} OR a.s IS NULL",
            f"double(a.i) <= {one}.5D", f"date_add(DATE '2025-01-01', int(a.i)) >= DATE '2025-01-0{one + 1}'", f"a.s NOT LIKE '%{one}'",
        ])

    def rows(self, depth):
        """A query with the columns i BIGINT and s STRING."""
        if depth == 0:
            return self.table()
        rng = self.rng
        a, b = f"({self.rows(depth - 1)})", f"({self.rows(rng.randrange(depth))})"
        on, test, hint, maybe_not = rng.choice(KEYS), self.condition(), rng.choice(HINTS), rng.choice(["", "NOT"])
        window = rng.choice(["rank()", "dense_rank()", "sum(i)", "count(*)"])
        return rng.choice([
            f"SELECT * FROM {a} a WHERE {test}",
            f"SELECT {hint} a.i, b.s FROM {a} a {rng.choice(JOINS)} JOIN {b} b ON {on}",
            f"SELECT {hint} b.i, a.s FROM {a} a {rng.choice(JOINS)} JOIN {b} b ON {on} AND ({test})",
            f"SELECT {hint} * FROM {a} a {rng.choice(['SEMI', 'ANTI'])} JOIN {b} b ON {on}",
            f"SELECT * FROM {a} a WHERE {maybe_not} EXISTS (SELECT 1 FROM {b} b WHERE {on}) {rng.choice(['AND', 'OR'])} ({test})",
            f"SELECT * FROM {a} a WHERE i {maybe_not} IN (SELECT i FROM {b})",
            f"SELECT (SELECT count(*) FROM {b} b WHERE a.s = b.s) AS i, s FROM {a} a",
            f"SELECT * FROM {a} WHERE i >= (SELECT min(i) + {self.number()} FROM {b})",
            f"{a} {rng.choice(['UNION ALL', 'UNION', 'EXCEPT', 'EXCEPT ALL', 'INTERSECT', 'INTERSECT ALL'])} {b}",
            f"SELECT {rng.choice(['max(i)', 'sum(i)', 'count(DISTINCT i)'])} AS i, s FROM {a} GROUP BY {rng.choice(['s', 's', 'ROLLUP (s)'])}",
            f"SELECT i, min(s) AS s FROM {a} GROUP BY i HAVING count(*) > {self.number() // 3}",
            f"SELECT bigint({window} OVER ({rng.choice(['', 'PARTITION BY s'])} ORDER BY i)) AS i, s FROM {a}",
            f"SELECT i, s FROM (SELECT *, rank() OVER (PARTITION BY s ORDER BY i) AS place FROM {a}) WHERE place <= {self.number() + 1}",
            f"SELECT * FROM {a} ORDER BY i, s LIMIT {self.number() + 2}",
            f"SELECT explode(array(i, i + {self.number()})) AS i, s FROM {a}",
            f"SELECT /*+ {rng.choice(['REPARTITION(3)', 'REPARTITION(s)', 'COALESCE(1)', 'REBALANCE'])} */ DISTINCT i, s FROM {a}",
            f"WITH c{depth} AS {a} SELECT a.i, b.s FROM c{depth} a JOIN c{depth} b ON {on}",
        ])
