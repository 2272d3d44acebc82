"""Tokens expire, keys change, and coordinators and servers die."""

import contextlib
import json
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path

from libra_kit import DENIED, equal, eventually, fails, fetch_json, has_ended
from libra_kit.lakehouse import ADMIN_TOKEN, ClusterClient, fields_of, new_signing_key, new_ticket_key, token_of
from world import PAY, SALARY, TOKEN_SECONDS, column, denied, is_commit, until

# The slow statement has one task. The catalog delays the signature for each of its files.
SLOW_FILES, SECONDS_PER_FILE = 100, 10


def slowly(look):
    """For a wait whose look runs a statement."""
    return lambda: look() or time.sleep(2)


def accepted_tokens(world, table, start=0):
    """The fields of each token with which the catalog has served a request for this table."""
    exchanges = world.nessie.relay.exchanges[start:]
    return [fields_of(it) for it in {token_of(it) for it in exchanges if it.status == 200 and table in f"{it.path} {it.body}"}]


@contextlib.contextmanager
def stream(world, table):
    """Bob's stream of 0, 1, 2, … into a table of `sales`. Yields a function that waits for its next commit."""

    def wait_for_commit():
        start = len(world.nessie.relay.exchanges)

        def has_committed():
            assert not has_ended(now := world.bob.current(statement)), now
            return any(is_commit(it, table) and it.status == 200 for it in world.nessie.relay.exchanges[start:])

        until("the stream commits", slowly(has_committed))

    with world.pyspark("bob") as spark:
        numbers = spark.readStream.format("rate").option("numPartitions", 1).load().select("value")
        query = numbers.writeStream.trigger(processingTime="10 seconds").toTable(f"sales.{table}", format="iceberg")
        [statement] = until("the stream is listed", slowly(lambda: [it for it in world.bob.statements("running") if it.get("streams")]))
        yield wait_for_commit
        wait_for_commit()
        query.stop()
    rows = column(world.bob, f"TABLE sales.{table}")
    assert len(rows) > 1 and rows == list(range(len(rows))), rows


@contextlib.contextmanager
def slow_statement(world):
    """Alice's INSERT, which runs until the end of the `with` block."""
    is_over = threading.Event()

    def delay(exchange):
        if exchange.status and b"by_statement" in exchange.body and b".parquet" in exchange.body:
            is_over.wait(SECONDS_PER_FILE)
        return True

    world.alice.sql("CREATE OR REPLACE TABLE hr.by_statement (id BIGINT) PARTITIONED BY (id) TBLPROPERTIES ('write.distribution-mode' = 'none')")
    with world.nessie.relay.only(delay):
        statement = world.alice.submit(f"INSERT INTO signed.hr.by_statement SELECT id FROM range(0, {SLOW_FILES}, 1, 1)")
        yield statement
        is_over.set()
    world.alice.rows_of(statement)
    equal(world.alice.current(statement).get("attempts", 1), 1)
    equal(column(world.alice, "TABLE hr.by_statement"), list(range(SLOW_FILES)))


@contextlib.contextmanager
def batch(world):
    """Erin's batch, which writes until the end of the `with` block. Yields its path in the REST API."""
    erin, stop, start = world.erin, world.directory / "stop-the-batch", len(world.nessie.relay.exchanges)
    erin.sql("CREATE TABLE etl.by_batch (id INT)")
    submitted = erin.call("POST", "batches", {"file": f"local:{Path(__file__).with_name('batch.py')}", "args": [str(stop)]})
    path = f"batches/{submitted['batchId']}"

    def has_written():
        assert is_active(erin.call("GET", path)), erin.page(f"/api/v1/{path}/log")[-2500:]
        return any(is_commit(it, "by_batch") for it in world.nessie.relay.exchanges[start:])

    try:
        until("the batch writes", slowly(has_written))
        yield path
    finally:
        stop.touch()
    ended = until("the batch ends", slowly(lambda: not is_active(now := erin.call("GET", path)) and now))
    log = erin.page(f"/api/v1/{path}/log")
    equal((ended["state"], ended["attempts"]), ("succeeded", 1), log[-2500:])
    assert "refused:" in log and "role 'erin' on content 'hr.pay'" in log and str(SALARY) not in log
    equal(column(erin, "TABLE etl.by_batch"), list(range(int(re.search(r"^rows: (\d+)", log, re.M)[1]))))


def is_active(work):
    return work["state"] not in ("succeeded", "failed", "cancelled")


