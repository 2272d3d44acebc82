"""Eight MERGEs meet on one table, from two Spark servers and without a fault."""

import os
from pathlib import Path

from libra_kit import equal
from writes import DATA_FILE, SETUP, Table, User, Write, control

WRITERS, ROWS, ROUNDS = 8, 80_000, 3
MAX_RATIO = 2.2
SAME_ROWS = (f"MERGE INTO {{table.name}} t USING (SELECT id FROM range({ROWS})) s ON t.id = s.id "
             "WHEN MATCHED THEN UPDATE SET merges = merges + 1")


def users_of_both_servers():
    """Returns `WRITERS` users, half of them on each server."""
    # Draining one server cannot place the sessions, because it also moves those that are already open.
    users = {server: [] for server in SETUP["servers"]}
    for _ in range(4 * WRITERS):
        user = User()
        user.sql("CREATE NAMESPACE IF NOT EXISTS ice.db")
        users[user.call("GET", "sessions/default")["server"]].append(user)
        if all(len(it) >= WRITERS // 2 for it in users.values()):
            return [user for it in users.values() for user in it[: WRITERS // 2]]
    raise AssertionError(f"the servers have {[len(it) for it in users.values()]} sessions, but each needs {WRITERS // 2}")


def processor_seconds():
    """Of both servers, without the threads of the JVM's compilers. Their work depends on the age of the process."""
    def ticks(directory):
        name, fields = (directory / "stat").read_text().rsplit(") ", 1)
        return name, sum(map(int, fields.split()[11:13]))

    total = 0
    for server in range(len(SETUP["servers"])):
        process = Path(f"/proc/{control('server_pid', server)}")
        total += ticks(process)[1]
        for thread in (process / "task").iterdir():
            try:
                name, used = ticks(thread)
                total -= used * ("Compiler" in name)
            except OSError:
                pass
    return total / os.sysconf("SC_CLK_TCK")


def runs_of(writes):
    """Waits for the writes, which must succeed, and returns how often each has run."""
    for write in writes:
        write.client.result()
    return [write.user.ended(write.statement)["attempts"] for write in writes]


def eight_merges(format, counted, broken):
    """Returns the figures as a sentence."""
    users, table = users_of_both_servers(), Table(format)
    users[0].sql(f"CREATE TABLE {table.name} USING {format} PARTITIONED BY (part) AS "
                 f"SELECT id, 0 AS merges, id % {WRITERS} AS part FROM range(0, {ROWS}, 1, 1)")

    def merge(user):
        return Write(user, table, SAME_ROWS).start()

    in_sequence, at_once, all_runs = [], [], []
    # The first round warms both servers up.
    for _ in range(1 + ROUNDS):
        began = processor_seconds()
        equal([runs_of([merge(user)]) for user in users], [[1]] * WRITERS)
        between = processor_seconds()
        all_runs += runs_of([merge(user) for user in users])
        in_sequence.append(between - began)
        at_once.append(processor_seconds() - between)

    own_partition = SAME_ROWS.replace("t.id = s.id", "t.id = s.id AND t.part = %d")
    writes = [Write(user, table, own_partition % part).run_to(DATA_FILE) for part, user in enumerate(users)]
    for write in writes:
        write.hold.deliver()
    equal(runs_of(writes), [1] * WRITERS, "the runs of MERGEs into different partitions")

    merges = 2 * WRITERS * (1 + ROUNDS) + 1
    found = users[0].sql(f"SELECT merges, count(*) FROM {table.name} GROUP BY merges")
    equal([[int(it) for it in row] for row in found], [[merges, ROWS]])
    ratio = sum(at_once[1:]) / sum(in_sequence[1:])
    figures = (f"eight MERGEs on {format}: {ratio:.2f} times the processor time of a sequence ({sum(in_sequence[1:]) / ROUNDS:.1f} s); "
               f"{all_runs.count(2)} of {len(all_runs)} ran twice")
    # Without a second run, no MERGEs would have met.
    if max(all_runs) != 2 or ratio > 1.1 * MAX_RATIO:
        broken.append(f"{figures}; runs: {all_runs}")
    counted.extend(["cases that passed", figures])
    return figures
