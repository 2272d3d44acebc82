"""Privileges through REST, Spark Connect and Flight SQL: refused, granted, revoked and reported. The cases build on each other."""

import contextlib
import getpass
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from libra_kit import DENIED, IS_LONG, fails, run_cases, wait_until
from libra_kit.users import PORTS, api, call, flight_connection, remote, session, shell, through_all_ports

# The number of revocations under load, and of rounds of statements whose missing privileges are reported.
REPEATS = int(os.environ.get("LIBRA_TEST_REPEATS", 6)) if IS_LONG else 1
USERS = through_all_ports()
admin, alice, bob = (USERS[name][0] for name in ("admin", "alice", "bob"))
DIRECTORY = Path(tempfile.mkdtemp())


def refused(user, sql):
    """Checks that a statement is refused through all ports."""
    for run in USERS[user]:
        fails(lambda: run(sql), DENIED)


def allowed(user, sql, expected):
    """Checks the rows of a statement through all ports."""
    for port, run in zip(PORTS, USERS[user]):
        rows = run(sql)
        assert rows == expected, f"{port.__name__}: {sql}: {rows}"


def grants_and_revocations_hold_on_each_port():
    select = "SELECT count(*) FROM salaries"
    admin("GRANT CREATE ON SCHEMA default TO alice")
    alice("CREATE TABLE salaries (name STRING, amount INT) USING parquet")
    alice("INSERT INTO salaries VALUES ('alice', 10), ('bob', 20)")
    refused("bob", select)
    refused("bob", "GRANT SELECT ON salaries TO bob")
    for run in USERS["alice"]:
        run("GRANT SELECT ON salaries TO bob")
        allowed("bob", select, [(2,)])
        run("REVOKE SELECT ON salaries FROM bob")
        refused("bob", select)
    USERS["alice"][1]("GRANT SELECT ON TABLE default.salaries TO `group analysts`")
    allowed("bob", select, [(2,)])
    shown = [
        ("alice", "OWN", "TABLE", "spark_catalog.default.salaries"),
        # Spark itself has created this schema.
        (getpass.getuser(), "OWN", "SCHEMA", "spark_catalog.default"),
        ("alice", "CREATE", "SCHEMA", "spark_catalog.default"),
        ("group analysts", "SELECT", "TABLE", "spark_catalog.default.salaries"),
    ]
    allowed("alice", "SHOW GRANTS ON salaries", shown)
    allowed("reader", select, [(2,)])
    refused("reader", "CREATE TABLE mine (a INT)")
    refused("bob", "INSERT INTO salaries VALUES ('bob', 1000)")


def listings_follow_the_grants():
    """Flight SQL lists what a user may read. REST lists the grants that apply to a user or a table."""
    alice("CREATE TABLE hidden (a INT) USING parquet")
    catalogs = flight_connection("bob").adbc_get_objects(depth="tables").read_all().to_pylist()
    schemas = [schema for catalog in catalogs for schema in catalog["catalog_db_schemas"]]
    schemas = [it for it in schemas if it["db_schema_name"] not in ("information_schema", "system")]
    tables = [table["table_name"] for schema in schemas for table in schema["db_schema_tables"]]
    assert tables == ["salaries"], tables
    for user, query, expected in [
        ("admin", "user=bob", ["group:analysts"]),
        ("admin", "object=spark_catalog.default.hidden", ["user:alice"]),
        ("bob", "", ["group:analysts"]),
    ]:
        found = call(user, "GET", f"privileges?{query}")["grants"]
        assert [it["to"] for it in found] == expected, found
    assert "group analysts" in shell("libra admin privileges list --user bob --object default.salaries")


