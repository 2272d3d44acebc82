"""A morning at a company: two pipelines, an analyst with 20 queries at once, and ten dashboards. All sides get the same
statements at the same times, through Thrift."""

import itertools
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import NamedTuple

import chart
import data
from figures import quantile, ratio, rows, scaled
from libra_kit import dashboard
from libra_kit.benchmark import OPTIONS
from servers import HAS_OLDER_BUILD, OPEN_CORES, libra, older_libra, thrift_server

PIPELINES, PIPELINE_TASK_SECONDS = 2, scaled(10)
MEDIUM_QUERIES, MEDIUM_TASKS, MEDIUM_TASK_SECONDS = 20, max(1, OPEN_CORES // 2), scaled(20) / 10
DASHBOARDS, DASHBOARD_QUERIES, SECONDS_BETWEEN_QUERIES = 10, scaled(60), 0.5
# The pipelines begin at 0.
ANALYST_BEGINS, DASHBOARDS_BEGIN = 2, 3


class Answer(NamedTuple):
    """The times are seconds."""

    sent: float
    latency: float
    rows: list


class Morning(NamedTuple):
    pipelines: list
    analyst: list
    dashboards: list


def events_by(column, tasks, condition):
    events = f"SELECT * FROM (SELECT * FROM events WHERE part < {tasks}) files WHERE {condition}"
    return f"SELECT c.{column}, count(*) AS events FROM ({events}) e JOIN customers c ON e.customer = c.id GROUP BY c.{column}"


def pipeline_query(number, condition):
    return events_by("country", OPEN_CORES, f"{condition} AND id <> {number}")


def medium_query(number, condition):
    return events_by("segment", MEDIUM_TASKS, f"{condition} AND id <> {number}") + " ORDER BY 1"


class Account:
    """Like the connection pool of a BI tool, it opens a connection if all others are busy. That time does not count."""

    def __init__(self, side, user, connections, first_statement="SELECT 1"):
        self.side, self.user, self.first_statement = side, user, first_statement
        self.idle = deque(self.open() for _ in range(connections))

    def open(self):
        connection = self.side.thrift(self.user)
        connection(self.first_statement)
        return connection

    def run(self, sql):
        """Returns the seconds that the statement took, and its rows."""
        try:
            connection = self.idle.pop()
        except IndexError:
            connection = self.open()
        began = time.perf_counter()
        found = connection(sql)
        seconds = time.perf_counter() - began
        self.idle.append(connection)
        return seconds, found

    def close(self):
        for connection in self.idle:
            connection.close()


def run_morning(side):
    data.create_tables(side)
    pipelines = [Account(side, f"pipeline-{it}", 1, data.ONE_FILE_PER_TASK) for it in range(PIPELINES)]
    analyst = Account(side, "analyst", MEDIUM_QUERIES, data.ONE_FILE_PER_TASK)
    viewers = [Account(side, f"dashboard-{it}", 1) for it in range(DASHBOARDS)]
    texts = dashboard.queries(seed=1)
    # The warm-up runs each kind of statement.
    for number, account in enumerate(pipelines):
        account.run(f"CREATE TABLE report_{number} USING parquet AS {pipeline_query(-1, data.work(0))}")
    analyst.run(medium_query(-1, data.work(0)))
    for account, sql in zip(itertools.cycle(viewers), itertools.islice(texts, scaled(3 * len(dashboard.QUERIES)))):
        account.run(sql)

    long_work, medium_work = data.work(PIPELINE_TASK_SECONDS), data.work(MEDIUM_TASK_SECONDS)
    dashboard_texts = list(itertools.islice(texts, DASHBOARD_QUERIES))
    plan = Morning(
        [(0, account, f"INSERT OVERWRITE report_{it} {pipeline_query(it, long_work)}") for it, account in enumerate(pipelines)],
        [(ANALYST_BEGINS, analyst, medium_query(it, medium_work)) for it in range(MEDIUM_QUERIES)],
        [(DASHBOARDS_BEGIN + it * SECONDS_BETWEEN_QUERIES, viewers[it % DASHBOARDS], sql) for it, sql in enumerate(dashboard_texts)],
    )
    began = time.monotonic()

    def send(seconds, account, sql):
        time.sleep(max(0, began + seconds - time.monotonic()))
        return Answer(seconds, *account.run(sql))

    with ThreadPoolExecutor(sum(map(len, plan))) as threads:
        futures = [[threads.submit(send, *it) for it in statements] for statements in plan]
    morning = Morning(*([it.result() for it in statements] for statements in futures))

    for number, account in enumerate(pipelines):
        data.check_rows(account.run(f"SELECT * FROM report_{number} ORDER BY 1")[1], pipeline_query(number, "true") + " ORDER BY 1")
    for number, answer in enumerate(morning.analyst):
        data.check_rows(answer.rows, medium_query(number, "true"))
    for answer, sql in zip(morning.dashboards, dashboard_texts):
        data.check_rows(answer.rows, sql)
    for account in [*pipelines, analyst, *viewers]:
        account.close()
    return morning


def morning():
    """The dashboards' latency and the pipelines' time, beside the Thrift Server and an older build."""
    summaries, points = {}, {}
    for start in [libra, thrift_server, *[older_libra] * HAS_OLDER_BUILD]:
        side = start()
        answers = run_morning(side)
        latencies = Morning(*([it.latency for it in statements] for statements in answers))
        for name, seconds in latencies._asdict().items():
            rows(f"morning, {name}", side.name, seconds)
        points[side.name] = [(it.sent, it.latency) for it in answers.dashboards]
        summaries[side.name] = {
            "the dashboards' p50": median(latencies.dashboards),
            "the dashboards' p95": quantile(latencies.dashboards, 0.95),
            "the pipelines' time": max(latencies.pipelines),
            "the analyst's time": max(latencies.analyst),
        }
    limits = {("Thrift Server", "the dashboards' p95"): 0.1, ("Thrift Server", "the pipelines' time"): 1.2}
    ours = summaries.pop(libra().name)
    for peer, summary in summaries.items():
        for name, seconds in summary.items():
            ratio(f"morning, {name} to the {peer}'s", ours[name], seconds, at_most=limits.get((peer, name)))
    if OPTIONS.chart:
        Path(OPTIONS.chart).write_text(chart.latencies_as_svg(points))
