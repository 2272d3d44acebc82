"""Measures for `libra-bench agents`: `agents.py TPCH_DIRECTORY`. Prints each duration as a line of JSON."""

import itertools
import json
import random
import re
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from libra_kit import Rest, wait_until
from libra_kit.pools import api, cancel_all, run
from short_queries import seconds, short_queries

TPCH = Path(sys.argv[1])
AGENTS, ROUNDS, SHORT_QUERIES = 50, 4, 200
# The pool of deploy/docs/agents.md.
POOL = {"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "maxRunning": 2, "maxRunSeconds": 300, "maxReadBytes": 100 * 10**9}
CALLS = [("query", {"sql": (TPCH / f"q{number}.sql").read_text()}) for number in range(1, 23)]
CALLS += [("tables", {}), ("describe", {"table": "orders"}), ("query", {"sql": "SELECT * FROM lineitem"})] * 3


def tool(agent, name, arguments):
    """Without the result cache, so that each query costs Spark's time."""
    headers = {"x-libra-pool": "agents", "x-libra-user": f"agent-{agent}", "x-libra-cache": "false"}
    return Rest(api.url, headers=headers).mcp("tools/call", {"name": name, "arguments": arguments})["content"][0]["text"]


def finish(agent, stop):
    text = tool(agent, *random.choice(CALLS))
    while not stop.is_set() and (waiting := re.match(r"(job-\d+) is ", text)):
        text = tool(agent, "result", {"jobId": waiting[1]})
    assert stop.is_set() or " succeeded" in text, text


def loop(agent, stop):
    """Returns the seconds of each query that has ended before `stop`."""
    durations = []
    while not stop.is_set():
        durations.append(seconds(lambda: finish(agent, stop)))
    return durations[:-1]


api.call("PUT", "pools/agents", POOL)
for table in TPCH.glob("*.parquet"):
    run(f"CREATE TABLE {table.stem} USING parquet LOCATION '{table}'")
short_queries("warm-up", 60)
for _ in range(ROUNDS):
    short_queries("idle", SHORT_QUERIES // ROUNDS)
    stop = threading.Event()
    with ThreadPoolExecutor(AGENTS) as threads:
        agents = threads.map(loop, range(AGENTS), [stop] * AGENTS)
        try:
            wait_until("the agents wait", lambda: len(api.statements("queued")) >= AGENTS - 5)
            short_queries("with reservations", SHORT_QUERIES // ROUNDS)
        finally:
            stop.set()
    for duration in itertools.chain(*agents):
        print(json.dumps({"measure": "queries of agents", "side": "with reservations", "ms": 1000 * duration}))
    cancel_all()