def a_statement_a_batch_and_a_stream_outlive_three_tokens_and_each_coordinator(world):
    users = {"by_statement": "alice", "by_batch": "erin", "by_stream": "bob"}
    with batch(world) as batch_path, stream(world, "by_stream") as wait_for_commit, slow_statement(world) as statement:
        start, began = len(world.nessie.relay.exchanges), time.time()

        def until_each(what, holds):
            def look():
                assert is_active(now := world.alice.current(statement)) and is_active(now := world.erin.call("GET", batch_path)), now
                return all(holds(accepted_tokens(world, table, start)) for table in users)

            until(what, slowly(look))

        until_each("all three run", bool)
        for node in world.cluster.nodes:
            node.kill()
            killed = time.time()
            try:
                until_each("a token from another coordinator", lambda tokens: any(it["exp"] > killed + TOKEN_SECONDS for it in tokens))
                wait_for_commit()
            finally:
                node.start().wait_until_ready()
        until_each("three tokens have expired", lambda tokens: sum(it["exp"] < time.time() for it in tokens) >= 3)
        until_each("three lifetimes have passed", lambda _: time.time() > began + 3 * TOKEN_SECONDS)
    for table, user in users.items():
        tokens = accepted_tokens(world, table, start)
        equal({it["sub"] for it in tokens}, {user})
        assert all(it["exp"] <= time.time() + TOKEN_SECONDS for it in tokens), tokens


def a_session_works_again_after_an_outage_of_all_token_endpoints(world):
    alice = world.alice
    alice.sql(f"CREATE OR REPLACE TEMPORARY VIEW before_the_outage AS {PAY}")
    with contextlib.ExitStack() as outage:
        for node in world.cluster.nodes:
            outage.enter_context(node.relay.only(lambda it: it.path != "/oauth/token"))
        error = until("the last token has expired", slowly(lambda: alice.run("TABLE before_the_outage").get("error")))
    assert "token" in error["message"] and error["errorClass"] != DENIED, error
    equal(column(alice, "TABLE before_the_outage"), [SALARY])


def a_disabled_user_gets_no_new_token(world):
    cluster = world.cluster
    frank = ClusterClient(cluster, cluster.create_token("frank", "--group readers"))
    is_franks = lambda token: token and fields_of(token)["sub"] == "frank"
    with world.holding(lambda it: is_franks(token_of(it)), then_passes=True) as held:
        frank.submit("TABLE hr.open")
        until("Frank's statement calls the catalog", lambda: held)
        form = next(it.body for _, it in cluster.token_requests() if token_of(held[0]).encode() in it.response)
        for node in cluster.nodes:
            assert is_franks(fetch_json("POST", f"{node.url}/oauth/token", form)["access_token"])
        cluster.admin("users disable frank")
        for node in cluster.nodes:
            fails(lambda: fetch_json("POST", f"{node.url}/oauth/token", form), "invalid_grant", "disabled")


def issuer_health(node):
    """The node as a whole is DOWN, with status 503, because of the refused catalogs."""
    with contextlib.closing(HTTPConnection(node.addresses["http"])) as connection:
        connection.request("GET", "/actuator/health", headers={"Authorization": f"Bearer {ADMIN_TOKEN}"})
        return json.load(connection.getresponse())["components"]["issuer"]["details"]


def no_statement_fails_while_the_keys_are_rotated(world):
    cluster, is_over = world.cluster, threading.Event()
    readers = {world.alice: 0, world.bob: 0, world.dora: 0}
    [old_id] = issuer_health(cluster.nodes[0])["signingKeys"]
    cluster.keys["signing-keys"].append(new_signing_key())
    cluster.keys["ticket-keys"].append(new_ticket_key())
    (old, new), (old_ticket, new_ticket) = (it[-2:] for it in cluster.keys.values())

    def read(user):
        while not is_over.wait(1):
            equal(user.sql("TABLE hr.open", cache=False), [[1]])
            readers[user] += 1

    def until_read(what, look):
        # `result` raises the error of a failed statement.
        until(what, slowly(lambda: [it.result() for it in load if it.done()] or look()))

    def distribute(signing_keys, ticket_keys):
        for node in cluster.nodes:
            node.write_keys("ticket-keys", ticket_keys)
            node.write_keys("signing-keys", signing_keys)
            eventually(lambda: [it == old_id for it in issuer_health(node)["signingKeys"]], [it == old for it in signing_keys], "the keys")
            before = dict(readers)
            until_read("each user has read again", lambda: all(readers[it] > before[it] for it in readers))
        until_read("the catalog accepts the keys", lambda: all(issuer_health(it)["trials"].get("lake") == "accepted" for it in cluster.nodes))

    with stream(world, "rotated"), ThreadPoolExecutor() as threads:
        start, load = len(world.nessie.relay.exchanges), [threads.submit(read, it) for it in readers]
        tokens = lambda table: accepted_tokens(world, table, start)
        try:
            distribute([old, new], [old_ticket, new_ticket])
            distribute([new, old], [new_ticket, old_ticket])
            until_read("the old key's tokens have expired", lambda: all(it["exp"] < time.time() for it in tokens("/tables/") if it["kid"] == old_id))
            # The stream still has a ticket of the old ticket key.
            distribute([new], [new_ticket, old_ticket])
            removed = time.time()
        finally:
            is_over.set()
        until("the stream has a new token", slowly(lambda: any(it["exp"] > removed + TOKEN_SECONDS for it in tokens("rotated"))))
    equal([it.result() for it in load], [None] * 3)
    equal(len({(it["sub"], it["kid"]) for it in tokens("/open")}), 6, "three users with two keys")
    print(f"{sum(readers.values())} statements ran during the rotation")