def dbt_manages_grants():
    """dbt grants what its project says, reads the grants back, and revokes the others."""
    (DIRECTORY / "models").mkdir()
    (DIRECTORY / "dbt_project.yml").write_text("{name: shop, profile: shop, flags: {send_anonymous_usage_stats: false}}")
    output = "{type: spark, method: session, host: none, schema: default}"
    (DIRECTORY / "profiles.yml").write_text(f"shop: {{target: test, outputs: {{test: {output}}}}}")
    models = {"totals": "bob", "plain": "analysts", "word": "GROUP analysts", "colon": "group:analysts"}
    for model, name in models.items():
        config = "{{ config(materialized='incremental', grants={'select': ['%s']}) }}" % name
        (DIRECTORY / "models" / f"{model}.sql").write_text(f"{config} SELECT 1 AS n")
        alice(f"CREATE TABLE {model} (n INT) USING parquet")
        alice(f"GRANT SELECT ON {model} TO carol, bob, GROUP analysts")
    command = [Path(sys.executable).with_name("dbt"), "run", "--project-dir", DIRECTORY, "--profiles-dir", DIRECTORY]
    subprocess.run(command, env={**os.environ, "SPARK_REMOTE": f"{remote('alice')};x-libra-pool=low-priority"}, check=True)
    of_model = call("admin", "GET", "statements?tag=dbt:totals")["statements"]
    assert {(it["pool"], it["description"]) for it in of_model} == {("low-priority", "dbt model totals")}, of_model
    for model, name in models.items():
        granted = [row[:2] for row in alice(f"SHOW GRANTS ON {model}") if row[2] == "TABLE"]
        assert granted == [("alice", "OWN"), ("bob" if name == "bob" else "group analysts", "SELECT")], granted


def revoking_an_inherited_privilege_is_an_error():
    admin("CREATE SCHEMA tpch")
    admin("CREATE TABLE tpch.orders USING parquet AS SELECT 1 AS id")
    assert admin("GRANT SELECT ON SCHEMA tpch TO GROUP analysts") == []
    named = "SELECT ON SCHEMA spark_catalog.tpch TO group analysts"
    for run in USERS["admin"]:
        fails(lambda: run("REVOKE SELECT ON tpch.orders FROM bob"), "LIBRA_NOT_REVOKED", named)
    fails(lambda: admin("REVOKE SELECT ON tpch.orders FROM GROUP analysts"), named)
    fails(lambda: admin("REVOKE SELECT ON SCHEMA tpch FROM anlysts"), "no user `anlysts`")
    fails(lambda: admin("REVOKE SELECT ON tpch.ordrs FROM alice"), "no table or view spark_catalog.tpch.ordrs")
    of_bob = {"privilege": "SELECT", "object": "spark_catalog.tpch.orders", "to": "user:bob"}
    fails(lambda: call("admin", "DELETE", "privileges", of_bob), "not-revoked", named)
    fails(lambda: shell("libra admin privileges revoke SELECT tpch.orders --from bob 2>&1"), named)
    # dbt revokes a grant that exists, whatever else gives the privilege.
    admin("GRANT SELECT ON tpch.orders TO bob")
    [(warning,)] = admin("revoke SELECT on tpch.orders from `bob`")
    assert named in warning, warning
    assert "nothing to revoke" in admin("REVOKE SELECT ON tpch.orders FROM alice")[0][0]
    # The name is only known as that of a group.
    assert admin("REVOKE SELECT ON SCHEMA tpch FROM analysts") == []
    refused("bob", "SELECT * FROM tpch.orders")


def own_cannot_be_revoked_from_a_creator():
    fails(lambda: admin("REVOKE OWN ON salaries FROM alice"), "OWNER TO")
    fails(lambda: admin("REVOKE SELECT ON salaries FROM alice"), "alice is the owner")
    fails(lambda: shell("libra admin privileges revoke OWN default.salaries --from alice 2>&1"), "OWNER TO")
    assert admin("SHOW GRANTS ON SCHEMA tpch") == [("admins", "OWN", "SCHEMA", "spark_catalog.tpch")]


def grant_resolves_group_names_and_warns_about_unknown_names():
    for run, name in zip(USERS["admin"], ["analysts", "GROUP analysts", "group:analysts"]):
        assert run(f"grant select on tpch.orders to `{name}`") == []
        assert bob("SELECT * FROM tpch.orders") == [(1,)]
        assert run(f"revoke select on tpch.orders from `{name}`") == []
        assert call("admin", "GET", "privileges?object=spark_catalog.tpch.orders")["grants"] == []
    for run in USERS["admin"]:
        said = " ".join(row[0] for row in run("GRANT SELECT ON tpch.ordrs TO alcie"))
        assert "no user `alcie`" in said and "no table or view spark_catalog.tpch.ordrs" in said, said
    assert "only a group of that name" in admin("GRANT SELECT ON tpch.orders TO USER analysts")[0][0]
    assert "no user `alcie`" in shell("libra admin privileges list")
    assert "no SCHEMA spark_catalog.tcph" in shell("libra admin privileges grant SELECT SCHEMA tcph --to analysts")
    granted = call("admin", "POST", "privileges", {"privilege": "SELECT", "object": "no.such.table", "to": "analysts"})
    assert granted["to"] == "group:analysts" and "no.such.table" in granted["warnings"][0], granted


