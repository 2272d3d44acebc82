"""What user B gets while user A keeps the server busy. Nobody names a pool."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from statistics import median
from threading import Event, Timer

import data
from figures import quantile, ratio, rows, scaled
from libra_kit import equal, has_ended, wait_until
from libra_kit.benchmark import figure
from servers import ADMIN, OPEN_CORES, epoch_seconds, libra

LONG_STATEMENTS, LONG_TASK_SECONDS = 30, 40
SMALL_QUERIES, DELTA_WRITES, WARM_UP_QUERIES = scaled(20), scaled(4), scaled(40)
FLOODING_THREADS = 16
# The processor time after which a small query gives up.
BUDGET_SECONDS = 1.0
# After this wait of B, the benchmark cancels A's statements, and ends the case.
PATIENCE_SECONDS = 15


class Starved(Exception):
    """B got its answer only because A's statements were cancelled."""


@contextmanager
def long_statements(count, tasks, seconds, user="a"):
    """Yields a user's statements once they occupy the cores. Cancels all statements at the end."""
    api = libra().api(user)
    try:
        statements = [api.submit(data.long_statement(tasks, seconds)) for _ in range(count)]
        wait_until("the long statements occupy the cores", lambda: libra().spark.running_tasks() >= OPEN_CORES)
        yield statements
    finally:
        libra().cancel_all()


@contextmanager
def patience():
    has_run_out = Event()

    def end_load():
        has_run_out.set()
        api = libra().api(ADMIN)
        for statement in api.statements("queued") + api.statements("running"):
            api.cancel(statement)

    timer = Timer(PATIENCE_SECONDS, end_load)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()
        if has_run_out.is_set():
            raise Starved


def time_small_query(client, table="orders"):
    sql = data.small_query(table)
    with patience():
        began = time.perf_counter()
        found = client(sql)
        seconds = time.perf_counter() - began
    data.check_rows(found, sql)
    return seconds


def time_first_query_after_write(client):
    data.append_to_delta_table()
    return time_small_query(client, "orders_delta")


def compare_with_idle(series, user="a"):
    """`series` has a count and a timed action for each name. The idle runs precede and follow the load, so both are equally warm."""
    seconds = {name: {"idle": [], "under load": []} for name in series}

    def run(side, part):
        for name, (count, action) in series.items():
            seconds[name][side] += [action() for _ in range(max(1, int(count * part)))]

    run("idle", 0.5)
    with long_statements(LONG_STATEMENTS, 10 * OPEN_CORES, LONG_TASK_SECONDS, user) as statements:
        run("under load", 1)
        assert not any(has_ended(libra().api(user).current(it)) for it in statements), "a long statement has ended"
    run("idle", 0.5)
    for name, sides in seconds.items():
        for side, samples in sides.items():
            rows(name, side, samples)
        ratio(f"{name}, p50 under load to idle", *(median(sides[it]) for it in ("under load", "idle")))
        ratio(f"{name}, p95 under load to idle", *(quantile(sides[it], 0.95) for it in ("under load", "idle")), at_most=3)


def warm_up(client, table="orders", count=WARM_UP_QUERIES):
    for _ in range(count):
        client(data.small_query(table))


def small():
    """B's small query beside 30 long statements of A, for each port and format."""
    data.create_lake_tables()
    clients = {"REST": libra().rest("b"), "Spark Connect": libra().connect("b"), "Thrift": libra().thrift("b")}
    series = {}
    for port, client in clients.items():
        for format_name, table in data.ORDERS_BY_FORMAT.items():
            warm_up(client, table, scaled(6))
            series[f"{port}, {format_name}"] = SMALL_QUERIES, lambda client=client, table=table: time_small_query(client, table)
    for port, client in clients.items():
        series[f"{port}, Delta after a write"] = DELTA_WRITES, lambda client=client: time_first_query_after_write(client)
    data.append_to_delta_table()
    warm_up(clients["REST"], "orders_delta", 1)
    compare_with_idle(series)


def no_logins():
    """The same over REST without logins: all statements are of one user, in the session `default`."""
    data.create_tables(libra())
    libra().start_coordinator(has_logins=False)
    try:
        client = libra().rest(None)
        warm_up(client, count=scaled(10))
        compare_with_idle({"without logins": (SMALL_QUERIES, lambda: time_small_query(client))}, user=None)
    finally:
        libra().start_coordinator(has_logins=True)


