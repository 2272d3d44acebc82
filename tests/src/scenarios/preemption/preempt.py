"""Preempts tasks of mixed load: `preempt.py SEED COUNT`. Prints counts and broken guarantees as JSON."""

import collections
import json
import random
import sys
import time
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from libra_kit import wait_until
from libra_kit.pools import api, ask_spark, cancel_all, run, session, set_pool, submit, until_tasks

SEED, COUNT = map(int, sys.argv[1:])
VICTIMS, URGENT = "low-priority", "high-priority"
MAX_DELAY_SECONDS = 2
ROWS = 30_000
# Each row takes some time, and the filter lets all pass.
SLOW = "sha2(repeat(string(id), 600), 256) != ''"
# A small query would borrow a reserved core, and preempt nothing.
NOT_SMALL = "SELECT 1 + spark_partition_id()"
SOURCE = f"(SELECT id FROM numbers WHERE {SLOW})"
SUMS = [[key, sum(range(key, ROWS, 3))] for key in range(3)]
counts, broken, statements = collections.Counter(), [], []


def check(kind, found, wanted):
    counts[f"victims that have ended: {kind}"] += 1
    if found != wanted:
        broken.append(f"{kind}: {found!s:.300} in place of {wanted!s:.300}")


def victim(sql):
    # The load repeats its queries, and a cached result has no tasks to preempt.
    statements.append(statement := submit(sql, VICTIMS, cache=False))
    return api.rows_of(statement)


def scan(_):
    rows = victim(f"SELECT id FROM numbers WHERE crc32(string(if({SLOW}, id, 0))) % 100 = 0")
    check("scans", sorted(rows), [[it] for it in range(ROWS) if zlib.crc32(b"%d" % it) % 100 == 0])


def aggregate(_):
    check("aggregations", victim(f"SELECT id % 3, sum(id) FROM {SOURCE} GROUP BY 1 ORDER BY 1"), SUMS)


def shuffle_by_chance(_):
    groups = f"SELECT count(*) AS n FROM {SOURCE} GROUP BY int(rand() * 50)"
    check("shuffles with random keys", victim(f"SELECT sum(n) FROM ({groups})"), [[ROWS]])


def write_after_shuffle(name):
    victim(f"INSERT INTO written SELECT /*+ REPARTITION(2, id) */ id, '{name}' FROM {SOURCE}")
    counts["writes"] += 1


def write(name):
    victim(f"INSERT INTO written SELECT id, '{name}' FROM {SOURCE}")
    counts["writes"] += 1


def nested_loop(_):
    join = "range(0, 100, 1, 2) a JOIN range(0, 2000, 1, 1) b ON sha2(concat(a.id, b.id), 512) != ''"
    check("nested loops", victim(f"SELECT /*+ BROADCAST(b) */ count(*) FROM {join}"), [[200_000]])


def effects(name):
    path = Path(name).resolve()

    def append(rows):
        for row in rows:
            with path.open("a") as file:
                print(row.id, file=file)
            time.sleep(0.05)

    python.range(0, 20, 1, 2).foreachPartition(append)
    check("functions with effects", sorted(map(int, path.read_text().split())), list(range(20)))


def preempted():
    """Spark's own count of killed tasks. It lags, and forgets old stages."""
    for stage in ask_spark("stages"):
        kills[stage["stageId"]] = stage["killedTasksSummary"].get("preempted by Libra", 0)
    return sum(kills.values())


def load(user):
    rng = random.Random(f"{SEED} {user}")
    preemptible = [scan, aggregate, shuffle_by_chance, write_after_shuffle]
    kinds = preemptible + [write, nested_loop, effects]
    # The two users begin with each kind once.
    for number, kind in enumerate(kinds[user::2] + rng.choices(kinds + preemptible * 3, k=COUNT)):
        if number >= 4 and number % 4 == 0 and preempted() >= COUNT:
            return
        kind(f"{user}-{number}")


def check_delay(text):
    """The victim never ends by itself."""
    set_pool(URGENT, preemptAfterSeconds=1)
    submit(text % f"range(0, 1000000000000, 1, 2) WHERE {SLOW}", VICTIMS)
    until_tasks(2)
    api.rows_of(urgent := submit(NOT_SMALL, URGENT))
    usage = wait_until("the usage is known", lambda: (it := api.current(urgent).get("usage")) and it["tasks"] and it)
    name = "longest wait for a core with preemptAfterSeconds 1, in ms"
    counts[name] = max(counts[name], round(usage["coreWaitSeconds"] * 1000))
    # A short run shares the machine with other tests.
    if COUNT >= 100 and usage["coreWaitSeconds"] > 1 + MAX_DELAY_SECONDS:
        broken.append(f"a query has waited {usage['coreWaitSeconds']} s for the cores of: {text}")
    cancel_all()


kills = {}
python = session(VICTIMS)
run("SET spark.sql.shuffle.partitions = 2")
run(f"CREATE TABLE numbers USING parquet AS SELECT id FROM range(0, {ROWS}, 1, 2)")
run("CREATE TABLE written (id BIGINT, name STRING) USING parquet")
with ThreadPoolExecutor(2) as threads:
    users = [threads.submit(load, user) for user in range(2)]
    pauses = random.Random(SEED)
    while not all(it.done() for it in users):
        set_pool(URGENT, preemptAfterSeconds=0)
        if run(NOT_SMALL, URGENT) != [[1]]:
            broken.append("a query that preempts has a wrong answer")
        # This gives the held core back at once, so the next query needs a new kill.
        set_pool(URGENT, preemptAfterSeconds=None)
        run("SET spark.sql.shuffle.partitions", URGENT)
        time.sleep(pauses.uniform(0.1, 0.4))
    [it.result() for it in users]
written = run("SELECT count(*), count(DISTINCT id) FROM written GROUP BY name")
if written != [[ROWS, ROWS]] * counts["writes"]:
    broken.append(f"{counts['writes']} writes of {ROWS} rows have left {written}")
counts["preempted tasks"] = preempted()
for text in ["SELECT id FROM %s AND sha1(string(id)) = ''", "SELECT id %% 7, count(*) FROM %s GROUP BY 1"]:
    check_delay(text)
usages = [api.current(it)["usage"] for it in statements]
if (reported := sum(it["preemptedTasks"] for it in usages)) != counts["preempted tasks"]:
    broken.append(f"the usage has {reported} preempted tasks, and Spark {counts['preempted tasks']}")
if any(it["failedTasks"] for it in usages):
    broken.append("the usage has failed tasks")
if sorted(it["id"] for it in ask_spark("allexecutors") if it["isActive"]) != ["0", "1", "driver"]:
    broken.append("an executor was lost")
print(json.dumps({"counts": counts, "broken": broken}))
