"""Measures for `libra-bench insights`. After the arguments of `libra_kit.users`: the number of repeats, and a file for the durations."""

import json
import sys
import time
from contextlib import contextmanager, nullcontext

from libra_kit import equal, run_cases, wait_until
from libra_kit.users import api

REPEATS, OUTPUT = int(sys.argv[5]), sys.argv[6]
admin, bob = api("admin"), api("bob")
TABLES = {
    "customers": "AS SELECT id, id % 7 AS region FROM range(0, 100000, 1, 2)",
    "orders": "AS SELECT id, if(id % 10 > 0, 7, id DIV 10 % 100000) AS customer, id % 97 AS price FROM range(0, 6000000, 1, 2)",
    "events": "PARTITIONED BY (day) AS SELECT id AS second, string(id) AS page, id DIV 86400 AS day FROM range(0, 30 * 86400, 1, 2)",
    "clicks": "OPTIONS (maxRecordsPerFile 20) AS SELECT id, id % 20 AS page FROM range(0, 50000, 1, 2)",
    "compacted": "AS SELECT /*+ REBALANCE */ * FROM clicks",
    "totals": "PARTITIONED BY (day) AS SELECT '' AS total, 0 AS day",
}
HEALTHY = [
    "SELECT 1",
    "SELECT * FROM events LIMIT 10",
    "SELECT * FROM orders WHERE id = 4711",
    "SELECT customer, sum(price) AS total FROM orders GROUP BY customer ORDER BY total DESC LIMIT 5",
    "SELECT region, sum(price) FROM orders JOIN customers c ON customer = c.id GROUP BY region",
    "SELECT /*+ MERGE(e) */ count(*) FROM events e JOIN orders ON second = id WHERE day < 5 AND id < 500000",
    "SELECT max(place) FROM (SELECT rank() OVER (PARTITION BY price ORDER BY id) AS place FROM orders WHERE id % 10 = 0)",
    "SELECT day, max(hash(sha2(page, 256))) FROM events WHERE day >= 10 GROUP BY day",
    "SELECT count(*) FROM orders WHERE price > (SELECT avg(price) FROM orders)",
    "INSERT OVERWRITE totals PARTITION (day = 0) SELECT string(id) FROM orders WHERE price < 30",
]
SLEEP = "java_method('java.lang.Thread', 'sleep', 4000L)"


def profile(statement, user=admin):
    # Libra keeps a profile when its numbers are final. For a short statement, which is not kept, the usage must do.
    wait_until("the usage", lambda: user.current(statement).get("usage"))
    if statement["executionTimeMs"] >= 1000:
        wait_until("the kept profile", lambda: 'class="verdict"' in user.page(f"/statements/{statement['jobId']}"))
    return user.call("GET", f"statements/{statement['jobId']}/profile")


def variant(sql, around=nullcontext, **fields):
    """Returns a function that runs the statement, and returns it with its duration in milliseconds."""

    def run():
        with around():
            began = time.monotonic()
            return admin.run(sql, cache=False, **fields), 1000 * (time.monotonic() - began)

    return run


def settings(values):
    @contextmanager
    def around():
        for key, value in values.items():
            admin.sql(f"SET spark.sql.{key} = {value}")
        yield
        for key in values:
            admin.sql(f"RESET spark.sql.{key}")

    return around


def beside(sql, **fields):
    @contextmanager
    def around():
        other = admin.submit(sql, **fields)
        wait_until("a task of the other statement", lambda: admin.current(other).get("usage"))
        yield
        admin.rows_of(other)

    return around


def the_advice_is_followed(kind, words, before, after):
    for _ in range(REPEATS):
        # The new form runs first, so that it gains nothing from a warmer JVM.
        (fast, after_ms), (slow, before_ms) = after(), before()
        equal(sorted(admin.rows_of(fast)), sorted(admin.rows_of(slow)), "the rows")
        with open(OUTPUT, "a") as output:
            for side, ms in ("before", before_ms), ("after", after_ms):
                print(json.dumps({"measure": kind, "side": side, "ms": ms}), file=output)
    found, remaining = profile(slow)["insights"], profile(fast)["insights"]
    print(slow["jobId"], found)
    assert any(it["kind"] == kind and words in it["advice"] for it in found), profile(slow)
    assert all(it["kind"] != kind for it in remaining), remaining


