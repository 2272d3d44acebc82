"""Rights through REST, Spark Connect and Flight SQL: refused, granted, revoked and reported.

See `users.py` for the arguments. One more follows: the number of revocations under load, and of rounds of about ten
statements whose missing rights are reported.
"""

import os
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import zipfile
from pathlib import Path

from users import DENIED, PORTS, TOKENS, call, flight_connection, remote, session, through_all_ports

# Libra records the tables of a statement some seconds after its end.
RECORDED_WITHIN = 40
REPEATS = int(sys.argv[5])
USERS = through_all_ports()
FOLDER = Path(tempfile.mkdtemp())


def shell(commands):
    """Runs commands as an administrator, and returns what they print."""
    path = f"{Path(os.environ['LIBRA_TEST_BIN']).parent}:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "LIBRA_TOKEN": TOKENS["admin"]}
    return subprocess.check_output(["sh", "-ec", commands], env=environment, text=True)


def refused(user, sql):
    """Checks that a statement is refused through all ports."""
    for port, run in zip(PORTS, USERS[user]):
        try:
            rows = run(sql)
        except Exception as error:
            assert DENIED in str(error), f"{port.__name__}: {sql}: {error}"
        else:
            raise AssertionError(f"{port.__name__}: {user} ran {sql}: {rows}")


def allowed(user, sql, expected=None):
    """Checks the rows of a statement through all ports."""
    for port, run in zip(PORTS, USERS[user]):
        rows = run(sql)
        assert expected is None or rows == expected, f"{port.__name__}: {sql}: {rows}"


def grants():
    select = "SELECT count(*) FROM salaries"
    admin, alice = USERS["admin"][0], USERS["alice"]
    admin("GRANT CREATE ON SCHEMA default TO alice")
    alice[0]("CREATE TABLE salaries (name STRING, amount INT) USING parquet")
    alice[0]("INSERT INTO salaries VALUES ('alice', 10), ('bob', 20)")
    refused("bob", select)
    refused("bob", "GRANT SELECT ON salaries TO bob")
    for run in alice:
        run("GRANT SELECT ON salaries TO bob")
        allowed("bob", select, [(2,)])
        run("REVOKE SELECT ON salaries FROM bob")
        refused("bob", select)
    alice[1]("GRANT SELECT ON TABLE default.salaries TO `group analysts`")
    allowed("bob", select, [(2,)])
    shown = [
        ("alice", "CREATE", "SCHEMA", "spark_catalog.default"),
        ("group analysts", "SELECT", "TABLE", "spark_catalog.default.salaries"),
    ]
    allowed("alice", "SHOW GRANTS ON salaries", shown)
    allowed("reader", select, [(2,)])
    refused("reader", "CREATE TABLE mine (a INT)")
    refused("bob", "INSERT INTO salaries VALUES ('bob', 1000)")


def lists():
    """Flight SQL lists what a user may read. REST lists the grants that apply to a user or a table."""
    USERS["alice"][0]("CREATE TABLE hidden (a INT) USING parquet")
    catalogs = flight_connection("bob").adbc_get_objects(depth="tables").read_all().to_pylist()
    schemas = [schema for catalog in catalogs for schema in catalog["catalog_db_schemas"]]
    tables = [table["table_name"] for schema in schemas for table in schema["db_schema_tables"]]
    assert tables == ["salaries"], tables
    for user, query, expected in [
        ("admin", "user=bob", ["group:analysts"]),
        ("admin", "object=spark_catalog.default.hidden", ["user:alice"]),
        ("bob", "", ["group:analysts"]),
    ]:
        found = call(user, "GET", f"rights?{query}")["grants"]
        assert [it["to"] for it in found] == expected, found
    assert "group analysts" in shell("libra admin rights list --user bob --object default.salaries")


