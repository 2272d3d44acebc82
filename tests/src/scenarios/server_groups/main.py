"""The steps of `libra-chaos server-groups`. They create the server group `bi`, the pool `reports` and a table.

All steps but killed-driver and slow-start need only addresses, so they run on any cluster that has
`spark.launch`, `spark.catalog` and `sharing: per-user`:

    TOKENS='{"admin": "…", "alice": "…", "bob": "…"}' main.py day spare end --rest http://HOST:8080 --connect HOST:15003

It needs the packages of `tests/clients`, `tests/python` and a whole PySpark in PYTHONPATH, and Java.
It prints its findings as lines of JSON.
"""

import argparse
import collections
import contextlib
import datetime
import faulthandler
import json
import os
import pathlib
import signal
import sys
import threading
import time
import traceback
import uuid
from concurrent.futures import ThreadPoolExecutor

import pandas
from libra_kit import wait_until
from libra_kit.ports import Adbc, Jdbc, Livy, PyHive, PySpark, Rest

GROUP = "bi"
# The pool that the clients name by default.
POOL = "reports"
SLOTS = 2
ZONE = "Asia/Kolkata"
TABLE = f"marks_{uuid.uuid4().hex[:8]}"
STEP_LIMIT_SECONDS = 1800
SLOW_START_SECONDS = 180
# Longer than the launch of a replacement, its whole warm-up and its first writes, on a busy machine.
LONG_TASK_SECONDS = 600
SPARE_WITHIN_SECONDS = 3
# Spark replaces this with the id of the server that runs the statement.
SERVER = "'${spark.app.id}'"

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("steps", nargs="+")
parser.add_argument("--rest", required=True, metavar="URL")
parser.add_argument("--connect", required=True, metavar="HOST:PORT")
for port in ("flight", "thrift", "livy"):
    parser.add_argument(f"--{port}", metavar="HOST:PORT", help="adds a client of this port")
parser.add_argument("--config", type=json.loads, default={}, help="Spark settings for a server with 2 cores, as JSON")
parser.add_argument("--warehouse", type=pathlib.Path, help="if it is on this machine, `day` checks that uploads are deleted")
parser.add_argument("--worker-group", type=int, help="for `killed-driver`: the process group of the Standalone worker")
parser.add_argument("--worker-cores", help="for `slow-start`: the cores of that worker")
parser.add_argument("--format", default="parquet", help="the format of the tables")
parser.add_argument("--authorization", action="store_true", help="the cluster checks privileges: grants what alice and bob need")
ARGS = parser.parse_args()
TOKENS = json.loads(os.environ["TOKENS"])

admin = Rest(ARGS.rest, "admin", TOKENS["admin"]).api.call
threads = ThreadPoolExecutor(32)
settings = {"min": 0, "max": 1, "spare": 0, "slots": SLOTS, "idleMinutes": 60}
# Tasks sleep with `reflect`, which counts as code.
settings["config"] = {"spark.sql.session.timeZone": ZONE, "spark.libra.repeatQueriesWithCode": "true", **ARGS.config}
users = {}
# For each inserted row, whether its INSERT has succeeded.
marks = {}
broken = []


def report(**line):
    print(json.dumps(line), flush=True)


def say(text):
    print(time.strftime("%T"), text, file=sys.stderr, flush=True)


def expect(holds, problem):
    if not holds:
        broken.append(problem)
        say(problem)
        report(broken=problem)


def until(what, look):
    say(f"waiting until {what}")
    return wait_until(what, look, STEP_LIMIT_SECONDS)


def each(action, clients=None):
    return list(threads.map(action, users.values() if clients is None else clients))


def configure(config=None, **changes):
    settings.update(changes)
    settings["config"].update(config or {})
    admin("PUT", f"server-groups/{GROUP}", settings)


def group(name=GROUP):
    return admin("GET", f"server-groups/{name}")


def servers(state=None):
    return {it["id"] for it in group()["servers"] if state in (None, it["state"])}


def night():
    configure(idleMinutes=0.05)
    until("the group has no server", lambda: not servers())
    configure(idleMinutes=60)


def one_server():
    """Brings all sessions to one server, and returns its id."""
    configure(max=1, spare=0, idleMinutes=0.05, min=1)
    until("one server is left", lambda: len(servers()) == 1 and servers("ready"))
    configure(idleMinutes=60, min=0)
    check_state()
    return servers().pop()


def nap(seconds):
    """A table with one row, whose task sleeps."""
    return f"(SELECT 1 FROM range(0, 1, 1, 1) WHERE reflect('java.lang.Thread', 'sleep', {seconds * 1000} + id) = 'null')"


