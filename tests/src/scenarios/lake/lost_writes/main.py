"""Draws writes and the moments at which they lose their server, and injects the faults. The last line is the outcome as JSON."""

import collections
import itertools
import json
import logging
import math
import os
import random
import re
import signal
import time
import traceback
from pathlib import Path

from attacks import ATTACKS
from contention import eight_merges
from libra_kit import HttpError, equal, fetch_json
from writes import (
    BACK,
    COMMIT,
    CTAS,
    DATA_FILE,
    HEALED,
    INCOMPLETE,
    INSERT,
    LOST,
    MERGE,
    NOT_WRITTEN,
    OVERWRITE,
    PREPARED,
    RAN_AGAIN,
    RECOVERED,
    SETUP,
    SUCCEEDED,
    UNKNOWN,
    Table,
    User,
    Write,
    control,
    replace_table,
    threads,
    until,
)

FAULTS = ["kill", "pause", "kill with leader", "fence", "SIGTERM"]
MAX_WRITES_PER_FAULT = 75
KINDS = {
    "INSERT": INSERT,
    "OVERWRITE": OVERWRITE,
    "CTAS": CTAS,
    "MERGE": MERGE,
    "spark.sql": lambda it: it.user.spark.sql(it.sql(INSERT)).collect(),
    "insertInto": lambda it: it.frame().write.insertInto(it.table.name),
    "saveAsTable": lambda it: it.writer("append").saveAsTable(it.table.name),
    "saveAsTable(overwrite)": replace_table,
    "writeTo": lambda it: it.frame().writeTo(it.table.name).append(),
    "save(append)": lambda it: it.writer("append").save(it.table.path),
    "save(errorifexists)": lambda it: it.writer("error").save(it.table.path),
    "save(ignore)": lambda it: it.writer("ignore").save(it.table.path),
}
# Spark cannot do these.
UNSUPPORTED = r"(parquet|partitioned) (MERGE|writeTo)|iceberg save\("
MOMENTS = ["start", "computation", "computation", "before-commit", "commit-lost", "commit-lands", "after-commit"]
# About how many requests an INSERT makes before its first data file, from there to its commit, and after that.
REQUESTS = {"parquet": (12, 32, 19), "partitioned": (12, 36, 22), "delta": (8, 8, 8), "iceberg": (1, 8, 2)}
HIT = "random writes that lost their server"
IN_COMMIT = "INSERTs and MERGEs on Delta and Iceberg, lost in their commit"

rng, began = random.Random(SETUP["seed"]), time.monotonic()
counted, broken = [], []
# Later writes use the tables again. That is cheaper, and shows that a recovery leaves a table usable.
free_tables = collections.defaultdict(list)


def log(text):
    print(f"{time.monotonic() - began:5.0f} s  {text}", flush=True)


def table_for(user, format, kind):
    if kind == "CTAS" or kind.startswith("save("):
        return Table(format, None if kind == "CTAS" else "s3a://lake/files")
    try:
        return free_tables[format].pop()
    except IndexError:
        return Table(format).create(user)


def random_write(loss, format, kind, moment, share):
    """`share` chooses among the requests of the moment."""
    write = Write(loss.user, table_for(loss.user, format, kind), KINDS[kind])
    early, before, after = ([""] * (1 + int(share * it)) for it in REQUESTS[format])
    if moment != "start":
        write.run_to(DATA_FILE)
    yield PREPARED
    if moment == "start":
        write.start(*early)
    elif moment != "computation":
        write.continue_to(*{"before-commit": before, "after-commit": [COMMIT[format], *after]}.get(moment, [COMMIT[format]]))
    # A held request can block other writes, for example under Spark's lock of the metastore. They are hit where they wait.
    until("the write stands still", lambda: write.is_held_or_done() or loss.is_store_idle())
    has_ended, is_held = write.client.done(), write.hold.is_reached()
    yield LOST
    if loss.fault == "pause" and moment == "computation":
        write.end()
    write.hold.discard() if moment == "commit-lost" and is_held and loss.fault != "pause" else write.hold.deliver()
    # It runs beside the recovery, because other cases may hold requests that it waits for. The short form saves most of these reads.
    table, is_in_commit = write.table, write.table.source == "parquet" and "commit" in moment
    early_read = threads.submit(table.select, loss.reader) if is_in_commit or not SETUP.get("short") else None
    yield HEALED
    if early_read:
        check_early_read(loss, write, early_read.result())
    ends = [RAN_AGAIN] if moment == "computation" else [RAN_AGAIN, RECOVERED, SUCCEEDED, UNKNOWN]
    if callable(write.code) and loss.node == loss.user.node:
        ends.append(NOT_WRITTEN)
    end = write.check(*ends)
    if write.statement["written"] == "yes" and not write.table.path:
        free_tables[format].append(write.table)
    if table.rows == INCOMPLETE:
        yield BACK
        check_mark_and_repair(loss, table)
    if has_ended:
        counted.append("random writes that ended before the fault")
        return end
    counted.extend([HIT, f"by format: {format}", f"by kind: {kind}", f"by moment: {moment if is_held else 'blocked'}: {end}"])
    if error := write.statement.get("error"):
        reason = re.sub(r"\S*(://|n[0-9a-f]{10}|job-)\S*", "…", error["message"].splitlines()[0])
        counted.append(f"by reason: {write.table.source}: {reason:.260}")
    is_insert = kind not in ("OVERWRITE", "CTAS", "saveAsTable(overwrite)") and not write.table.path
    if is_insert and write.table.source != "parquet" and is_held and moment in ("commit-lost", "commit-lands", "after-commit"):
        counted.extend([IN_COMMIT] + [f"{IN_COMMIT}, that succeeded"] * (not error))
    return end


