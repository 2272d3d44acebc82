"""The cases that read and write. The user is `analyst`, who has privileges through a group."""

import io
import os
import random
import re
from contextlib import redirect_stdout
from statistics import median

from data import COMMITS, FILE, FILES, IDS, LARGE, MANY_PARTITIONS, PARTITIONS
from host import figure, scaled
from libra_kit import equal
from measure import CATALOG_CALLS, CLASSES, COMMIT, CPU, FILE_CALLS, LISTINGS, TASKS, TIME, Measure, turns
from pyarrow import parquet
from pyspark.sql.connect.functions import col
from servers import libra, plain, rows, sessions, thrift_server

# All files are equal, so a LIMIT has the same rows whichever file it reads.
FIRST_ROWS = [(it,) for it in IDS[:9]]
# The limit for the elapsed time of work that the peer does from memory, or without a cluster's registry.
MAX_WAIT_RATIO = 1.4


def limit_of(table):
    return f"SELECT id FROM {table} LIMIT 9"


def shown(session, sql):
    """Like `rows`, for one column of numbers. In Spark 4.1, `collect()` of a LIMIT runs all tasks of the scan, and `show()` only one."""
    with redirect_stdout(io.StringIO()) as printed:
        session.sql(sql).show()
    return [(int(it),) for it in re.findall(r"\d+", printed.getvalue())]


def join():
    sql = "SELECT c.id, count(*), sum(o.id) FROM large.orders o JOIN large.customers c ON o.id = c.id GROUP BY c.id ORDER BY c.id"
    expected = [(it, 2, 2 * it) for it in IDS]
    servers = [thrift_server(), libra()]

    def run(connection):
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall()

    for server in servers * len(turns(7)):
        with server.thrift() as connection:
            run(connection)
    login, query = Measure("a new Thrift connection", TIME), Measure("a known join in a new connection", TIME, CPU, CLASSES)
    for server in servers * len(turns(7)):
        with login.take(server, server.thrift) as connection:
            query.take(server, lambda: run(connection), expected)
    login.ratio(TIME, at_most=MAX_WAIT_RATIO, peer="thrift-server")
    query.maximum(CLASSES, at_most=0)
    query.ratio(TIME, at_most=1, peer="thrift-server")
    query.ratio(CPU, peer="thrift-server")