def kinds():
    ports = [(PySpark, ARGS.connect), (Jdbc, ARGS.connect), (Adbc, ARGS.flight), (PyHive, ARGS.thrift), (Livy, ARGS.livy)]
    return [(*port, ("alice", "bob")[at % 2]) for at, port in enumerate(ports) if port[1]]


def sit_down(kind, address, user):
    """Opens a session with a view and a secret. PySpark also uploads rows."""
    client = kind(address, user, TOKENS[user])
    client.run(f"CREATE OR REPLACE TEMPORARY VIEW mine AS SELECT '{client.name}' AS name")
    # The plug-in encrypts both. Spark redacts this setting only while it has this value, and clients can see that.
    client.run("SET my.word=secret")
    client.run(f"DECLARE OR REPLACE my_password STRING DEFAULT 'of-{client.name}'")
    if kind is PySpark:
        client.spark.conf.set("spark.sql.session.localRelationCacheThreshold", 1000)
        client.spark.createDataFrame(pandas.DataFrame({"n": range(1000)})).createTempView("uploaded")
    return client


def check_session(client):
    name = "if('${my.word}' LIKE '%redacted%', name, 'no secret')"
    found = client.run(f"SELECT concat_ws(' ', {name}, my_password, current_user(), current_timezone()) FROM mine")
    expect(found == f"{client.name} of-{client.name} {client.user} {ZONE}", f"{client.name} has the state {found}")
    if isinstance(client, PySpark):
        expect(client.run("SELECT sum(n) FROM uploaded") == "499500", f"{client.name} has other uploaded rows")
    if ARGS.authorization and client.user == "alice":
        error = error_of(client, f"SELECT * FROM {TABLE}_of_bob")
        expect("LIBRA_PERMISSION_DENIED" in error, f"{client.name} reads a table of bob, and gets: {error}")


def check_state():
    each(check_session)
    rows = collections.Counter(json.loads(users["Rest-bob"].run(f"SELECT to_json(collect_list(mark)) FROM {TABLE}")))
    for mark, has_succeeded in marks.items():
        expect(has_succeeded <= rows[mark] <= 1, f"the row {mark} is in the table {rows[mark]} times")


def insert(client, allowed_error=None, seconds=2):
    mark = f"{client.name}-{uuid.uuid4()}"
    marks[mark] = False
    try:
        client.run(f"INSERT INTO {TABLE} SELECT '{mark}' FROM {nap(seconds)}")
        marks[mark] = True
    except Exception as error:
        expect(allowed_error and allowed_error in str(error), f"an INSERT of {client.name} has failed: {error}")


@contextlib.contextmanager
def load(allowed_error=None):
    """All users insert and query without a pause. Yields, for each user, the servers that have answered."""
    stop, seen = threading.Event(), {name: set() for name in users}

    def work(client):
        while not stop.is_set():
            try:
                seen[client.name].add(client.run(f"SELECT {SERVER} FROM {nap(2)} WHERE (SELECT name FROM mine) = '{client.name}'"))
                expect("" not in seen[client.name], f"{client.name} has another view")
            except Exception as error:
                expect(False, f"a query of {client.name} has failed: {error}")
                stop.wait(5)
            if not stop.is_set():
                insert(client, allowed_error)

    workers = [threads.submit(work, it) for it in users.values()]
    yield seen
    stop.set()
    for worker in workers:
        worker.result()


def uploads():
    return set(ARGS.warehouse.glob("_libra/uploads/[!.]*")) if ARGS.warehouse else set()


def stay_at_zero(action, clients=None):
    each(action, clients)
    # The leader decides once a second.
    time.sleep(3)
    expect(not servers() and not group()["desiredServers"], f"a call without Spark asked for a server: {group()['why']}")


def begin():
    configure()
    admin("PUT", f"pools/{POOL}", {"weight": 2, "minShare": 0, "schedulingMode": "FAIR", "serverGroup": GROUP})
    expect(not servers(), "the group has a server before its first statement")
    if ARGS.authorization:
        for user in ("alice", "bob"):
            admin("POST", "privileges", {"privilege": "CODE", "to": f"user:{user}"})
        admin("POST", "privileges", {"privilege": "CREATE", "object": "spark_catalog.default", "to": "user:bob"})
    places = [*kinds(), (Rest, ARGS.rest, "alice"), (Rest, ARGS.rest, "bob"), (PySpark, ARGS.connect, "bob")]
    users.update((it.name, it) for it in each(lambda place: sit_down(*place), places))
    bob = users["Rest-bob"]
    bob.run(f"CREATE TABLE {TABLE} (mark STRING) USING {ARGS.format}")
    if ARGS.authorization:
        bob.run(f"GRANT ALL ON {TABLE} TO alice")
        bob.run(f"CREATE TABLE {TABLE}_of_bob (mark STRING) USING {ARGS.format}")


