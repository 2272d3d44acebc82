"""The cases. Each side runs the same texts in three runs, in turns. A ratio is the median of the three ratios."""

import itertools
import random
import re
import subprocess
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

import duckdb
from libra_kit import dashboard, equal
from libra_kit.benchmark import OPTIONS, REPOSITORY, ask, figure
from libra_kit.rows import are_close, unmatched
from pyspark.errors import PySparkException
from sites import dashboard_files

RUNS = 3
CPU, WITH_JIT, TIME = "processor time", "processor time with the JIT", "elapsed time"
# The default of `spark.libra.smallQueries.budget`.
BUDGET_MS = 1000


class Runs:
    """What a query has cost each side, in each run."""

    def __init__(self, name):
        self.name, self.samples = name, {}

    def take(self, server, count, action, side=None):
        """Measures an action that runs `count` queries, and returns its result."""
        server.wait_until_idle()
        cpu, jit, began = server.cpu_ms(), server.jit_ms(), time.monotonic()
        result = action()
        elapsed = 1000 * (time.monotonic() - began)
        server.wait_until_idle()
        cpu, jit = server.cpu_ms() - cpu, server.jit_ms() - jit
        for quantity, total in {CPU: cpu, WITH_JIT: cpu + jit, TIME: elapsed}.items():
            self.add(quantity, side or server.name, total / count)
        return result

    def add(self, quantity, side, value):
        self.samples.setdefault((quantity, side), []).append(value)
        ask("row", measure=f"{self.name}, {quantity} of a query", side=side, value=value, unit="ms")

    def ratio(self, quantity, at_most=None, side="libra", peer="plain", allowance_ms=0):
        ours, theirs = self.samples[quantity, side], self.samples[quantity, peer]
        both = f"{side} {median(ours):.0f} to {peer} {median(theirs):.0f}{f' + {allowance_ms}' if allowance_ms else ''} ms"
        figure(f"{self.name}, {quantity}, {both}", median(one / (other + allowance_ms) for one, other in zip(ours, theirs)), at_most=at_most)


def outcome(session, sql):
    """The rows, or the class of the error."""
    try:
        return [tuple(row) for row in session.sql(sql).collect()]
    except PySparkException as error:
        # At a tiny scale, one query of TPC-DS divides by zero.
        if "[DIVIDE_BY_ZERO]" not in str(error):
            raise
        return [("DIVIDE_BY_ZERO",)]


def run_all(sessions, queries):
    """Deals the queries to the sessions, which work at the same time. Returns the outcome of each text."""

    def work(number):
        return {sql: outcome(sessions[number], sql) for sql in queries[number :: len(sessions)]}

    with ThreadPoolExecutor(len(sessions)) as threads:
        return {sql: rows for share in threads.map(work, range(len(sessions))) for sql, rows in share.items()}


def compare(name, site, schema_of, warm_up, batches, at_most, clients=1, has_ties=False):
    """Measures each batch of queries on both sides, and checks the rows. Returns the `Runs`, and the rows of each text."""
    sessions = {server: [server.session(schema_of(server)) for _ in range(clients)] for server in site.sides}
    for server in site.sides:
        run_all(sessions[server], warm_up)
    runs, small_before, all_rows = Runs(name), site.libra.rest().count_small_queries(), {}
    for queries in batches:
        theirs, ours = (runs.take(server, len(queries), lambda: run_all(sessions[server], queries)) for server in site.sides)
        for sql in queries:
            is_equal = are_close(ours[sql], theirs[sql]) or (has_ties and unmatched(ours[sql], theirs[sql]) == ([], []))
            assert is_equal, (
                f"{sql}\nhas other rows or another order; only in Libra and only in plain Spark: {unmatched(ours[sql], theirs[sql])!s:.2000}"
            )
        all_rows |= ours
    runs.ratio(CPU, at_most)
    runs.ratio(WITH_JIT)
    runs.ratio(TIME)
    figure(f"{name}, small queries among {sum(map(len, batches))}", site.libra.rest().count_small_queries() - small_before)
    for session in itertools.chain(*sessions.values()):
        session.stop()
    return runs, all_rows