def replacing_a_table_does_not_change_its_owner():
    alice("CREATE TABLE nightly USING parquet AS SELECT 'old' AS who")
    alice("CREATE VIEW latest AS SELECT 'old' AS who")
    alice("GRANT SELECT ON nightly TO analysts")
    shown = {name: alice(f"SHOW GRANTS ON {name}") for name in ("nightly", "latest")}
    session("admin").sql("SELECT current_user() AS who").write.mode("overwrite").saveAsTable("nightly")
    admin("CREATE OR REPLACE VIEW latest AS SELECT current_user() AS who")
    assert alice("SELECT * FROM nightly") == bob("SELECT * FROM nightly") == [("admins",)]
    assert alice("SELECT * FROM latest") == [("alice",)]
    assert {name: alice(f"SHOW GRANTS ON {name}") for name in shown} == shown
    script = "BEGIN CREATE OR REPLACE VIEW latest AS SELECT 1 AS n; SELECT current_user(); END"
    assert admin(script) == [("admins",)]
    assert alice("SHOW GRANTS ON latest") == shown["latest"]
    # Bob's text must not run with Alice's privileges.
    alice("GRANT OWN ON latest TO bob")
    bob("CREATE OR REPLACE VIEW latest AS SELECT 2 AS n")
    assert ("alice", "OWN", "TABLE") not in [row[:3] for row in admin("SHOW GRANTS ON latest")]
    assert ("alice", "OWN", "TABLE") in [row[:3] for row in shown["latest"]]
    for change, owner in [
        ("SET TBLPROPERTIES ('about' = 'it')", "alice"),
        ("AS SELECT * FROM altered", "alice"),  # fails: the view would read itself
        ("AS SELECT 3 AS n", "bob"),
        ("WITH SCHEMA EVOLUTION", "bob"),
    ]:
        admin("DROP VIEW IF EXISTS altered")
        alice("CREATE VIEW altered AS SELECT 1 AS n")
        admin("GRANT OWN ON altered TO GROUP analysts")
        with contextlib.suppress(RuntimeError):
            bob(f"ALTER VIEW altered {change}")
        assert (owner, "OWN", "TABLE") in [row[:3] for row in admin("SHOW GRANTS ON altered")], change


def a_denial_names_and_records_the_missing_grant():
    file = DIRECTORY / "it's.csv"
    file.write_text("1")
    spark = session("alice")
    attempts = [
        (lambda: alice("create schema shop"), "may not create schemas in the catalog spark_catalog"),
        (lambda: alice(f"SELECT * FROM csv.`{file}`"), f"may not read or write the files at file:{file}"),
        (lambda: spark.table("tpch.orders").schema, "may not read spark_catalog.tpch.orders. Ask the owner admins"),
    ]
    refusals = [fails(action, sentence) for action, sentence in attempts]
    missing = shell("libra admin privileges missing")
    for privilege in ("CREATE 'CATALOG spark_catalog'", "PATH 'PATH file:", "SELECT spark_catalog.tpch.orders"):
        assert any(privilege in line and line.split("  #")[0].endswith("--to alice") for line in missing.splitlines()), missing
    for (action, _), refusal in zip(attempts, refusals):
        grant = re.search("to run: (GRANT .*? TO alice)", refusal).group(1)
        assert admin(grant) == []
        action()
    assert "alice" not in shell("libra admin privileges missing")
    # A view of files still runs with the privileges of its owner.
    admin(f"CREATE VIEW of_file AS SELECT * FROM csv.`{file}`")
    admin("GRANT SELECT ON of_file TO bob")
    assert bob("SELECT * FROM of_file") == [("1",)]


def a_view_hides_columns_and_rows():
    """The recipe of the guide: columns hidden, and rows for their own user only."""
    alice("REVOKE SELECT ON salaries FROM GROUP analysts")
    alice("CREATE VIEW my_salary AS SELECT amount FROM salaries WHERE name = current_user()")
    alice("GRANT SELECT ON my_salary TO everyone")
    for _ in range(2):
        allowed("alice", "SELECT * FROM my_salary", [(10,)])
        allowed("bob", "SELECT * FROM my_salary", [(20,)])
        alice("CACHE TABLE my_salary")
    refused("bob", "SELECT * FROM salaries")