def stages_with(tasks, since):
    """A case recognizes a user's stages by their number of tasks."""
    stages = [it for it in libra().spark.ask("stages") if it["numTasks"] == tasks and "firstTaskLaunchedTime" in it]
    return [it for it in stages if epoch_seconds(it["firstTaskLaunchedTime"]) >= since]


def share():
    """B's one long statement beside six of A: its share of the busy cores."""
    tasks_of_a, tasks_of_b, since = 400, 401, time.time()
    with long_statements(6, tasks_of_a, 1):
        libra().api("b").submit(data.long_statement(tasks_of_b, 1))
        wait_until("B's first task starts", lambda: stages_with(tasks_of_b, since))
        # By then, each core has been free once. The case `first-task` measures the wait until here.
        start = time.time() + 1
        end = start + 6
        time.sleep(end - time.time())

    def core_seconds(tasks):
        periods = [it for stage in stages_with(tasks, since) for it in libra().spark.task_periods(stage)]
        return sum(max(0, min(last, end) - max(first, start)) for first, last in periods)

    of_a, of_b = core_seconds(tasks_of_a), core_seconds(tasks_of_b)
    figure("busy cores", (of_a + of_b) / (end - start))
    figure("B's share of the busy cores", 100 * of_b / (of_a + of_b), "%", at_least=40)


def first_task():
    """The wait for the first task of B's query that is not small, beside 30 statements of A with tasks of 1 s."""
    client, tasks, waits = libra().rest("b"), 3, []
    client(data.long_statement(tasks, 0.1))
    with long_statements(LONG_STATEMENTS, 400, 1):
        for _ in range(scaled(5)):
            sql, began = data.long_statement(tasks, 0.1), time.time()
            with patience():
                equal(client(sql), [[tasks * data.ROWS_PER_TASK]], sql)
            [stage] = wait_until("Spark shows the stage", lambda: stages_with(tasks, began))
            waits.append(epoch_seconds(stage["firstTaskLaunchedTime"]) - began)
    rows("wait for B's first task", "under load", waits)
    figure("the longest wait for B's first task", max(waits), "s", at_most=3)


def flood_with(name, next_query):
    """A third user floods the server until A's statements have ended. They are more than the slots."""
    data.create_tables(libra())
    owner, victim, flooder = (libra().api(user) for user in ("a", "b", "flooder"))
    count, tasks, stop, answers = 12, max(1, OPEN_CORES // 2), Event(), []

    def client(sql):
        answers.append(victim.run(sql))
        return victim.rows_of(answers[-1])

    warm_up(client, count=scaled(10))
    idle, flooded = [time_small_query(client) for _ in range(scaled(10))], []

    def send_queries():
        while not stop.is_set():
            statement = flooder.submit(next_query(), wait=1)
            while not stop.is_set() and not has_ended(statement):
                statement = flooder.current(statement, wait=1)
            assert stop.is_set() or statement["state"] == "succeeded", statement

    with ThreadPoolExecutor(FLOODING_THREADS) as threads, long_statements(count, tasks, 1) as statements:
        began = time.monotonic()
        floods = [threads.submit(send_queries) for _ in range(FLOODING_THREADS)]
        try:
            while statements and time.monotonic() - began < 90:
                time.sleep(0.1)
                flooded.append(time_small_query(client))
                while statements and has_ended(ended := owner.current(statements[0])):
                    equal(owner.rows_of(ended), [[tasks * data.ROWS_PER_TASK]], "a long statement")
                    statements.pop(0)
            seconds = time.monotonic() - began
        finally:
            stop.set()
        for it in floods:
            it.result()
    rows(name, "idle", idle)
    rows(name, "under load", flooded)
    answers = [victim.current(it) for it in answers[-len(flooded) :]]
    rows(f"{name}, in the queue", "under load", [it["queueTimeMs"] / 1000 for it in answers])
    rows(f"{name}, waiting for a core", "under load", [it.get("usage", {}).get("coreWaitSeconds", 0) for it in answers])
    delay = max(flooded) - median(idle)
    figure(f"{name}, the longest delay of B's {len(flooded)} queries ({delay:.3f} s)", delay / BUDGET_SECONDS, "budgets", at_most=3)
    figure(f"{name}, A's statements that have not ended after {seconds:.0f} s", len(statements), at_most=0)


def flood():
    """B's small query while a user floods the server with small queries."""
    flood_with("flood of small queries", data.small_query)


def false_flood():
    """B's small query while a user floods the server with queries that only look small."""
    flood_with("flood of queries that look small", data.query_that_looks_small)