def next_rounds(site, rounds):
    return list(itertools.islice(site.queries, rounds * len(dashboard.QUERIES)))


def compare_dashboard(name, site, at_most, schema_of=None, clients=1, warm_up_rounds=OPTIONS.warm_up):
    rounds = OPTIONS.rounds * min(clients, 2)
    warm_up, batches = next_rounds(site, warm_up_rounds), [next_rounds(site, rounds) for _ in range(RUNS)]
    return batches, *compare(f"dashboard {name}", site, schema_of or site.dashboard, warm_up, batches, at_most, clients)


def one_client(site):
    """Most of a small query is Spark's planner, which a new JVM still interprets. The limit is for a server that has run for a while."""
    compare_dashboard("on Parquet, 1 client, in a new JVM", site, None)
    batches, runs, rows = compare_dashboard("on Parquet, 1 client", site, 0.4, warm_up_rounds=6 * OPTIONS.warm_up)
    with duckdb.connect(config={"threads": 2}) as database:
        for table in dashboard.ROWS:
            database.sql(f"CREATE VIEW {table} AS FROM read_parquet('{dashboard_files()}/{table}/**/*.parquet', hive_partitioning = true)")
        for sql in next_rounds(site, OPTIONS.warm_up):
            database.sql(sql).fetchall()
        for queries in batches:
            before = time.process_time()
            theirs = [database.sql(sql).fetchall() for sql in queries]
            runs.add(CPU, "DuckDB", 1000 * (time.process_time() - before) / len(queries))
            equal([sql for sql, it in zip(queries, theirs) if not are_close(it, rows[sql])], [], "queries with other rows in DuckDB")
    runs.ratio(CPU, side="DuckDB")


def eight_clients(site):
    compare_dashboard("on Parquet, 8 clients", site, 0.4, clients=8)


def executors(site):
    compare_dashboard("with a separate executor", site, 0.45)


def object_store(site):
    compare_dashboard("with a separate executor, a Hive metastore and MinIO", site, None)


def compare_table_format(site, format, schema, at_most):
    """Each side writes its own copy of the tables, so that both are equally warm."""
    for server in site.sides:
        source = f"spark_catalog.{site.dashboard(server)}"
        layouts = dict.fromkeys(dashboard.ROWS, "") | {"sales": "PARTITIONED BY (month)"}
        server.create_schema(schema, [f"CREATE TABLE {it} USING {format} {layout} AS TABLE {source}.{it}" for it, layout in layouts.items()])
    compare_dashboard(f"on {format.title()}", site, at_most, lambda _: schema)


def delta(site):
    compare_table_format(site, "delta", "shop_delta", 0.35)


def iceberg(site):
    compare_table_format(site, "iceberg", "ice.shop", 0.8)


def compare_first_runs(name, site, schema, scale, at_most, is_small=True):
    """Each run has another third of the queries, so each query runs only once on a server."""
    directory = Path(subprocess.check_output([REPOSITORY / f"tests/{schema}.sh", scale], text=True).strip())
    files = sorted(directory.glob("q*.sql"), key=lambda it: (int(re.search(r"\d+", it.stem)[0]), it.stem))[:: OPTIONS.each]
    queries = [it.read_text().strip().rstrip(";") for it in files]
    for server in site.sides:
        server.create_schema(schema, [f"CREATE TABLE {it.stem} USING parquet LOCATION '{it}'" for it in directory.glob("*.parquet")])
    warm_up = next_rounds(site, 1 if site.schemas else OPTIONS.warm_up)
    for server in site.sides:
        session = server.session(site.dashboard(server))
        # The warm-up must take the path that is measured.
        session.conf.set("spark.libra.smallQueries.enabled", is_small)
        run_all([session], warm_up)
        session.stop()
    compare(name, site, lambda _: schema, [], [queries[run::RUNS] for run in range(RUNS)], at_most, has_ties=True)