def the_history_names_the_readers_of_a_table():
    def has_read(user):
        found = call("admin", "GET", f"statements?table=salaries&user={user}")["statements"]
        return any("spark_catalog.default.salaries" in it.get("reads", []) for it in found)

    wait_until("the history has both readers", lambda: has_read("alice") and has_read("bob"))


def a_revocation_holds_at_once_under_load():
    """No statement that is sent after the answer to a revocation reads the table."""
    grant = {"privilege": "SELECT", "object": "spark_catalog.default.salaries", "to": "user:bob"}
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
                denied.append(sent)
            else:
                read.append(sent)

    with ThreadPoolExecutor(len(PORTS)) as threads:
        loads = threads.map(load, PORTS)
        try:
            for _ in range(REPEATS):
                count = len(read)
                call("admin", "POST", "privileges", grant)
                wait_until("the grant works", lambda: len(read) >= count + len(PORTS))
                call("admin", "DELETE", "privileges", grant)
                since = time.monotonic()
                refused("bob", "SELECT count(*) FROM salaries")
                wait_until("the load is refused", lambda: max(denied, default=0) > since)
                assert max(read) < since
        finally:
            ended.set()
            list(loads)


def mixed(number, path):
    """Statements of Bob's that need several privileges and leave no tables."""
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
        f"SELECT * FROM parquet.`{path}`",
    ]


def mixed_load(path):
    """Runs them through all ports at once."""
    jar = DIRECTORY / "tool.jar"
    with zipfile.ZipFile(jar, "w") as file:
        file.writestr("tool.txt", "x")
    session("bob").addArtifact(str(jar))

    def load(first, run):
        for number in range(first, REPEATS, len(PORTS)):
            for sql in mixed(number, path):
                run(sql)

    with ThreadPoolExecutor(len(PORTS)) as threads:
        list(threads.map(load, range(len(PORTS)), USERS["bob"]))


def reported_privileges_are_sufficient():
    """What was reported as missing is enough when it is granted."""
    alice("CREATE TABLE teams USING parquet AS SELECT 'bob' AS name, 'red' AS team")
    # Nobody reads this table: with a file for each round, each read would take longer.
    alice("CREATE TABLE visits (name STRING) USING parquet")
    path = {row[0]: row[1] for row in alice("DESCRIBE TABLE EXTENDED teams")}["Location"]
    # Some refusals so far were right. Only what is reported from now on is granted.
    earlier = set(shell("libra admin privileges missing").splitlines())
    call("admin", "PATCH", "settings", {"authorization": "report"})
    mixed_load(path)
    refused("reader", "INSERT INTO salaries VALUES ('bob', 1)")
    missing = set(shell("libra admin privileges missing").splitlines()) - earlier
    assert {line.split()[4] for line in missing} == {"SELECT", "MODIFY", "CREATE", "PATH", "CODE"}, missing
    # Bob was refused this one before.
    shell("\n".join(missing | {it for it in earlier if "SELECT spark_catalog.default.salaries" in it}))
    assert set(shell("libra admin privileges missing").splitlines()) <= earlier
    call("admin", "PATCH", "settings", {"authorization": "on"})
    mixed_load(path)
    refused("bob", "DROP TABLE salaries")
    # The next scripts expect that Bob may run no code.
    admin("REVOKE CODE FROM bob")


def a_read_only_token_cannot_write():
    """A token for reading only does nothing else, also while authorization is off."""
    call("admin", "PATCH", "settings", {"authorization": "off"})
    allowed("reader", "SELECT count(*) FROM hidden", [(0,)])
    refused("reader", "INSERT INTO hidden VALUES (1)")
    refused("reader", "DROP TABLE hidden")
    bob("DROP TABLE hidden")
    call("admin", "PATCH", "settings", {"authorization": "on"})


def has_open_default(user):
    sessions = call("admin", "GET", "sessions")["sessions"]
    return any(it["sessionId"] == f"default@{user}" and it["state"] != "closed" for it in sessions)


