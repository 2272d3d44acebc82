"""Statements of PySpark in the history of a new cluster. `run_users` starts this script."""

import sys
import uuid

from libra_kit import Rest, equal, eventually, fails, run_cases, spark_session
from pyspark.sql.connect.dataframe import DataFrame
from pyspark.sql.connect.plan import SQL

api, URL = Rest(sys.argv[1]), f"sc://{sys.argv[2]}/"


def history():
    return api.call("GET", "statements")["statements"][::-1]


def each_action_is_one_statement():
    spark = spark_session(f"{URL};user_id=ann;x-libra-pool=interactive")
    query, missing = "SELECT 7 AS number", "SELECT * FROM no_such_table"
    frame = spark.sql(query)
    equal(history(), [], "before the first action")
    for _ in range(2):
        frame.collect()
    fails(lambda: spark.sql(missing).collect())
    equal(spark.range(10).filter("id > 3").count(), 6)
    expected = 2 * [(query, "succeeded")] + [(missing, "failed"), ("Aggregate of Filter of Range", "succeeded")]
    eventually(lambda: [(it["code"], it["state"]) for it in history()], expected, "the history")
    equal(history()[2]["error"]["errorClass"], "TABLE_OR_VIEW_NOT_FOUND")
    equal({(it["source"], it["pool"], it["user"]) for it in history()}, {("connect", "interactive", "ann")})


def writes_during_the_analysis_of_a_plan_are_statements():
    spark, table = spark_session(URL), f"t{uuid.uuid4().hex}"
    spark.sql(f"CREATE TABLE {table} (id INT)")
    script, insert = f"BEGIN INSERT INTO {table} VALUES (1); SELECT 2 AS two; END", f"INSERT INTO {table} VALUES (2)"
    equal(DataFrame(SQL(script), spark).columns, ["two"])
    _ = DataFrame(SQL(insert), spark).describe().columns
    # This Spark refuses to write local files for its clients.
    file = f"/tmp/{table}.txt"
    fails(lambda: spark.copyFromLocalToFs("/etc/hostname", file))
    for text, state in [(script, "succeeded"), (insert, "succeeded"), (file, "failed")]:
        eventually(lambda: {it["state"] for it in history() if text in it["code"]}, {state}, text)
    equal(spark.table(table).count(), 2)


def two_users_with_one_session_id_have_separate_views():
    session = str(uuid.uuid4())
    ann, bob = (spark_session(f"{URL};user_id={user};session_id={session}") for user in ("ann", "bob"))
    ann.range(3).createTempView("mine")
    equal([(it.session_id, it.catalog.tableExists("mine")) for it in (ann, bob)], [(session, True), (session, False)])


run_cases([
    each_action_is_one_statement,
    writes_during_the_analysis_of_a_plan_are_statements,
    two_users_with_one_session_id_have_separate_views,
])