def tasks():
    def run(session, count):
        equal(rows(session, f"SELECT sum(id) FROM range(0, {count}, 1, {count})"), [(sum(range(count)),)])

    count = scaled(5_000)
    job = Measure(f"a job of {count:,} tasks", TIME, CPU, TASKS)
    with sessions(plain(), libra()) as both:
        for session in both.values():
            run(session, count // 5)
        for _ in turns(1):
            for server, session in both.items():
                job.take(server, lambda: run(session, count))
                assert min(job.values(TASKS, server.name)) >= count
    job.ratio(CPU, at_most=1.2)


def with_column():
    def run(session, steps):
        frame = session.table("large.customers")
        for step in range(1, steps + 1):
            frame = frame.withColumn(f"c{step}", col("id") + step)
            # Libraries look at the schema on the way.
            if step % 20 == 0:
                equal(len(frame.schema), step + 1)
        equal(sorted(map(tuple, frame.collect())), [tuple(range(it, it + steps + 1)) for it in IDS])

    steps = scaled(200)
    chain = Measure(f"{steps} withColumn steps", TIME, CPU, CATALOG_CALLS)
    for server in (plain(), libra()):
        with server.session() as session:
            run(session, steps // 2)
    for _ in turns(1):
        with sessions(plain(), libra()) as both:
            for server, session in both.items():
                rows(session, "SELECT 1")
                chain.take(server, lambda: run(session, steps))
    chain.ratio(CPU, at_most=1.2)
    chain.ratio(TIME)


def limit():
    sql = limit_of("large.months")
    union = limit_of(f"({' UNION ALL '.join(['SELECT id FROM large.months'] * 4)})")
    once = Measure(f"a repeated LIMIT on {PARTITIONS} partitions", TIME, CPU, LISTINGS)
    four_times = Measure("a LIMIT that names this table 4 times", CPU, LISTINGS)
    with sessions(plain(), libra()) as both:
        for session in both.values():
            for warm_up in [union] + [sql] * 5:
                shown(session, warm_up)
        for _ in turns(5):
            for server, session in both.items():
                once.take(server, lambda: shown(session, sql), FIRST_ROWS, repeats=3)
                four_times.take(server, lambda: shown(session, union), FIRST_ROWS)
        check_reads_are_fresh(both[libra()])
    once.ratio(CPU, at_most=1.5)
    once.ratio(TIME, at_most=MAX_WAIT_RATIO)
    once.maximum(LISTINGS, at_most=1)
    four_times.ratio(CPU)
    four_times.maximum(LISTINGS, at_most=1)


def check_reads_are_fresh(session):
    file = LARGE / "months/day=0/foreign.parquet"
    try:
        os.link(FILE, file)
        equal(len(rows(session, "SELECT id FROM large.months WHERE day = 0")), 2 * len(IDS), "rows after another program's write")
    finally:
        file.unlink()


def first_query():
    sql, shared = limit_of("large.years"), "libra with known writers"
    query = Measure(f"a new session's first query on {MANY_PARTITIONS:,} partitions", TIME, CPU, FILE_CALLS)
    with sessions(plain(), libra()) as both:
        for session in both.values():
            shown(session, limit_of("large.months"))
            # Otherwise the first side would warm up the metastore for the second.
            rows(session, "SELECT id FROM large.years WHERE day % 10000 = 0")
    for _ in turns(2):
        with sessions(plain(), libra()) as both:
            for server, session in both.items():
                query.take(server, lambda: shown(session, sql), FIRST_ROWS)
        with libra().setting("tables.writers", "plugin", afterwards="any"), libra().session() as other, libra().session() as session:
            # Spark learns of the setting with a statement.
            shown(other, limit_of("large.customers"))
            shown(other, sql)
            query.take(libra(), lambda: shown(session, sql), FIRST_ROWS, side=shared)
    query.ratio(TIME, at_most=0.25)
    query.ratio(TIME, at_most=0.1, side=shared)
    query.ratio(CPU)


def commit():
    def overwrite(server, value, partitions):
        rows(both[server], f"INSERT OVERWRITE large.target_{server.name} SELECT {value}, int(id) FROM range(0, {partitions}, 1, 2)")

    with sessions(plain(), libra()) as both:
        for server, session in both.items():
            session.conf.set("spark.sql.sources.partitionOverwriteMode", "dynamic")
            overwrite(server, 0, PARTITIONS // 5)
        for mode, count in {"dynamic": 2, "static": 1}.items():
            write = Measure(f"a {mode} overwrite of {PARTITIONS} partitions", COMMIT, TIME, FILE_CALLS, CATALOG_CALLS)
            for _ in turns(count):
                value = random.randrange(1 << 30)
                for server, session in both.items():
                    session.conf.set("spark.sql.sources.partitionOverwriteMode", mode)
                    write.take(server, lambda: overwrite(server, value, PARTITIONS))
                    stored = parquet.read_table(LARGE / f"target_{server.name}").to_pylist()
                    equal(sorted((it["day"], it["id"]) for it in stored), [(day, value) for day in range(PARTITIONS)], server.name)
                    equal(len(rows(session, f"SHOW PARTITIONS large.target_{server.name}")), PARTITIONS, server.name)
            write.ratio(COMMIT, at_most=0.3)
            write.ratio(TIME)


def cache_hit():
    sql, api = limit_of("large.files"), libra().rest()

    def hit():
        statement = api.run(sql)
        assert statement.get("cache", {}).get("hit"), statement
        return list(map(tuple, api.rows_of(statement)))

    query = Measure(f"a cache hit on {FILES:,} files", TIME, CPU, FILE_CALLS)
    with libra().setting("results.cache", "true", afterwards="false"), plain().session() as session:
        shown(session, sql)
        api.sql(sql)
        for _ in turns(3):
            query.take(plain(), lambda: shown(session, sql), FIRST_ROWS)
            query.take(libra(), hit, FIRST_ROWS)
    # Not the worst turn: the periodic health check of Iceberg's catalog makes file calls too.
    figure(f"{query.name}, {FILE_CALLS}, libra", median(query.values(FILE_CALLS, "libra")), at_most=20)
    query.ratio(TIME)


def table_format(name, table):
    # Only one file is read, so that the scan does not hide the cost of the metadata.
    sql, expected = f"SELECT sum(id) FROM {table} WHERE day = 7", [(sum(IDS),)]
    insert = f"INSERT INTO {table} VALUES (1, -1)"
    repeated, first, write = (
        Measure(f"{name} with {COMMITS:,} commits, {it}", TIME, CPU, FILE_CALLS)
        for it in ("a repeated query", "a new session's first query", "an INSERT")
    )
    with sessions(plain(), libra()) as both:
        for session in [*both.values()] * 3:
            rows(session, sql)
        for _ in turns(3):
            for server, session in both.items():
                repeated.take(server, lambda: rows(session, sql), expected, repeats=3)
        repeated.ratio(CPU, at_most=1.2)
        repeated.ratio(TIME, at_most=MAX_WAIT_RATIO)
        for _ in turns(3):
            for server in both:
                with server.session() as session:
                    first.take(server, lambda: rows(session, sql), expected)
        first.ratio(CPU, at_most=1.2)
        for session in both.values():
            rows(session, insert)
        for _ in turns(3):
            for server, session in both.items():
                write.take(server, lambda: rows(session, insert))
        equal(rows(both[libra()], f"SELECT sum(id) FROM {table} WHERE day = -1"), [(2 + 2 * len(turns(3)),)], "inserted rows")
        write.ratio(CPU, at_most=1.2)


def delta():
    table_format("Delta", "large.delta")


def iceberg():
    table_format("Iceberg", "ice.large.iceberg")