def day():
    """0, 3, 0 and 1 servers."""
    configure(max=3)
    with load() as seen:
        until("three servers have answered", lambda: len(set().union(*seen.values())) >= 3)
        expect(len(servers()) == 3, f"max is 3, and the group has {servers()}")
    scale_to_zero()


def scale_to_zero():
    """Sessions and rows outlive a night without servers. Idle clients start none."""
    insert(users["Livy-alice" if ARGS.livy else "Rest-alice"], seconds=0)
    kept = uploads()
    leaver = sit_down(PySpark, ARGS.connect, "bob")
    each(lambda it: it.idle())
    night()
    stay_at_zero(lambda it: it.idle())
    stay_at_zero(lambda it: it.close(), [leaver])
    expect(not ARGS.warehouse or uploads() > kept, "the session that has left had no upload")
    began = time.monotonic()
    check_session(users["PySpark-alice"])
    report(sample=["seconds until the first answers of the morning", time.monotonic() - began])
    for client in users.values():
        check_session(client)
    expect(len(servers()) == 1, f"one user at a time needs one server, not {servers()}")
    until("only the uploads of the closed session are deleted", lambda: uploads() == kept)
    configure(max=1)
    check_state()


def seconds_queued(statement):
    submitted, started = (datetime.datetime.fromisoformat(statement[it]) for it in ("submittedAt", "startedAt"))
    return (started - submitted).total_seconds()


def spare():
    """Alice fills the server. The statements of the others start on the spare one."""
    one_server()
    alice = users["Rest-alice"]
    full = alice.run(f"SELECT {SERVER}")
    configure(max=2, spare=1)
    jobs = [alice.api.submit(f"SELECT * FROM {nap(STEP_LIMIT_SECONDS + it)}", pool=POOL) for it in range(SLOTS)]
    until("the spare server is ready", lambda: len(servers("ready")) == 2)
    for client in (it for it in users.values() if it is not alice):
        mark = uuid.uuid4().hex
        expect(client.run(f"SELECT {SERVER}, '{mark}' FROM mine") != full, f"{client.name} has run on the full server")
        # A client of Spark Connect can need two statements for one query.
        seconds = max(seconds_queued(it) for it in admin("GET", "statements")["statements"] if mark in it["code"])
        report(sample=["seconds until a statement starts on the spare server", seconds])
        expect(seconds <= SPARE_WITHIN_SECONDS, f"{client.name} has waited {seconds} s beside a spare server")
    for job in jobs:
        alice.api.cancel(job)
    configure(spare=0)


def until_replaced(old, seen):
    until("all users work on a new server", lambda: old not in servers() and all(len(it) > 1 for it in seen.values()))


def chatter(client, old):
    """Makes calls that are no statements, so that the move of the session meets one."""
    until("the next server warms up", lambda: servers() - servers("starting") - {old})
    while old in servers():
        for _ in range(5):
            assert client.spark.sql("SELECT * FROM mine, uploaded").columns == ["name", "n"]


def replacement():
    old = one_server()
    with load() as seen:
        until("all users work", lambda: all(seen.values()))
        configure({"spark.sql.shuffle.partitions": "3"})
        each(lambda it: chatter(it, old), [users["PySpark-alice"], users["PySpark-bob"]])
        until_replaced(old, seen)
    found = each(lambda it: it.run("SELECT '${spark.sql.shuffle.partitions}'"))
    expect(set(found) == {"3"}, f"the sessions do not have the new setting: {found}")
    check_state()


def long_writes():
    """Two writes fill a server that is replaced. They end there, while the other users write on the new server."""
    old = one_server()
    writers = [users["PySpark-alice"], users["Rest-bob"]]
    writes = [threads.submit(insert, it, seconds=LONG_TASK_SECONDS) for it in writers]
    until("both writes run", lambda: sum("INSERT" in it["code"] for it in admin("GET", "statements?state=running")["statements"]) == 2)
    admin("POST", f"server-groups/{GROUP}/replace")
    each(insert, [it for it in users.values() if it not in writers])
    expect(not any(it.done() for it in writes), "a long write has ended before the short ones")
    for write in writes:
        write.result()
    until("the old server has ended", lambda: old not in servers())
    check_state()