def check_early_read(loss, write, ended):
    """A read just after the fault has the old rows, the new rows, or an error."""
    if error := ended.get("error"):
        counted.append(f"reads just after the fault: {error['errorClass']}")
        return
    before, found = write.table.rows, write.table.found_in(ended, loss.reader)
    assert found in (before, write.rows_after(before)), f"{write.table.name} had {before}, and {ended['jobId']} has read a part: {found}"
    counted.append(f"reads just after the fault: {'old' if found == before else 'new'} rows")


def new_user_on(server):
    """Returns None if the user's session opens elsewhere."""
    user = User()
    user.sql("SELECT 1", cache=False)
    return user if user.call("GET", "sessions/default")["server"] == server else None


def check_mark_and_repair(loss, table):
    """The restarted server refuses the table too, until it is overwritten or accepted."""
    equal(table.read(loss.returner), INCOMPLETE, table.name)
    assert re.search(f"{table.id}/ .*incomplete", control("admin", "locks list")), table.name
    table.rows = {}
    if table.path:
        control("admin", f"locks accept {table.path} --yes")
        assert table.read(loss.user) != INCOMPLETE, table.name
    else:
        Write(loss.returner, table, OVERWRITE).start().check(SUCCEEDED, reader=loss.user)
    counted.append(f"tables that were refused after the restart, and then {'accepted' if table.path else 'overwritten'}")


def random_writes():
    """Yields the arguments of `random_write`: each combination once, before any comes again."""
    combinations = [it for it in itertools.product(COMMIT, KINDS, MOMENTS) if not re.match(UNSUPPORTED, " ".join(it))]
    while True:
        rng.shuffle(combinations)
        yield from ([*it, rng.randrange(100) / 100] for it in combinations)


def is_idle(executions):
    try:
        return all(it["status"] != "RUNNING" for it in fetch_json("GET", executions))
    except HttpError as error:
        # Spark cannot list an execution that runs a job while it is still planned, as a small write does.
        equal(error.status, 404, error)
        return False