def dbt():
    """dbt grants what its project says, reads the grants back, and revokes the others."""
    (FOLDER / "models").mkdir()
    (FOLDER / "dbt_project.yml").write_text("{name: shop, profile: shop, flags: {send_anonymous_usage_stats: false}}")
    output = "{type: spark, method: session, host: none, schema: default}"
    (FOLDER / "profiles.yml").write_text(f"shop: {{target: test, outputs: {{test: {output}}}}}")
    config = "{{ config(materialized='incremental', grants={'select': ['bob']}) }}"
    (FOLDER / "models" / "totals.sql").write_text(f"{config} SELECT 1 AS n")
    alice = USERS["alice"][0]
    alice("CREATE TABLE totals (n INT) USING parquet")
    alice("GRANT SELECT ON totals TO carol")
    command = [Path(sys.executable).with_name("dbt"), "run", "--project-dir", FOLDER, "--profiles-dir", FOLDER]
    subprocess.run(command, env={**os.environ, "SPARK_REMOTE": remote("alice")}, check=True)
    granted = [row[0] for row in alice("SHOW GRANTS ON totals") if row[2] == "TABLE"]
    assert granted == ["bob"], granted


def views():
    """The recipe of the guide: columns hidden, and rows for their own user only."""
    alice = USERS["alice"][0]
    alice("REVOKE SELECT ON salaries FROM GROUP analysts")
    alice("CREATE VIEW my_salary AS SELECT amount FROM salaries WHERE name = current_user()")
    alice("GRANT SELECT ON my_salary TO everyone")
    for _ in range(2):
        allowed("alice", "SELECT * FROM my_salary", [(10,)])
        allowed("bob", "SELECT * FROM my_salary", [(20,)])
        alice("CACHE TABLE my_salary")
    refused("bob", "SELECT * FROM salaries")


def search():
    """Who read `salaries`?"""
    deadline = time.monotonic() + RECORDED_WITHIN
    users = set()
    while users != {"alice", "bob"} and time.monotonic() < deadline:
        for user in ("alice", "bob"):
            found = call("admin", "GET", f"statements?table=salaries&user={user}")["statements"]
            if any("spark_catalog.default.salaries" in it.get("reads", []) for it in found):
                users.add(user)
        time.sleep(0.5)
    assert users == {"alice", "bob"}, users


def revokes():
    """No statement that is sent after the answer to a revocation reads the table."""
    grant = {"right": "SELECT", "object": "spark_catalog.default.salaries", "to": "user:bob"}
    ended = threading.Event()
    read, denied = [], []

    def load(port):
        run = port("bob")
        while not ended.is_set():
            sent = time.monotonic()
            try:
                run("SELECT count(*) FROM salaries")
            except Exception as error:
                assert DENIED in str(error), error
                denied.append((sent, time.monotonic()))
            else:
                read.append((sent, time.monotonic()))

    threads = [threading.Thread(target=load, args=[port], daemon=True) for port in PORTS]
    for thread in threads:
        thread.start()
    revoked = []
    for _ in range(REPEATS):
        count = len(read)
        call("admin", "POST", "rights", grant)
        # The grant is seen to work before it is revoked.
        while len(read) < count + len(PORTS):
            assert all(thread.is_alive() for thread in threads)
            time.sleep(0.01)
        call("admin", "DELETE", "rights", grant)
        since = time.monotonic()
        refused("bob", "SELECT count(*) FROM salaries")
        revoked.append((since, time.monotonic()))
    ended.set()
    for thread in threads:
        thread.join()

    def inside(statements):
        """Those sent after a revocation and answered before the next grant."""
        return [it for it in statements if any(since < it[0] and it[1] < until for since, until in revoked)]

    late = inside(read)
    print(f"{REPEATS} revocations: after them {len(late)} reads, {len(inside(denied))} refusals", flush=True)
    assert not late
    assert len(inside(denied)) >= REPEATS


def mixed(number):
    """Statements of Bob's that need several rights and leave no tables."""
    return [
        "SELECT name FROM salaries",
        "INSERT INTO visits VALUES ('bob')",
        f"CREATE TABLE copy_{number} AS SELECT s.name FROM salaries s JOIN teams t ON s.name = t.name",
        f"INSERT INTO copy_{number} SELECT team FROM teams",
        f"ALTER TABLE copy_{number} SET TBLPROPERTIES ('round' = '{number}')",
        f"CREATE VIEW seen_{number} AS SELECT * FROM copy_{number}",
        f"SELECT count(*) FROM seen_{number}",
        f"DROP VIEW seen_{number}",
        f"DROP TABLE copy_{number}",
        "DESCRIBE TABLE teams",
        "SELECT * FROM parquet.`{path}`",
    ]