def tpcds(site):
    compare_first_runs("TPC-DS at scale 0.03, first runs", site, "tpcds", "0.03", 0.7)


def tpch(site):
    compare_first_runs("TPC-H at scale 1, first runs", site, "tpch", "1", 1.05, is_small=False)


def gives_up(site):
    """A table of 10^4 rows explodes in a join with itself. Each run has another shape, because the plug-in remembers those that gave up."""
    schema, runs = site.dashboard(site.libra), Runs("a query that gives up")
    sessions = {side: site.libra.rest({"X-Libra-Client-Session": str(uuid.uuid4())}) for side in ("path off", "path on")}
    for api in sessions.values():
        api.sql(f"USE {schema}")
    sessions["path off"].sql("SET spark.libra.smallQueries.enabled = false")
    for number, function in enumerate(["count", "sum", "min", "max"]):
        sql = f"SELECT {function}(length(concat(a.name, b.name))) FROM customers a JOIN customers b ON a.segment = b.segment"
        # The first shape is the warm-up.
        off, on = (runs.take(site.libra, 1, lambda: api.run(sql), side) if number else api.run(sql) for side, api in sessions.items())
        api = sessions["path on"]
        equal(api.rows_of(on), api.rows_of(off), sql)
        path = api.path_of(on)
        assert "has given up" in path.get("reason", ""), f"the query has not given up: {path}"
    for quantity in (CPU, TIME):
        runs.ratio(quantity, 1, side="path on", peer="path off", allowance_ms=2 * BUDGET_MS)


def different_shapes():
    """Yields small queries on the small tables. They differ in more than their literals, so nearly each has new code."""
    rng = random.Random(1)

    def number(columns, depth=2):
        return f"({number(columns, depth - 1)} {rng.choice('+-')} {number(columns, rng.randrange(depth))})" if depth else rng.choice(columns)

    for serial in itertools.count():
        columns = ["c.id", "c.age", "length(c.name)", "ascii(c.country)"]
        source = rng.choice(["customers c"] * 3 + ["customers c JOIN products p ON c.id = p.id"])
        function, key = rng.choice(["min", "max", "sum", "count", "avg"]), rng.choice(["country", "segment", "age"])
        yield f"SELECT {key}, {function}({number(columns)}) AS v{serial} FROM {source} WHERE {number(columns)} < {serial} GROUP BY {key}"


def heap_mb(jvm):
    """The live objects after a full collection. Spark's cleaner frees more after the first one."""
    subprocess.run(["jcmd", str(jvm.pid), "GC.run"], check=True, stdout=subprocess.DEVNULL)
    time.sleep(2)
    return int(subprocess.check_output(["jcmd", str(jvm.pid), "GC.class_histogram"], text=True).split()[-1]) / 1e6


def heap(site):
    """Spark's records of the last 1,000 jobs and the cache of 2,000 classes fill up in the first half."""
    server, steps, shapes = site.libra, 10, different_shapes()
    sessions = [server.session(site.dashboard(server)) for _ in range(2)]
    count, small_before, heaps = OPTIONS.heap_queries // steps, server.rest().count_small_queries(), []
    for step in range(1, steps + 1):
        run_all(sessions, list(itertools.islice(shapes, count)))
        heaps.append(heap_mb(server.jvms[0]))
        ask("row", measure=f"heap after {step * count} queries", side="libra", value=heaps[-1], unit="MB")
    for session in sessions:
        session.stop()
    middle, last, small = heaps[steps // 2 - 1], heaps[-1], server.rest().count_small_queries() - small_before
    figure(f"the driver's heap, {last:.0f} MB after {steps * count} queries to {middle:.0f} MB after half of them", last / middle, at_most=1.05)
    figure(f"the driver's heap, small queries among {steps * count}", small)
    assert small >= 0.9 * steps * count, "too few queries have taken the small path"
