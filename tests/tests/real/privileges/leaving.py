"""Ann changes her team, and then leaves. She has open connections on each port of three nodes.

The last argument has for each node the URL of REST, and the ports of Spark Connect,
Flight SQL, Thrift and Livy. The script prints times and does not check them, because tests share the machine.
"""

import json
import sys
import tempfile
import threading
import time
from pathlib import Path

from adbc_driver_flightsql import dbapi
from libra_kit import DENIED, LivySession, Rest, fails, has_ended, request, run_cases, spark_session, wait_until
from libra_kit.users import TOKENS, add_user, api, call, rest, session, shell
from pyhive import hive

NODES = json.loads(sys.argv[5])
DIRECTORY = Path(tempfile.mkdtemp())
SELECT = "SELECT count(*) AS people FROM salaries"
SLEEP = "SELECT java_method('java.lang.Thread', 'sleep', 600000L + id) FROM range(0, 1, 1, 1)"


def open_events(url):
    return request("GET", url, headers=api("ann", {"Accept": "text/event-stream"}).headers)


def over_rest(url):
    ann = Rest(url, TOKENS["ann"])

    def run(sql):
        statement = ann.submit(sql)
        open_events(f"{url}/api/v1/statements/{statement['jobId']}/events").read()
        ann.rows_of(ann.current(statement))

    return run


def over_connect(port):
    spark = spark_session(f"sc://127.0.0.1:{port}/;authorization=Bearer%20{TOKENS['ann']}")
    return lambda sql: spark.sql(sql).collect()


def with_cursor(connection):
    cursor = connection.cursor()

    def run(sql):
        cursor.execute(sql)
        cursor.fetchall()

    return run


def over_flight(port):
    login = {"username": "ann", "password": TOKENS["ann"]}
    return with_cursor(dbapi.connect(f"grpc+tcp://127.0.0.1:{port}", login, autocommit=True))


def over_thrift(port):
    return with_cursor(hive.connect("127.0.0.1", port, username="ann", password=TOKENS["ann"], auth="LDAP"))


def over_livy(port):
    return LivySession(f"127.0.0.1:{port}", TOKENS["ann"]).sql


def last_pools():
    return {it["pool"] for it in call("admin", "GET", f"statements?user=ann&limit={len(CLIENTS)}")["statements"]}


def a_group_change_updates_the_privileges_and_pool_of_open_sessions(clients):
    for run in clients.values():
        fails(lambda: run(SELECT), DENIED)
    assert last_pools() == {"sales"}
    fails(lambda: rest("ann")(f"CREATE VIEW head_count AS {SELECT}"), DENIED)
    shell("libra admin groups add hr ann; libra admin groups remove sales ann")
    for run in clients.values():
        run(SELECT)
    assert last_pools() == {"hr"}
    rest("ann")(f"CREATE VIEW head_count AS {SELECT}")
    rest("ann")("GRANT SELECT ON head_count TO bob")
    assert rest("bob")("SELECT * FROM head_count") == [(3,)]
    shell("libra admin groups remove hr ann")
    # Her view loses the privilege before she sends anything.
    fails(lambda: rest("bob")("SELECT * FROM head_count"), DENIED)
    for run in clients.values():
        fails(lambda: run(SELECT), DENIED)
    shell("libra admin groups add hr ann ben")


def active_statements():
    statements = call("admin", "GET", "statements?user=ann&limit=20")["statements"]
    return [it for it in statements if not has_ended(it)]


def start_batch():
    (DIRECTORY / "job.py").write_text(f"import time\nopen('{DIRECTORY}/runs', 'w').close()\ntime.sleep(600)")
    batch = call("ann", "POST", "batches", {"file": f"{DIRECTORY}/job.py"})["batchId"]
    wait_until("the batch runs", (DIRECTORY / "runs").exists)
    return batch