def mixed_load(path):
    """Runs them through all ports at once. Returns their errors."""
    errors = []
    jar = FOLDER / "tool.jar"
    with zipfile.ZipFile(jar, "w") as file:
        file.writestr("tool.txt", "x")
    session("bob").addArtifact(str(jar))

    def load(first, run):
        for number in range(first, REPEATS, len(PORTS)):
            for sql in mixed(number):
                try:
                    run(sql.replace("{path}", path))
                except Exception as error:
                    errors.append(f"{sql}: {error}")

    threads = [threading.Thread(target=load, args=pair) for pair in enumerate(USERS["bob"])]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return errors


def report():
    """What was reported as missing is enough when it is granted."""
    alice = USERS["alice"][0]
    alice("CREATE TABLE teams USING parquet AS SELECT 'bob' AS name, 'red' AS team")
    # Nobody reads this table: with a file for each round, each read would take longer.
    alice("CREATE TABLE visits (name STRING) USING parquet")
    path = {row[0]: row[1] for row in alice("DESCRIBE TABLE EXTENDED teams")}["Location"]
    call("admin", "PATCH", "settings", {"rights": "report"})
    errors = mixed_load(path)
    assert not errors, errors[:3]
    refused("reader", "INSERT INTO salaries VALUES ('bob', 1)")
    expected = {"SELECT", "MODIFY", "CREATE", "PATH", "CODE"}
    deadline = time.monotonic() + RECORDED_WITHIN
    missing = []
    while {it["right"] for it in missing} != expected:
        assert time.monotonic() < deadline, missing
        missing = call("admin", "GET", "rights?missing=true")["grants"]
        time.sleep(0.2)
    shell(shell("libra admin rights missing"))
    assert not call("admin", "GET", "rights?missing=true")["grants"]
    call("admin", "PATCH", "settings", {"rights": "on"})
    errors = mixed_load(path)
    assert not errors, errors[:3]
    print(f"{REPEATS * len(mixed(0))} statements ran with {len(missing)} grants that had been reported", flush=True)
    refused("bob", "DROP TABLE salaries")


def reader():
    """A token for reading only does nothing else, also while rights are off."""
    call("admin", "PATCH", "settings", {"rights": "off"})
    allowed("reader", "SELECT count(*) FROM hidden", [(0,)])
    refused("reader", "INSERT INTO hidden VALUES (1)")
    refused("reader", "DROP TABLE hidden")
    USERS["bob"][0]("DROP TABLE hidden")


def bob_does_not_change_the_answers_of_others():
    """Each user has their own session `default`, because the cluster was created with a login."""
    admin, bob = USERS["admin"][0], USERS["bob"][0]
    admin("CREATE TABLE mydata USING parquet AS SELECT 'true' AS value")
    question = "SELECT value, current_schema(), current_timezone() = 'Asia/Tokyo' FROM mydata"
    for sql in ("CREATE TEMP VIEW mydata AS SELECT 'made up' AS value", "SET TIME ZONE 'Asia/Tokyo'"):
        bob(sql)
    assert bob(question) == [("made up", "default", True)]
    admin("CREATE SCHEMA elsewhere")
    admin("GRANT SELECT ON SCHEMA elsewhere TO bob")
    bob("USE elsewhere")
    assert admin(question) == [("true", "default", False)]

    for value in ("shared", "per-user"):
        shell(f"libra admin settings set session.default {value}")
        findings = shell("libra admin doctor || true")
        assert ("session.default is shared" in findings) == (value == "shared"), findings
        try:
            rows = bob("SELECT * FROM mydata")
        except RuntimeError as error:
            assert "session.default was changed" in str(error), error
        else:
            raise AssertionError(f"Bob was not told that his view is gone: {rows}")
        assert bob("SELECT current_schema()") == [("default",)]
        bob("CREATE OR REPLACE TEMP VIEW mydata AS SELECT 'made up'")
    call("bob", "DELETE", "sessions/default")
    admin("DROP TABLE mydata")
    admin("REVOKE SELECT ON SCHEMA elsewhere FROM bob")


def main():
    bob_does_not_change_the_answers_of_others()
    # dbt takes long to start.
    for part in (grants, lists, *([dbt] if REPEATS > 5 else []), views, revokes, search, report, reader):
        part()
        print(f"{part.__name__} done", flush=True)


try:
    main()
except BaseException:
    traceback.print_exc()
    # Threads of the clients would keep this process alive.
    os._exit(1)
os._exit(0)
