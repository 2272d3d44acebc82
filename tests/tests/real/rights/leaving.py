"""Ann changes her team, and then leaves. She has open connections on each port of three nodes.

See `users.py` for the arguments. One more follows: for each node the URL of REST, and the ports of Spark Connect,
Flight SQL, Thrift and Livy. The script prints times and does not judge them, because tests share the machine.
"""

import json
import os
import sys
import tempfile
import threading
import time
import traceback
import urllib.request
from pathlib import Path

from adbc_driver_flightsql import dbapi
from pyhive import hive
from pyspark.sql import SparkSession
from libra_kit import DENIED, fails
from libra_kit.users import TOKENS, add_user, call, rest, session, shell

NODES = json.loads(sys.argv[5])
FOLDER = Path(tempfile.mkdtemp())
SELECT = "SELECT count(*) AS people FROM salaries"
SLEEP = "SELECT java_method('java.lang.Thread', 'sleep', 600000L + id) FROM range(0, 1, 1, 1)"


def until(check):
    deadline = time.time() + 120
    while not (value := check()):
        assert time.time() < deadline, "timed out"
        time.sleep(0.05)
    return value


def send(url, body=None, accept="application/json"):
    headers = {"Authorization": f"Bearer {TOKENS['ann']}", "Content-Type": "application/json", "Accept": accept}
    return urllib.request.urlopen(urllib.request.Request(url, body and json.dumps(body).encode(), headers))


def over_rest(url):
    def run(sql):
        statement = json.load(send(f"{url}/api/v1/sessions/default/statements?wait=0", {"code": sql}))
        path = f"{url}/api/v1/statements/{statement['jobId']}"
        send(f"{path}/events", accept="text/event-stream").read()
        statement = json.load(send(path))
        assert statement["state"] == "succeeded", statement

    return run


def over_connect(port):
    spark = SparkSession.builder.remote(f"sc://127.0.0.1:{port}/;authorization=Bearer%20{TOKENS['ann']}").create()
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
    url = f"http://127.0.0.1:{port}/sessions"
    url += f"/{json.load(send(url, {'kind': 'sql'}))['id']}/statements"

    def run(sql):
        number = json.load(send(url, {"code": sql}))["id"]
        output = until(lambda: json.load(send(f"{url}/{number}"))["output"])
        assert output["status"] == "ok", output

    return run


def last_pools():
    return {it["pool"] for it in call("admin", "GET", f"statements?user=ann&limit={len(CLIENTS)}")["statements"]}


def changes_her_team(clients):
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
    # Her view loses the right before she sends anything.
    fails(lambda: rest("bob")("SELECT * FROM head_count"), DENIED)
    for run in clients.values():
        fails(lambda: run(SELECT), DENIED)
    shell("libra admin groups add hr ann ben")


def active_statements():
    statements = call("admin", "GET", "statements?user=ann&limit=20")["statements"]
    return [it for it in statements if it["state"] in ("queued", "running")]


def start_batch():
    (FOLDER / "job.py").write_text(f"import time\nopen('{FOLDER}/runs', 'w').close()\ntime.sleep(600)")
    batch = call("ann", "POST", "batches", {"file": f"{FOLDER}/job.py"})["batchId"]
    until((FOLDER / "runs").exists)
    return batch


def leaves(clients):
    batch = start_batch()
    notebook = session("ann")
    stream = notebook.readStream.format("rate").load().writeStream.format("noop").trigger(processingTime="5 seconds")
    stream = stream.option("checkpointLocation", f"{FOLDER}/stream").start()
    until(lambda: stream.lastProgress is not None or not stream.isActive)
    assert stream.isActive, stream.exception()
    pages = {f"console {url}": send(f"{url}/console/live", accept="text/event-stream") for url, *_ in NODES}
    ends = {}

    def wait(name, action):
        error = fails(action)
        ends[name] = time.time(), error

    actions = {name: (lambda run=run: run(SLEEP)) for name, run in clients.items()}
    actions |= {name: page.read for name, page in pages.items()}
    for item in actions.items():
        threading.Thread(target=wait, args=item, daemon=True).start()
    until(lambda: ends or len(active_statements()) == len(clients) + 1)
    until(lambda: ends or any(it.get("progress", {}).get("totalTasks") for it in active_statements()))
    assert not ends, ends

    began = time.time()
    print(shell("libra admin users disable ann"), f"the command: {time.time() - began:.2f} s")
    for url, *_ in NODES:
        fails(lambda: send(f"{url}/api/v1/me"), "401")
    sessions = lambda: call("admin", "GET", "sessions")["sessions"]
    for what, has_ended in {
        "statements": lambda: not active_statements(),
        "sessions": lambda: all(it["state"] == "closed" for it in sessions() if it["user"] == "ann"),
        "batch": lambda: call("admin", "GET", f"batches/{batch}")["state"] == "cancelled",
    }.items():
        until(has_ended)
        print(f"{what}: {time.time() - began:.2f} s")
    until(lambda: len(ends) == len(actions))
    for name, (at, error) in sorted(ends.items()):
        print(f"{name}: {at - began:.2f} s: {error[:160]}")
    last = call("admin", "GET", f"statements?user=ann&limit={len(clients) + 1}")["statements"]
    assert {it["state"] for it in last} == {"cancelled"}, last
    for run in clients.values():
        error = fails(lambda: run("SELECT 1"))
        assert "401" in error or "disabled" in error, error


def ben_gets_her_tables():
    # This needs the cores that her sleeping tasks had.
    assert rest("bob")("SELECT people + 1 FROM head_count") == [(4,)]
    assert "Ask the owner" not in fails(lambda: rest("ben")("DROP TABLE notes"), DENIED, "Ask an administrator")
    assert "ann is disabled, and still owns spark_catalog.default.head_count" in doctor()
    output = shell("libra admin users hand-over ann --to ben")
    print(output)
    assert "notes" in output and "head_count" in output
    rest("ben")("DROP TABLE notes")
    assert rest("bob")("SELECT * FROM head_count") == [(3,)]
    assert call("admin", "POST", "users/ann/hand-over", {"to": "ben"}) == {"objects": [], "warnings": [], "failures": []}


def doctor():
    return shell("libra admin doctor || true")


def an_administrator_leaves():
    add_user("carol", "--role admin")
    rest("carol")("CREATE VIEW carols AS SELECT count(*) AS people FROM salaries")
    rest("carol")("GRANT SELECT ON carols TO bob")
    assert "hand-over carol" in shell("libra admin users disable carol")
    assert rest("bob")("SELECT * FROM carols") == [(3,)]
    assert "carol is no administrator any more" in shell(f"libra admin tokens revoke {TOKENS['carol'].split('_')[1]} --yes")
    fails(lambda: rest("bob")("SELECT * FROM carols"), DENIED)
    assert "carol is no administrator any more, and still owns spark_catalog.default.carols" in doctor()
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
shell(f"libra admin rights grant CODE --to ann; libra admin rights grant PATH file:{FOLDER} --to ann")
rest("ann")("CREATE TABLE notes AS SELECT 'a' AS text")
PORTS = [over_rest, over_connect, over_flight, over_thrift, over_livy]
CLIENTS = {f"{port.__name__} {address}": port(address) for node in NODES for port, address in zip(PORTS, node)}
status = 0
try:
    changes_her_team(CLIENTS)
    leaves(CLIENTS)
    ben_gets_her_tables()
    an_administrator_leaves()
except Exception:
    traceback.print_exc()
    status = 1
sys.stdout.flush()
# Python can hang at its end while so many clients are open.
os._exit(status)