class Loss:
    """One fault of one server, with the cases that share it. `node` is the coordinator that dies too."""

    def __init__(self, fault, server):
        self.fault, self.server, self.pid = fault, server, control("server_pid", server)
        leader = control("leader")
        self.node = leader if fault == "kill with leader" else None
        self.user, self.waiting = User(leader % 3 + 1), []
        # The session of the first opens after the fault, and that of the second when the server is back.
        self.reader, self.returner = User(), None
        self.last_look = self.last_request = 0

    def is_store_idle(self):
        now = time.monotonic()
        if now > self.last_look + 1:
            self.last_look = now
            if control("take_requests") or not self.last_request:
                self.last_request = now
        return 0 < self.last_request < now - 15

    def has_exited(self):
        return Path(f"/proc/{self.pid}/stat").read_text().rsplit(") ")[-1].startswith("Z")

    def await_move(self):
        """Waits until the session of `user` is on the other server.

        A statement sent before the move would need a second attempt. Second attempts run one at a time, and other cases hold theirs.
        """
        other = SETUP["servers"][1 - self.server]
        until("the session has moved", lambda: self.user.call("GET", "sessions/default")["server"] == other)

    def advance(self, stage):
        """Runs the cases that wait for this stage, all at once, until they wait again."""

        def step(waiting):
            awaited, name, case = waiting
            try:
                return (next(case), name, case) if awaited == stage else waiting
            except StopIteration as passed:
                counted.append("cases that passed")
                log(f"ok: {name}: {passed.value or 'as expected'}")
            except Exception as error:
                broken.append(f"{name}: {error!r}")
                log(f"FAILED: {name}\n{traceback.format_exc():.4000}")

        self.waiting = [it for it in threads.map(step, self.waiting) if it]

    def run(self, cases):
        own, other = SETUP["servers"][self.server], SETUP["servers"][1 - self.server]
        log(f"{self.fault} of {own}: {len(cases)} cases")
        # New sessions open on the server that is not drained.
        control("admin", f"servers drain {other}")
        self.user.sql("CREATE NAMESPACE IF NOT EXISTS ice.db")
        ui, app = (self.user.sql(f"SET spark.{it}")[0][1] for it in ("ui.port", "app.id"))
        executions = f"http://127.0.0.1:{ui}/api/v1/applications/{app}/sql?details=false&planDescription=false&length=9999"
        self.waiting = [(None, name, case(self, *arguments)) for name, case, arguments in cases]
        self.advance(None)
        self.advance(PREPARED)
        control("admin", f"servers undrain {other}")

        log("the fault begins")
        counted.append(f"faults: {self.fault}")
        if self.fault in ("pause", "fence"):
            os.kill(self.pid, signal.SIGSTOP)
        elif self.fault == "coordinators":
            for node in range(len(SETUP["nodes"])):
                control("restart_node", node + 1)
        else:
            os.kill(self.pid, signal.SIGTERM if self.fault == "SIGTERM" else signal.SIGKILL)
            self.restart_node(self.node)
            until("the server has exited", self.has_exited)
        if self.fault == "pause":
            control("admin", f"servers drain {own}")
        self.advance(LOST)

        log("the fault ends")
        if self.fault == "pause":
            os.kill(self.pid, signal.SIGCONT)
            until("the woken server is idle", lambda: is_idle(executions))
            control("admin", f"servers undrain {own}")
        elif self.fault == "fence":
            target = Path(f"{SETUP['fence']}.pid")
            target.write_text(str(self.pid))
            until("the fence command has killed the server", self.has_exited)
        elif self.fault == "two kills":
            control("restart_server", 1 - self.server)
        elif self.fault != "coordinators":
            control("restart_server", self.server)
        if self.fault == "SIGTERM":
            # In the middle of the recovery.
            self.node = control("leader")
            self.restart_node(self.node)
        self.advance(HEALED)
        if self.fault == "fence":
            target.unlink()
            # Only now, because the new process would confirm the termination too.
            control("restart_server", self.server)
        if self.waiting:
            control("admin", f"servers drain {other}")
            self.returner = until("a session on the server that is back", lambda: new_user_on(own))
            self.advance(BACK)
            control("admin", f"servers undrain {other}")
        for hold in control("held"):
            control("discard", hold)

    @staticmethod
    def restart_node(node):
        if node:
            control("restart_node", node)
            counted.append("faults: kills of the leader")


def main():
    # PySpark logs the server's stack trace of each error.
    logging.disable()
    servers, draws = itertools.cycle([0, 1]), random_writes()

    def run(fault, writes):
        cases = [it[1:] for it in ATTACKS if it[0] == fault and f"faults: {fault}" not in counted]
        cases += [(random_write, it) for it in itertools.islice(draws, min(writes, MAX_WRITES_PER_FAULT))]
        cases = [(" ".join([case.__name__, *map(str, arguments), f"({fault})"]), case, arguments) for case, arguments in cases]
        if cases := [it for it in cases if re.search(SETUP["only"], it[0])]:
            Loss(fault, next(servers)).run(cases)

    for format in ("delta", "iceberg"):
        if re.search(SETUP["only"], f"eight_merges {format}"):
            log(eight_merges(format, counted, broken))
    for turn, fault in enumerate(itertools.cycle(FAULTS)):
        missing = SETUP["count"] - counted.count(HIT)
        if turn >= len(FAULTS) and (missing <= 0 or broken or SETUP["only"]):
            break
        # Some more, because a write can end before its moment.
        run(fault, math.ceil(1.1 * max(missing, 1) / max(len(FAULTS) - turn, 1)))
    run("two kills", 0)
    run("coordinators", 0)
    if counted.count(f"{IN_COMMIT}, that succeeded") < 0.9 * counted.count(IN_COMMIT):
        broken.append(f"less than 90 % have succeeded of the {IN_COMMIT}")
    print(json.dumps({"counts": collections.Counter(counted), "broken": broken}), flush=True)


# Threads of the clients would keep this process alive.
try:
    main()
except BaseException:
    log("\n".join([*broken, traceback.format_exc()]))
    os._exit(1)
os._exit(0)
