"""Each client runs the same script on Libra and on Spark's Thrift Server. On Libra, Alice logs in with her password in LDAP.

The arguments after those of `libra_kit.users`: the two ports, and the class paths of the JDBC drivers of Hive 2 and 4.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path

from impala import dbapi
from libra_kit.users import call, rest
from pyhive import hive
from TCLIService import ttypes

HERE = Path(__file__).parent
LIBRA, PEER = map(int, sys.argv[5:7])
HIVE_2, HIVE_4 = sys.argv[7:9]
SCRIPT = HERE / "script.sql"
JAVA = ["java", "-Dfile.encoding=UTF-8", "-cp"]
TABLES = [
    "CREATE SCHEMA sales",
    """CREATE TABLE sales.items (id INT COMMENT 'the key', name VARCHAR(9), price DECIMAL(10, 2), sold TIMESTAMP,
         sizes ARRAY<DOUBLE>, box STRUCT<a: BIGINT, b: BOOLEAN>, day DATE) USING parquet PARTITIONED BY (day) COMMENT 'all'""",
    "INSERT INTO sales.items (id, name, price, day) VALUES (1, 'pen', 1.5, DATE'2026-01-02'), (2, NULL, NULL, NULL)",
    "CREATE VIEW sales.cheap AS SELECT name FROM sales.items WHERE price < 2",
]
# Where the peer is wrong: a pattern for the name of an answer, and one for Libra's answer. `thrift.md` lists them.
PEER_IS_WRONG = {
    "COLLATE": r"'a',\)|, a\]",
    "parse_json": r'\{"a":\[1,null\]\}|^$',
    "^CREATE OR REPLACE": r"^\(\[\], \[\('Result'",
    "^get.*_CAT": "spark_catalog",
}


def run(*command, **variables):
    ended = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert ended.returncode == 0, ended.stdout[-3000:] + ended.stderr[-3000:]
    return ended.stdout


def answers_in(printed):
    return dict(line.split("\t", 1) for line in printed.splitlines() if "\t" in line.strip())


def cursor_of(port, user="alice"):
    return hive.connect("127.0.0.1", port, username=user, password=f"{user}-password", auth="LDAP").cursor()


def answers_of(cursor, statements=None):
    answers = {}
    for sql in statements or SCRIPT.read_text().split(";\n")[:-1]:
        try:
            cursor.execute(sql)
            answers[sql] = repr((cursor.fetchall(), cursor.description))
        except Exception as error:
            answers[sql] = repr((type(error), re.findall(r"\[[A-Z_.]+\]", str(error))[:1]))
    return answers


def impyla(port):
    cursor = dbapi.connect("127.0.0.1", port, user="alice", password="alice-password", auth_mechanism="LDAP").cursor()
    found = [cursor.ping(), cursor.database_exists("sales"), cursor.table_exists("items", "sales")]
    return answers_of(cursor) | {"metadata": repr([found, cursor.get_table_schema("items", "sales")])}


@cache
def run_jdbc(class_path, url):
    return answers_in(run(*JAVA, class_path, HERE / "Script.java", url, SCRIPT))


def jdbc(class_path, transport, port):
    """The peer has only one transport at a time."""
    return run_jdbc(class_path, f"jdbc:hive2://127.0.0.1:{port}/sales{transport if port == LIBRA else ''}")


def beeline(port):
    statements = [it for it in SCRIPT.read_text().split(";\n")[:-3] if not re.search("parse_json|COLLATE", it)]
    options = ["-u", f"jdbc:hive2://127.0.0.1:{port}/sales", "-n", "alice", "-p", "alice-password", "--outputformat=tsv2"]
    printed = run(*JAVA, HIVE_2, "org.apache.hive.beeline.BeeLine", *options, *(it for sql in statements for it in ("-e", sql)))
    return {f"line {number}": line for number, line in enumerate(printed.splitlines())}


def airflow(port):
    connection = {"conn_type": "hiveserver2", "host": "127.0.0.1", "port": port, "extra": {"auth_mechanism": "LDAP"}}
    connection |= {"login": "alice", "password": "alice-password"}
    with tempfile.TemporaryDirectory() as home:
        variables = {"AIRFLOW_HOME": home, "AIRFLOW_CONN_HIVESERVER2_DEFAULT": json.dumps(connection), "PYTHONPATH": ""}
        return answers_in(run(f"{os.environ['LIBRA_TEST_AIRFLOW']}/bin/python", HERE / "with_airflow.py", SCRIPT, **variables))


def dbt(port):
    """Builds the example project twice, so that the incremental model has something to add."""
    project, cursor = HERE.resolve().parents[3] / "deploy/examples/dbt", cursor_of(port)
    login = {"THRIFT_HOST": "127.0.0.1", "THRIFT_PORT": str(port), "THRIFT_USER": "alice", "LIBRA_TOKEN": "alice-password"}
    with tempfile.TemporaryDirectory() as directory:
        build = [Path(sys.executable).with_name("dbt"), "build", "--project-dir", project, "--profiles-dir", project]
        build += ["--target", "thrift", "--target-path", directory, "--log-path", directory]
        assert "PASS=7 " in run(*build, **login)
        cursor.execute("INSERT INTO shop.raw_orders VALUES (3, 1, 100, 'paid', 3)")
        assert "PASS=5 " in run(*build, "--exclude-resource-type", "seed", **login)
    if port == LIBRA:
        assert "dbt model priced_orders" in str(call("admin", "GET", "statements?tag=dbt:priced_orders"))
    return answers_of(cursor, [f"SELECT * FROM shop.{it} ORDER BY 1" for it in ("orders", "priced_orders", "customers")])


CLIENTS = {
    "PyHive": lambda port: answers_of(cursor_of(port)),
    "impyla": impyla,
    "beeline": beeline,
    "Hive JDBC 2": partial(jdbc, HIVE_2, ""),
    "Hive JDBC 2 without SASL": partial(jdbc, HIVE_2, ";auth=noSasl"),
    "Hive JDBC 4": partial(jdbc, HIVE_4, ""),
    "Hive JDBC 4 over HTTP": partial(jdbc, HIVE_4, ";transportMode=http;httpPath=cliservice"),
    "Airflow": airflow,
    "dbt": dbt,
}


def differences(client):
    with ThreadPoolExecutor() as both:
        ours, theirs = both.map(CLIENTS[client], [LIBRA, PEER])
    different = sorted(it for it in ours | theirs if ours.get(it) != theirs.get(it))
    print(f"{client}: {len(ours)} answers, {len(different)} differ", flush=True)
    assert len(ours) > len(different), ours
    for name in different:
        if not any(re.search(key, name) and re.search(value, ours.get(name, "")) for key, value in PEER_IS_WRONG.items()):
            yield f"{client}: {name}\n  Libra: {ours.get(name)}\n  peer:  {theirs.get(name)}"


def listed_tables(user):
    cursor = cursor_of(LIBRA, user)
    client, request = cursor._connection.client, ttypes.TGetTablesReq(cursor._connection.sessionHandle, tableName="items")
    handle = client.GetTables(request).operationHandle
    columns = client.FetchResults(ttypes.TFetchResultsReq(handle, maxRows=100)).results.columns
    return {".".join(it).lower() for it in zip(*(column.stringVal.values for column in columns[:3]))}


def listings_have_all_catalogs_and_follow_the_privileges():
    rest("admin")("CREATE TABLE other.APP.items (id INT)")
    # Bob's group is in LDAP.
    call("admin", "POST", "privileges", {"privilege": "SELECT", "object": "other", "to": "group:sales"})
    listed = [listed_tables("alice"), listed_tables("bob")]
    assert listed == [{"spark_catalog.sales.items"}, {"other.app.items"}], listed
    assert "LIBRA_PERMISSION_DENIED" in str(answers_of(cursor_of(LIBRA, "bob"), ["FROM sales.items"]))


def prepare():
    call("admin", "POST", "privileges", {"privilege": "CREATE", "object": "spark_catalog", "to": "user:alice"})
    for cursor in map(cursor_of, [LIBRA, PEER]):
        for sql in TABLES:
            cursor.execute(sql)


if __name__ == "__main__":
    prepare()
    unexplained = [it for client in CLIENTS for it in differences(client)]
    assert not unexplained, "\n".join(unexplained)
    listings_have_all_catalogs_and_follow_the_privileges()