def leaves(clients):
    batch = start_batch()
    notebook = session("ann")
    stream = notebook.readStream.format("rate").load().writeStream.format("noop").trigger(processingTime="5 seconds")
    stream = stream.option("checkpointLocation", f"{DIRECTORY}/stream").start()
    wait_until("the stream runs", lambda: stream.lastProgress is not None or not stream.isActive)
    assert stream.isActive, stream.exception()
    pages = {f"console {url}": open_events(f"{url}/console/live") for url, *_ in NODES}
    ends = {}

    def wait(name, action):
        error = fails(action)
        ends[name] = time.time(), error

    actions = {name: (lambda run=run: run(SLEEP)) for name, run in clients.items()}
    actions |= {name: page.read for name, page in pages.items()}
    for item in actions.items():
        threading.Thread(target=wait, args=item, daemon=True).start()
    wait_until("all statements are active", lambda: ends or len(active_statements()) == len(clients) + 1)
    wait_until("a task runs", lambda: ends or any(it.get("progress", {}).get("totalTasks") for it in active_statements()))
    assert not ends, ends

    began = time.time()
    print(shell("libra admin users disable ann"), f"the command: {time.time() - began:.2f} s")
    for url, *_ in NODES:
        fails(lambda: Rest(url, TOKENS["ann"]).call("GET", "me"), "401")
    sessions = lambda: call("admin", "GET", "sessions")["sessions"]
    for what, is_over in {
        "statements": lambda: not active_statements(),
        "sessions": lambda: all(it["state"] == "closed" for it in sessions() if it["user"] == "ann"),
        "batch": lambda: call("admin", "GET", f"batches/{batch}")["state"] == "cancelled",
    }.items():
        wait_until(f"the end of her {what}", is_over)
        print(f"{what}: {time.time() - began:.2f} s")
    wait_until("all clients have an error", lambda: len(ends) == len(actions))
    for name, (at, error) in sorted(ends.items()):
        print(f"{name}: {at - began:.2f} s: {error[:160]}")
    last = call("admin", "GET", f"statements?user=ann&limit={len(clients) + 1}")["statements"]
    assert {it["state"] for it in last} == {"cancelled"}, last
    for run in clients.values():
        error = fails(lambda: run("SELECT 1"))
        assert "401" in error or "disabled" in error, error


def reassign_owned_transfers_the_tables_of_a_disabled_user():
    # This needs the cores that her sleeping tasks had.
    assert rest("bob")("SELECT people + 1 FROM head_count") == [(4,)]
    assert "Ask the owner" not in fails(lambda: rest("ben")("DROP TABLE notes"), DENIED, "Ask an administrator")
    assert "ann is disabled, and still owns spark_catalog.default.head_count" in doctor()
    output = shell("libra admin users reassign-owned ann --to ben")
    print(output)
    assert "notes" in output and "head_count" in output
    rest("ben")("DROP TABLE notes")
    assert rest("bob")("SELECT * FROM head_count") == [(3,)]
    assert call("admin", "POST", "users/ann/reassign-owned", {"to": "ben"}) == {"objects": [], "warnings": [], "failures": []}


def doctor():
    return shell("libra admin doctor || true")


def a_former_administrators_view_is_denied_until_reassigned():
    add_user("carol", "--role admin")
    rest("carol")("CREATE VIEW carols AS SELECT count(*) AS people FROM salaries")
    rest("carol")("GRANT SELECT ON carols TO bob")
    assert "reassign-owned carol" in shell("libra admin users disable carol")
    assert rest("bob")("SELECT * FROM carols") == [(3,)]
    assert "carol is no longer an administrator" in shell(f"libra admin tokens revoke {TOKENS['carol'].split('_')[1]} --yes")
    fails(lambda: rest("bob")("SELECT * FROM carols"), DENIED)
    assert "carol is no longer an administrator, and still owns spark_catalog.default.carols" in doctor()
    rest("admin")("ALTER VIEW carols OWNER TO ben")
    assert rest("bob")("SELECT * FROM carols") == [(3,)]
    assert "still owns" not in doctor()


for team in ("sales", "hr"):
    shell(f"libra admin pools set {team} --groups {team} --default-for-groups {team}")
add_user("ann", "--group sales")
add_user("ben")
rest("admin")("CREATE TABLE salaries AS SELECT * FROM range(3)")
rest("admin")("GRANT SELECT ON salaries TO GROUP hr")
rest("admin")("GRANT CREATE ON SCHEMA default TO ann")
shell(f"libra admin privileges grant CODE --to ann; libra admin privileges grant PATH file:{DIRECTORY} --to ann")
rest("ann")("CREATE TABLE notes AS SELECT 'a' AS text")
PORTS = [over_rest, over_connect, over_flight, over_thrift, over_livy]
CLIENTS = {f"{port.__name__} {address}": port(address) for node in NODES for port, address in zip(PORTS, node)}
run_cases([
    (a_group_change_updates_the_privileges_and_pool_of_open_sessions, CLIENTS),
    (leaves, CLIENTS),
    reassign_owned_transfers_the_tables_of_a_disabled_user,
    a_former_administrators_view_is_denied_until_reassigned,
])