def slow_queries():
    """Each kind, the words of the advice that is followed, and the statement before and after."""
    join = "SELECT {} region, sum(price) FROM orders LEFT JOIN customers c ON customer = c.id GROUP BY region"
    # As for a table beyond the threshold.
    large = settings({"autoBroadcastJoinThreshold": -1, "adaptive.coalescePartitions.enabled": False})
    yield "skew", "BROADCAST", variant(join.format(""), large), variant(join.format("/*+ BROADCAST(c) */"), large)

    groups = "SELECT max(total) FROM (SELECT sum(price) AS total FROM (SELECT * FROM orders DISTRIBUTE BY id) GROUP BY id)"
    smaller = settings({"shuffle.partitions": 32, "adaptive.advisoryPartitionSizeInBytes": "1m"})
    yield "spill", "shuffle.partitions", variant(groups), variant(groups, smaller)

    yield "small-files", "REBALANCE", variant("SELECT sum(id) FROM clicks"), variant("SELECT sum(id) FROM compacted")

    one_day = "SELECT count(*) FROM events WHERE from_unixtime(second) LIKE '1970-01-08%'"
    yield "all-partitions", "`day`", variant(one_day), variant(f"{one_day} AND day BETWEEN 6 AND 8")

    pairs = "SELECT sum(b.id) FROM compacted a JOIN {} b ON a.page = b.page"
    sums = "(SELECT page, sum(id) AS id FROM compacted GROUP BY page)"
    yield "exploding-join", "aggregate one side", variant(pairs.format("compacted")), variant(pairs.format(sums))

    unions = " UNION ALL ".join(f"SELECT * FROM customers WHERE id = {id}" for id in range(80))
    yield "planning", "fewer unions", variant(unions), variant("SELECT * FROM customers WHERE id < 80")

    short = "SELECT count(*) FROM customers"
    full = beside(f"SELECT {SLEEP}", pool="low-priority")
    yield "queue-wait", "another one", variant(short, full, pool="low-priority"), variant(short, full)

    busy = beside(f"SELECT {SLEEP} FROM range(0, 2, 1, 2)")
    yield "core-wait", "reserved cores", variant(short, busy), variant(short, busy, pool="interactive")

    whole, part = "INSERT OVERWRITE totals SELECT {1}, {0}", "INSERT OVERWRITE totals PARTITION (day = {0}) SELECT {1}"
    yield "lock-wait", "name its partition", *(variant(it.format(1, "''"), beside(it.format(2, SLEEP))) for it in (whole, part))


def create_tables():
    for name, definition in TABLES.items():
        admin.sql(f"CREATE TABLE {name} USING parquet {definition}")
    admin.call("PATCH", "pools/low-priority", {"maxRunning": 1})


def healthy_queries_get_no_insight():
    statements = [admin.run(sql, cache=False) for sql in HEALTHY]
    print("healthy queries, ms:", [it["executionTimeMs"] for it in statements])
    for sql, statement in zip(HEALTHY, statements):
        admin.rows_of(statement)
        equal(profile(statement)["insights"], [], sql)


def a_reader_learns_about_files_until_a_policy_applies():
    admin.sql("GRANT SELECT ON clicks TO bob")
    bob.rows_of(statement := bob.run("SELECT min(id) FROM clicks"))
    wait_until("the advice for a reader", lambda: "covers 2,500 files" in str(profile(statement, bob)), 30)
    admin.sql("CREATE POLICY even ON clicks ROW FILTER (id % 2 = 0)")
    bob.rows_of(statement := bob.run("SELECT max(id) FROM clicks"))
    shown = profile(statement, bob)
    assert shown["insights"] == [] and "A policy applies" in shown["slowestStep"] and "files" not in str(shown), shown


run_cases([
    create_tables,
    *((the_advice_is_followed, *it) for it in slow_queries()),
    healthy_queries_get_no_insight,
    a_reader_learns_about_files_until_a_policy_applies,
])