def kill_driver(server):
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            is_ours = os.getpgid(int(process.name)) == ARGS.worker_group
            if is_ours and f"org.libra.spark.ServerDriver\0{server}\0" in (process / "cmdline").read_text():
                return os.kill(int(process.name), signal.SIGKILL)
    raise RuntimeError(f"{server} has no driver")


def killed_driver():
    """Only the writes that were running may fail."""
    old = one_server()
    failed = list(marks.values()).count(False)
    with load("LIBRA_OUTCOME_UNKNOWN") as seen:
        until("all users work", lambda: all(seen.values()))
        kill_driver(old)
        until_replaced(old, seen)
    failed = list(marks.values()).count(False) - failed
    expect(failed <= SLOTS, f"{failed} writes have failed on a server with {SLOTS} slots")
    check_state()


def until_pinned(sessions):
    configure(idleMinutes=0.05)

    def is_pinned():
        (server,) = group()["servers"]
        return server["state"] == "draining" and server["sessions"] == sessions

    until(f"only {sessions} sessions are left on the server", is_pinned)
    time.sleep(10)
    expect(is_pinned(), "a session has left its cache")


def error_of(client, sql="SELECT name FROM mine"):
    try:
        return client.run(sql)
    except Exception as error:
        return str(error)


def cache():
    """A cache or a checkpoint keeps its server, until an operator forces its session away or somebody clears it."""
    old = one_server()
    users["PySpark-alice"].spark.range(77).cache().count()
    users["PySpark-bob"].spark.catalog.cacheTable("mine")
    users["Rest-bob"].run(f"CACHE TABLE {TABLE}")
    loser = sit_down(PySpark, ARGS.connect, "bob")
    loser.spark.range(7).localCheckpoint()
    until_pinned(4)
    admin("POST", f"server-groups/{GROUP}/replace?force=true")
    until("the server has ended", lambda: old not in servers())
    one_server()
    error = error_of(loser)
    expect("LIBRA_SESSION_RESET" in error, f"a checkpoint is gone, and its user gets: {error}")
    loser.close()
    users["Jdbc-bob"].run("CACHE TABLE mine")
    until_pinned(1)
    users["Rest-alice"].run("CLEAR CACHE")
    night()


def bad_settings():
    night()
    configure({"spark.serializer": "org.example.Missing"})
    for name, error in zip(users, each(error_of)):
        expect("org.example.Missing" in error, f"{name} does not get Spark's reason: {error}")
    del settings["config"]["spark.serializer"]
    one_server()


def slow_start():
    """Another group takes all cores for three minutes. Suspended sessions and new ones wait."""
    night()
    other = {"min": 1, "max": 1, "config": {**ARGS.config, "spark.driver.cores": ARGS.worker_cores}}
    admin("PUT", "server-groups/other", other)
    until("the other group has the cores", lambda: any(it["state"] == "warming" for it in group("other")["servers"]))
    writes = [threads.submit(insert, it) for it in users.values()]
    newcomers = [threads.submit(sit_down, *it) for it in kinds()]
    time.sleep(SLOW_START_SECONDS)
    expect(not any(it.done() for it in writes + newcomers), "a client has not waited for the start")
    admin("DELETE", "server-groups/other")
    for write in writes:
        write.result()
    for newcomer in newcomers:
        check_session(newcomer.result())
        newcomer.result().close()
    check_state()


def end():
    night()
    stay_at_zero(lambda it: it.close())


def main():
    functions = (day, scale_to_zero, spare, replacement, long_writes, killed_driver, cache, bad_settings, slow_start, end)
    steps = {it.__name__.replace("_", "-"): it for it in functions}
    if unknown := set(ARGS.steps) - set(steps):
        parser.error(f"{unknown} is no step. The steps are: {', '.join(steps)}")
    try:
        for step in [begin, *map(steps.get, ARGS.steps)]:
            faulthandler.dump_traceback_later(STEP_LIMIT_SECONDS, exit=True)
            say(f"step {step.__name__}")
            step()
        report(count=["steps", len(ARGS.steps)])
    except Exception:
        expect(False, traceback.format_exc())
    report(count=["rows inserted once", sum(marks.values())])
    # After an error, the driver would try to close its session for many minutes.
    for shell in Jdbc.shells:
        shell.kill()
    # Threads of the clients would keep this process alive.
    os._exit(bool(broken))


if __name__ == "__main__":
    main()