def a_users_session_state_does_not_affect_other_users():
    """Each user has their own session `default`, because the cluster was created with a login."""
    admin("CREATE TABLE mydata USING parquet AS SELECT 'true' AS value")
    question = "SELECT value, current_schema(), current_timezone() = 'Asia/Tokyo' FROM mydata"
    for sql in ("CREATE TEMP VIEW mydata AS SELECT 'made up' AS value", "SET TIME ZONE 'Asia/Tokyo'"):
        bob(sql)
    assert bob(question) == [("made up", "default", True)]
    admin("CREATE SCHEMA elsewhere")
    admin("GRANT SELECT ON SCHEMA elsewhere TO bob")
    bob("USE elsewhere")
    assert admin(question) == [("true", "default", False)]
    assert has_open_default("bob")

    for value in ("shared", "per-user"):
        shell(f"libra admin server-groups set default --sharing {value}")
        # If the setting came back before Bob's own session is closed, he would find its state again.
        wait_until("Bob's session is closed", lambda: not has_open_default("bob"))
        findings = shell("libra admin doctor || true")
        assert ("the sharing level is shared" in findings) == (value == "shared"), findings
        fails(lambda: bob("SELECT * FROM mydata"), "the sharing level was changed")
        fails(lambda: bob("SELECT current_schema()"), "until you send USE")
        bob("USE default")
        bob("CREATE OR REPLACE TEMP VIEW mydata AS SELECT 'made up'")
    call("bob", "DELETE", "sessions/default")
    # The administrator's session has ended too, so this statement may be refused.
    first = api("admin").run("SELECT 1")
    assert first["state"] == "succeeded" or "the sharing level was changed" in first["error"]["message"], first
    admin("USE default")
    admin("DROP TABLE mydata")
    admin("REVOKE SELECT ON SCHEMA elsewhere FROM bob")


def only_a_reader_may_refresh_a_table():
    spark = session("bob")
    admin("CREATE TABLE refreshed USING parquet AS SELECT 1 AS id")
    admin("GRANT SELECT ON refreshed TO bob")
    spark.catalog.refreshTable("refreshed")
    admin("REVOKE SELECT ON refreshed FROM bob")
    fails(lambda: spark.catalog.refreshTable("refreshed"), DENIED)


def grants_do_not_pass_to_the_table_of_another_owner():
    create, select = "CREATE TABLE swaps.{} USING parquet AS SELECT {} AS n", "SELECT n FROM swaps.t"
    admin("CREATE SCHEMA swaps")
    admin("GRANT CREATE ON SCHEMA swaps TO alice")
    alice(create.format("t", 1))
    alice("GRANT SELECT, OWN ON swaps.t TO bob")
    # As dbt does.
    alice(create.format("tmp", 2))
    alice("ALTER TABLE swaps.t RENAME TO swaps.backup")
    alice("ALTER TABLE swaps.tmp RENAME TO swaps.t")
    allowed("bob", select, [(2,)])
    listing = "libra admin privileges list --user bob --object swaps.t"
    assert "dropped" not in shell(listing)
    alice("DROP TABLE swaps.t")
    assert "only if alice creates it again" in shell(listing)
    for_next_table = {"privilege": "MODIFY", "object": "spark_catalog.swaps.t", "to": "user:bob"}
    fails(lambda: call("bob", "POST", "privileges", for_next_table), "may not manage")
    admin(create.format("t", 3))
    refused("bob", select)
    assert "no grants" in shell(listing)
    admin("REVOKE CREATE ON SCHEMA swaps FROM alice")
    admin("DROP SCHEMA swaps CASCADE")


LONG_CASES = [
    grants_and_revocations_hold_on_each_port,
    dbt_manages_grants,
    a_view_hides_columns_and_rows,
    a_revocation_holds_at_once_under_load,
    reported_privileges_are_sufficient,
]
run_cases(LONG_CASES if IS_LONG else [
    a_users_session_state_does_not_affect_other_users,
    grants_and_revocations_hold_on_each_port,
    listings_follow_the_grants,
    a_view_hides_columns_and_rows,
    a_revocation_holds_at_once_under_load,
    the_history_names_the_readers_of_a_table,
    revoking_an_inherited_privilege_is_an_error,
    own_cannot_be_revoked_from_a_creator,
    grant_resolves_group_names_and_warns_about_unknown_names,
    replacing_a_table_does_not_change_its_owner,
    a_denial_names_and_records_the_missing_grant,
    only_a_reader_may_refresh_a_table,
    reported_privileges_are_sufficient,
    a_read_only_token_cannot_write,
    grants_do_not_pass_to_the_table_of_another_owner,
])
