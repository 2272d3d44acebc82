"""Runs each attack once, and then random writers beside readers on all ports. Prints a line of JSON at the end."""

import json
import logging
import os
import re
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from attacks import ATTACKS, pyspark, registries_are_equal
from world import FORMATS, IS_LAKE, ORDER, STALENESS_SECONDS, USERS, Counter, Reader, Session, admin, counts, libra, new_name, reading, rng

PORTS = ["Thrift", "Flight SQL", "Livy", "MCP"]
differences = []


def write(counter, session, spark):
    """Adds the next number in one of the ways that the table's format has."""
    name = counter.name
    with counter.next() as n:
        row = f"SELECT {n}L AS n, {n % 8}L AS p"
        insert = f"INSERT INTO {name} {row}"
        ways = [insert, insert, f"BEGIN {insert}; SELECT reflect('java.lang.Thread', 'sleep', 300L); END", None]
        if counter.format in ("delta", "iceberg"):
            merge = f"MERGE INTO {name} t USING ({row}) s ON t.n = s.n WHEN NOT MATCHED THEN INSERT *"
            ways += [merge, f"INSERT OVERWRITE {name} {row}", f"UPDATE {name} SET n = {n} WHERE n = {n - 1}"]
        if sql := rng.choice(ways):
            session.sql(sql)
        else:
            spark.sql(row).write.insertInto(name)


def change_leader():
    counts["changes of leader"] += 1
    leader = admin.call("GET", "cluster")["leader"]
    libra(f"nodes transfer {leader % 3 + 1}")


def attacks_7_and_8_writers_overlap_with_readers():
    counters, spark = [Counter(it) for it in FORMATS], pyspark()
    readers = [Reader(rng.choice(USERS), port) for port in PORTS]
    readers += [Reader(USERS[node % 2], "REST", node, pool) for node, pool in [(0, "default"), (1, "default"), (2, "default"), (1, "stale")]]
    # The pool `elastic` has another server.
    writers = [Session("admin", 1), Session("admin", 2, pool="default" if ORDER["short"] else "elastic")]
    others = [change_leader, change_leader, lambda: admin.sql(f"CREATE VIEW {new_name()} AS SELECT 1"), lambda: None]
    wanted = counts["queries"] + ORDER["count"]
    while counts["queries"] < wanted:
        with reading(readers, counters), ThreadPoolExecutor() as threads:
            running = [threads.submit(write, it, rng.choice(writers), spark) for it in rng.sample(counters, rng.choice([1, 1, 2]))]
            rng.choice(others)()
            for it in running:
                it.result()
        # A cache entry that has outlasted a write shows now.
        for _ in range(100):
            rng.choice(readers + readers[len(PORTS) :]).read(rng.choice(counters))
        print(dict(counts), flush=True)
    assert all(counts[f"coordinator cache hits: {port}"] for port in PORTS), counts
    counts["small queries"] = sum(Session(it).count_small_queries() for it in USERS)
    registries_are_equal()


def run(attack):
    began = time.monotonic()
    counts["attacks"] += 1
    try:
        attack()
    except Exception as error:
        lines = [it.line for it in traceback.extract_tb(error.__traceback__) if it.name == attack.__name__]
        differences.append(f"{attack.__name__}: {type(error).__name__} in {lines}: {error!s:.1500}")
        print(differences[-1])
    print(f"{time.monotonic() - began:.0f} s: {attack.__name__}", flush=True)


logging.disable()
libra(f"pools set stale --max-staleness-seconds {STALENESS_SECONDS}")
libra("pools set elastic --server-group elastic")
if IS_LAKE:
    admin.sql("CREATE SCHEMA IF NOT EXISTS ice.default")
for attack in ATTACKS:
    if re.search(ORDER["only"], attack.__name__) if ORDER["only"] else attack.is_quick or not ORDER["short"]:
        run(attack)
if ORDER["count"]:
    run(attacks_7_and_8_writers_overlap_with_readers)
print(json.dumps({"counts": counts, "differences": differences}), flush=True)
# Threads of the clients would keep this process alive.
os._exit(0)
