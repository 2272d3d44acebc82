"""Small queries pass the queue, while a long statement of the same user holds the only ordinary slot.

The argument after those of `libra_kit.users`: the Thrift port.
"""

import sys
import uuid

from libra_kit import equal, fails, run_cases, wait_until
from libra_kit.clients import DENIED
from libra_kit.users import TOKENS, api, flight, session
from pyhive import hive

# Other tests use the same Spark.
SCHEMA = f"probed_{uuid.uuid4().hex}"
SLEEPING = "SELECT reflect('java.lang.Thread', 'sleep', 600000L) FROM range(0, 1, 1, 1)"
admin, bob = api("admin"), api("bob")


def a_long_statement_takes_the_slot():
    admin.sql(f"CREATE SCHEMA {SCHEMA}")
    for table in ["open", "secret"]:
        admin.sql(f"CREATE TABLE {SCHEMA}.{table} USING parquet AS SELECT * FROM range(0, 10, 1, 1)")
    admin.sql(f"GRANT SELECT ON TABLE {SCHEMA}.open TO bob")
    admin.sql("GRANT CODE TO bob")
    # With a slot of his own, Bob gets no express slot for a first statement. So only a probe lets him pass.
    for _ in range(4):
        bob.submit(SLEEPING)
    wait_until("one statement runs", lambda: len(bob.statements("running")) == 1)


def small_statements_pass_over_rest():
    equal(bob.sql(f"SELECT sum(id) FROM {SCHEMA}.open WHERE id > :least", parameters={"least": 7}), [[17]])
    equal([row[1] for row in bob.sql(f"SHOW TABLES IN {SCHEMA}")], ["open"])
    fails(lambda: bob.sql(f"SELECT * FROM {SCHEMA}.secret"), DENIED)
    fails(lambda: bob.sql("SELECT 1 +"), "PARSE_SYNTAX_ERROR")


def small_statements_pass_over_spark_connect():
    spark = session("bob")
    spark.sql(f"USE {SCHEMA}")
    spark.table("open").filter("id > 7").createTempView("few")
    equal(spark.table("few").count(), 2)
    equal(spark.sql("SELECT max(id) FROM open WHERE id < ?", args=[5]).first()[0], 4)
    assert "|  9|" in spark.table("few")._show_string()
    assert spark.catalog.tableExists("open")


def a_new_connection_opens_and_runs_its_query():
    port = int(sys.argv[5])
    login = {"username": "bob", "password": TOKENS["bob"], "auth": "LDAP"}
    cursor = hive.connect("127.0.0.1", port, database=SCHEMA, configuration={"spark.sql.session.timeZone": "UTC"}, **login).cursor()
    cursor.execute("SELECT count(*) FROM open")
    equal(cursor.fetchall(), [(10,)])
    equal(flight("bob")(f"SELECT min(id) FROM {SCHEMA}.open"), [(0,)])


def the_long_statements_still_wait():
    equal([it["code"] for it in bob.statements("queued")], [SLEEPING] * 3)
    for statement in bob.statements("queued") + bob.statements("running"):
        bob.cancel(statement)
    admin.sql(f"DROP SCHEMA {SCHEMA} CASCADE")


run_cases(
    [
        a_long_statement_takes_the_slot,
        small_statements_pass_over_rest,
        small_statements_pass_over_spark_connect,
        a_new_connection_opens_and_runs_its_query,
        the_long_statements_still_wait,
    ]
)
