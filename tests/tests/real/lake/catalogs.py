"""Owners and names in the Iceberg catalog `ice`, which is the default, and in the JDBC catalog `db`."""

from libra_kit import DENIED, equal, fails, run_cases
from libra_kit.users import api, call, rest, session, shell

admin, alice, bob = rest("admin"), rest("alice"), rest("bob")


def create_schemas():
    for catalog in ["ice", "db"]:
        admin(f"CREATE SCHEMA {catalog}.hr")
        admin(f"GRANT CREATE ON SCHEMA {catalog}.hr TO alice")


def creator_owns_jdbc_table_until_reassign_owned():
    alice("CREATE TABLE db.hr.pay AS SELECT 4711 AS salary")
    equal(alice("SELECT * FROM db.hr.pay"), [(4711,)])
    fails(lambda: bob("SELECT * FROM db.hr.pay"), DENIED, "the owner alice")
    call("alice", "POST", "privileges", {"privilege": "SELECT", "object": "db.hr.pay", "to": "user:bob"})
    equal(bob("SELECT * FROM db.hr.pay"), [(4711,)])
    reader = session("reader").read.option("sessionInitStatement", "VALUES 1")
    fails(lambda: reader.table("db.hr.pay").collect(), DENIED, "sessionInitStatement")
    shell("libra admin users reassign-owned alice --to bob")
    fails(lambda: alice("SELECT * FROM db.hr.pay"), DENIED)
    bob("DROP TABLE db.hr.pay")


def a_failed_jdbc_overwrite_reports_an_unknown_outcome():
    alice("BEGIN CREATE TABLE db.hr.kept (n INT); INSERT INTO db.hr.kept VALUES (1); END")
    equal(api("alice").run("CREATE TABLE db.hr.kept (n INT)")["written"], "no")
    equal(api("alice").run("INSERT OVERWRITE db.hr.kept SELECT int(raise_error('no' || id)) FROM range(1)")["written"], "unknown")
    report = " ".join(shell("libra admin doctor || true").split())
    assert '"A failed OVERWRITE keeps the old rows" has a limit' in report and "the catalog db commits" in report, report


def command_line_keeps_case_and_uses_default_catalog():
    for name in ["Bonus", "bonus"]:
        admin(f"CREATE TABLE hr.{name} (n INT)")
    shell("libra admin privileges grant SELECT hr.Bonus --to bob")
    equal(bob("SELECT * FROM hr.Bonus"), [])
    fails(lambda: bob("SELECT * FROM hr.bonus"), DENIED)
    admin("REVOKE SELECT ON hr.Bonus FROM bob")
    fails(lambda: bob("SELECT * FROM hr.Bonus"), DENIED)


def iceberg_view_reads_with_owners_privileges():
    alice("CREATE TABLE hr.pay AS SELECT 1 AS id, 4711 AS salary")
    alice("CREATE VIEW hr.ids AS SELECT id FROM hr.pay")
    alice("GRANT SELECT ON hr.ids TO bob")
    for _ in range(3):
        statement = api("bob").run("SELECT * FROM hr.ids")
        equal(api("bob").rows_of(statement), [[1]])
    assert statement["cache"]["hit"], statement
    alice("CREATE OR REPLACE VIEW hr.ids AS SELECT id + 1 AS id FROM hr.pay")
    equal(bob("SELECT * FROM hr.ids"), [(2,)])
    admin("ALTER VIEW hr.ids OWNER TO bob")
    fails(lambda: bob("SELECT * FROM hr.ids"), DENIED)


run_cases([
    create_schemas,
    creator_owns_jdbc_table_until_reassign_owned,
    a_failed_jdbc_overwrite_reports_an_unknown_outcome,
    command_line_keeps_case_and_uses_default_catalog,
    iceberg_view_reads_with_owners_privileges,
])
