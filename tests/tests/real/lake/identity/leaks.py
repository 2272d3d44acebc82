"""Searches for the tickets, tokens and keys of the whole run.

There are two positive controls. The search must find each kind of secret in the recorded traffic. And in each place it must find
CANARY, which has got there the way a secret could. So a place that is empty, or in an unknown encoding, fails the case.
"""

import contextlib
import re

import zstandard
from libra_kit import HttpError, Rest, equal, fails
from libra_kit.lakehouse import token_of
from libra_kit.nessie import ROOT_PASSWORD
from world import PAY

CANARY = "canary0in0place0of0a0real0one"
WORD = rb"[\w+/=-]{20,}"


def secrets(world):
    """The texts to search for, by kind. All JWTs of one key have the same header, so that finds those which no relay has seen too."""
    exchanges, keys = world.nessie.relay.exchanges, world.cluster.keys
    ends = lambda jwts: {part for jwt in jwts if jwt.count(".") == 2 for part in jwt.split(".")[::2]}
    vended = lambda name: {found for it in exchanges for found in re.findall(rf'"s3\.{name}" ?: ?"(.*?)"', it.response.decode())}
    return {
        "ticket": ends(ticket for ticket, _ in world.cluster.token_requests()),
        "token": ends(map(token_of, exchanges)),
        "vended key": vended("secret-access-key"),
        "vended session": ends(vended("session-token")),
        "key of the issuer": {line for group in keys.values() for key in group for line in key.splitlines() if "-----" not in line},
        "key of the store": {ROOT_PASSWORD},
        "canary": {CANARY},
    }


def kinds_in(contents, wanted):
    """The kinds of secrets in these texts or bytes, also inside frames of zstd."""
    words = set()
    for content in contents:
        data = content if isinstance(content, bytes) else str(content).encode()
        words.update(re.findall(WORD, data))
        for frame in re.finditer(re.escape(zstandard.FRAME_HEADER), data):
            with contextlib.suppress(zstandard.ZstdError):
                words.update(re.findall(WORD, zstandard.ZstdDecompressor().decompressobj().decompress(memoryview(data)[frame.start() :])))
    text = b" ".join(words).decode()
    return {kind for kind, values in wanted.items() if any(it in text for it in values)}


def files(world, *patterns):
    for pattern in patterns:
        for file in world.directory.glob(pattern):
            with contextlib.suppress(IsADirectoryError, FileNotFoundError):
                yield file.read_bytes()


def seen_by_a_python_worker(spark, table):
    """The environment, the task's properties, all strings that objects refer to, and the readable files near the worker."""

    def look(_):
        import gc
        import glob
        import os
        import sys

        from pyspark import TaskContext

        found = [os.environ, sys.argv, vars(TaskContext.get())]
        found += [it for it in gc.get_referents(*gc.get_objects()) if isinstance(it, (str, bytes))]
        for name in [*glob.glob("**", recursive=True), "stderr", "/proc/self/environ", f"/proc/{os.getppid()}/environ"]:
            with contextlib.suppress(OSError), open(name, "rb") as file:
                found.append(file.read())
        return b" ".join(set(re.findall(WORD, ascii(found).encode()))).decode()

    spark.addTag(CANARY)
    return spark.table(table).select(spark.udf.register("look", look)("salary")).first()[0]


def places(world):
    alice, admin, tables = world.alice, world.admin, ("lake.hr.pay", "signed.hr.pay")
    failing = [f"INSERT INTO {it} SELECT raise_error('{CANARY}' || salary) FROM {it}" for it in tables]
    descriptions = [f"EXPLAIN {mode} SELECT '{CANARY}', * FROM" for mode in ("EXTENDED", "FORMATTED", "COST", "CODEGEN")]
    descriptions += ["EXPLAIN EXTENDED DELETE FROM", "DESCRIBE EXTENDED", "SHOW CREATE TABLE", "SHOW TBLPROPERTIES"]
    plans = [alice.sql(f"{it} {table}") for it in descriptions for table in tables]
    alice.sql(f"SET note = {CANARY}")
    alice.sql(f"{PAY} WHERE string(salary) != '{CANARY}'")
    world.cluster.admin(f"pools set {CANARY}")
    errors = [alice.run(it, pool=CANARY)["error"] for it in failing]
    with world.pyspark("alice") as spark:
        errors += [fails(lambda: spark.sql(it).collect(), CANARY) for it in failing]
        settings = [spark.conf.getAll, alice.sql("SET"), admin.sql("SET"), world.cluster.admin("export")]
        worker = [seen_by_a_python_worker(spark, it) for it in tables]

    history = admin.call("GET", "statements?limit=1000")["statements"]

    def of_statements(part):
        for it in history:
            with contextlib.suppress(HttpError):
                yield admin.page(f"/api/v1/statements/{it['jobId']}{part}")

    of_batches = [admin.page(f"/api/v1/batches/{it['batchId']}/log") for it in admin.call("GET", "batches")["batches"]]
    ui = Rest(world.servers[0].ui)
    [application] = ui.call("GET", "applications")
    world.cluster.admin(f"backup {world.directory}/backup")
    return {
        "errors": errors + [it.get("error") for it in history],
        "plans": plans,
        "settings": settings,
        "Python worker": worker,
        "history": of_statements(""),
        "profiles": of_statements("/profile"),
        "logs of statements": of_statements("/log"),
        "Spark's UI": [ui.call("GET", f"applications/{application['id']}/{it}") for it in ("environment", "jobs", "sql?length=9999")],
        "logs of coordinators": files(world, "node-*/output.log"),
        "audit logs": files(world, "node-*/audit.log"),
        "logs of drivers": [*files(world, "server-*/output.log"), *of_batches],
        "logs of executors": files(world, "*/home/work/**/std*"),
        "event logs and checkpoints": files(world, "events/**/*", "homes/**/*", "shared/**/*"),
        "backup": files(world, "backup"),
        "data directories": files(world, "node-*/data/**/*"),
    }


def no_ticket_token_or_key_is_in_a_log_an_error_a_plan_a_backup_or_a_python_worker(world):
    contents, wanted = places(world), secrets(world)
    traffic = [world.nessie.relay.exchanges, world.cluster.token_requests(), world.nessie.process.variables, *files(world, "node-1/*-keys")]
    equal(kinds_in(traffic, wanted) | {"canary"}, set(wanted), "the control")
    found = {place: kinds_in(it, wanted) for place, it in contents.items()}
    equal({place: kinds for place, kinds in found.items() if kinds != {"canary"}}, {}, "places with a secret, or without the canary")
    print(f"searched {len(found)} places for", {kind: len(values) for kind, values in wanted.items()})