def a_moved_session_keeps_its_user(world):
    first, second = world.servers
    second.start().wait_until_ready()
    world.cluster.admin(f"servers add {second.address}")
    world.cluster.admin(f"servers drain {second.address}")
    with world.pyspark("alice") as alice, world.pyspark("bob") as bob:
        for spark, table in ((alice, "pay"), (bob, "open")):
            spark.sql("USE hr")
            spark.sql(f"CREATE TEMPORARY VIEW in_sql AS TABLE {table}")
            spark.table(table).createTempView("of_frame")
        before, start = alice.conf.get("spark.app.id"), len(world.nessie.accesses())
        world.cluster.admin(f"servers undrain {second.address} --wait")
        world.cluster.admin(f"servers drain {first.address} --wait")
        for spark, value in ((alice, SALARY), (bob, 1)):
            equal([row[0] for row in spark.sql("TABLE in_sql UNION ALL TABLE of_frame").collect()], [value, value])
            assert spark.conf.get("spark.app.id") != before
        seen = {(who, path.split("/")[-1]) for who, _, path, _ in world.nessie.accesses()[start:] if path.endswith(("/pay", "/open"))}
        equal(seen, {("alice", "pay"), ("bob", "open")})
        fails(lambda: bob.table("pay").collect(), DENIED)


def commit_from_outside(world, commit):
    """Adds a snapshot with the same files as that of a `commit`, as the compaction of another engine could."""
    [last] = json.loads(commit.response)["metadata"]["snapshots"]
    new = {key: last[key] + 1 for key in ("snapshot-id", "sequence-number", "timestamp-ms")}
    snapshot = last | new | {"parent-snapshot-id": last["snapshot-id"], "summary": {"operation": "replace"}}
    main = {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": new["snapshot-id"]}
    body = {"requirements": [], "updates": [{"action": "add-snapshot", "snapshot": snapshot}, main]}
    fetch_json("POST", commit.path.replace("/iceberg", world.nessie.direct_uri), body, {"Authorization": commit.headers["authorization"]})


def writes_take_effect_once_if_spark_is_killed_before_or_after_their_commit(world):
    """The sessions are on the second server. The first one takes over."""
    first, second = world.servers
    # The user, and the expected `written`, `attempts` and `recovered`.
    writes = {
        "signed.hr.computing": (world.alice, ("yes", 2, False)),
        "notes.commit_lost": (world.dora, ("yes", 2, False)),
        "sales.commit_landed": (world.bob, ("yes", 1, True)),
        # Nessie shows only the last snapshot, so Libra cannot find this commit. It must not repeat it.
        "etl.commit_covered": (world.erin, ("unknown", 1, False)),
    }
    for table, (user, _) in writes.items():
        user.sql(f"CREATE OR REPLACE TABLE {table} AS SELECT 0L AS id")
    start = len(world.nessie.accesses())

    def is_the_moment(it):
        if not it.status:
            return (b"computing" in it.body and b".parquet" in it.body) or is_commit(it, "commit_lost")
        if is_commit(it, "commit_covered"):
            commit_from_outside(world, it)
        return is_commit(it, "commit_landed") or is_commit(it, "commit_covered")

    with world.holding(is_the_moment, then_passes=False) as held:
        statements = [user.submit(f"INSERT INTO {table} SELECT id FROM range(1, 4, 1, 1)") for table, (user, _) in writes.items()]
        until("all writes are held", lambda: len({fields_of(token_of(it))["sub"] for it in held}) == len(writes))
        second.kill()
    world.cluster.admin(f"servers undrain {first.address} --wait")
    (world.directory / "fence.confirms").touch()
    for (table, (user, expected)), statement in zip(writes.items(), statements):
        ended = until("the write ends", lambda: has_ended(now := user.current(statement, wait=20)) and now)
        found = (ended["written"], ended.get("attempts", 1), ended.get("recovered", False))
        equal((found, column(user, f"TABLE {table}")), (expected, [0, 1, 2, 3]), f"{table}: {ended.get('error')}")
    seen = {(who, path.split("_")[-1]) for who, _, path, _ in world.nessie.accesses()[start:] if "/commit_" in path}
    equal(seen, {("dora", "lost"), ("bob", "landed"), ("erin", "covered")})
    denied(world.bob, PAY)
