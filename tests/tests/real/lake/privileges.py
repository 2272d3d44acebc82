"""Each command of Delta and Iceberg: who may run it, and what the history says about it.

Alice owns the tables, and Bob owns nothing. The arguments after those of `libra_kit.users` name the groups to run.
"""

import contextlib
import re
import sys
import tempfile

from common import SCHEMA, admin, alice, authors, create_schemas
from libra_kit import DENIED, equal, eventually, fails, run_cases
from libra_kit.users import api, call, check_query_only_reads, session
from pyspark.sql.functions import expr

SESSIONS = {user: session(user) for user in ("admin", "alice", "bob", "reader")}
FILES = f"s3a://lake/{SCHEMA}"
PATH = f"PATH ON '{FILES}'"
HOME = f"spark_catalog.{SCHEMA}"
SECRET = f"{HOME}.secret"
ROWS = "SELECT * FROM VALUES (1, 1), (2, 1), (3, 2) AS t(id, day)"
RUNS_CODE = "reflect('java.lang.Math', 'abs', -1) = '1'"
# For each statement that has succeeded: its path in the API, its text, and the grants that it needs.
SUCCEEDED = []


def run(user, action, grants=()):
    """Runs SQL, or a function that takes a session."""
    if not isinstance(action, str):
        return action(SESSIONS[user])
    statement = api(user).run(action)
    assert statement["state"] == "succeeded", f"{user}: {statement.get('error', {}).get('message', statement)}"
    SUCCEEDED.append((f"statements/{statement['jobId']}", action, grants))
    return statement["result"]["rows"]


def refused(user, action):
    return fails(lambda: run(user, action), DENIED)


@contextlib.contextmanager
def granted(grants, user="bob"):
    for grant in grants:
        admin(f"GRANT {grant} TO {user}")
    try:
        yield
    finally:
        for grant in grants:
            admin(f"REVOKE {grant} FROM {user}")


def needs(group, what, action, grants, users):
    """Bob is refused if one of the grants is missing, also if he has the lower privileges. Then `users` succeed."""
    if isinstance(action, str):
        check_query_only_reads(action, grants)
    for missing in grants:
        privilege, _, target = missing.partition(" ")
        lower = {"OWN": ["SELECT", "MODIFY"], "MODIFY": ["SELECT"]}.get(privilege, [])
        with granted(sorted({*grants, *(f"{it} {target}" for it in lower)} - {missing})):
            fails(lambda: run("bob", action), DENIED, f"GRANT {privilege}")
    with granted(grants):
        if all(grant.startswith("SELECT") for grant in grants):
            run("reader", action, grants)
        else:
            refused("reader", action)
        for user in users:
            run(user, action, grants)


def kind(action, *grants, what=None, by=None):
    """`by` names the users who run it. Reads also run with Bob's token for reading."""
    privileges = {grant.split()[0] for grant in grants}
    users = ["bob"] if privileges & {"PATH", "CODE"} else ["alice", "bob"] if "MODIFY" in privileges else ["alice"]
    return what or action, action, grants, users if by is None else by


def privileges_on(table):
    return *(f"{privilege} ON {table}" for privilege in ("SELECT", "MODIFY", "OWN")), f"CREATE ON SCHEMA {table.rpartition('.')[0]}"


def writer(spark, using, mode, **options):
    return spark.sql(ROWS).write.format(using).mode(mode).options(**options)


def stream(rows, name):
    return rows.writeStream.trigger(availableNow=True).option("checkpointLocation", f"{FILES}/state/{name}")


def of_all_formats(t, using):
    select, modify, own, create = privileges_on(t)
    alice(f"CREATE TABLE {t} USING {using} PARTITIONED BY (day) AS {ROWS}")
    return [
        kind(f"SELECT sum(id) FROM {t} WHERE id > 0", select),
        kind(f"DESCRIBE EXTENDED {t}", select),
        kind(f"SHOW COLUMNS IN {t}", select),
        kind(f"TRUNCATE TABLE {t}", modify, by=["bob"]),
        kind(f"INSERT INTO {t} {ROWS}", modify),
        kind(f"INSERT OVERWRITE {t} SELECT * FROM {SECRET}", modify, f"SELECT ON {SECRET}", by=["bob"]),
        kind(lambda it: writer(it, using, "append").partitionBy("day").saveAsTable(t), modify, what="append", by=["bob"]),
        kind(f"ALTER TABLE {t} SET TBLPROPERTIES (a = 'b')", own),
        kind(f"GRANT SELECT ON {t} TO carol", own),
        kind(f"CREATE TABLE {t}_2 USING {using} AS SELECT * FROM {t}", create, select),
        kind(lambda it: writer(it, using, "overwrite").saveAsTable(f"{t}_2"), f"{own}_2", what="replace", by=["bob"]),
        # Alice is still the owner.
        kind(f"ALTER TABLE {t}_2 ADD COLUMNS (more INT)", f"{own}_2"),
        kind(f"DROP TABLE {t}_2", f"{own}_2"),
    ]


def of_both_formats(t):
    select, modify, _, _ = privileges_on(t)
    secret = f"SELECT ON {SECRET}"
    merge = f"MERGE INTO {t} t USING {{}} s ON t.id = s.id WHEN MATCHED THEN UPDATE SET id = {{}} WHEN NOT MATCHED THEN INSERT *"
    runs_code = f"MERGE INTO {t} USING ({ROWS} WHERE {RUNS_CODE}) ON false WHEN NOT MATCHED THEN INSERT *"

    def merge_frame(spark):
        spark.table(SECRET).toDF("a", "b").mergeInto(t, expr("a = id")).whenMatched(expr("a = 3")).delete().merge()

    def delete_through_view(spark):
        spark.table(t).createOrReplaceTempView("mine")
        spark.sql("DELETE FROM mine WHERE day = 2")

    return [
        kind(f"UPDATE {t} SET id = 2 WHERE id = 1", modify, select),
        kind(f"DELETE FROM {t} WHERE id > day", modify, select),
        kind(merge.format(SECRET, "s.id"), modify, select, secret),
        kind(merge.format(f"({ROWS})", f"(SELECT max(id) FROM {SECRET})"), modify, select, secret, by=["bob"]),
        kind(runs_code, modify, select, "CODE", by=[]),
        kind(f"SELECT * FROM {t} TIMESTAMP AS OF (SELECT '2999-01-01' WHERE {RUNS_CODE})", select, "CODE", by=[]),
        kind(merge_frame, modify, select, secret, what="mergeInto", by=["bob"]),
        kind(delete_through_view, modify, select, what="DELETE through a view", by=["bob"]),
        kind(lambda it: it.sql(ROWS).writeTo(t).overwritePartitions(), modify, what="overwritePartitions", by=["bob"]),
        kind(f"INSERT INTO {t} REPLACE WHERE day = 2 VALUES (3, 2)", modify, by=["bob"]),
    ]


def of_views(t):
    select, _, own, create = privileges_on(f"{t}_view")
    return [
        kind(f"CREATE VIEW {t}_view AS SELECT id FROM {t}", create, f"SELECT ON {t}"),
        kind(f"SELECT sum(id) FROM {t}_view", select),
        kind(f"DESCRIBE {t}_view", select),
        kind(f"ALTER VIEW {t}_view SET TBLPROPERTIES (a = 'b')", own),
        kind(f"CREATE OR REPLACE VIEW {t}_view AS SELECT 1 AS id", own),
        kind(f"DROP VIEW {t}_view", own),
    ]


def of_delta(t):
    select, modify, own, create = privileges_on(t)
    directory, by_path = f"{FILES}/delta", f"delta.`{FILES}/delta`"
    features = "delta.enableChangeDataFeed = true, delta.enableDeletionVectors = true"
    alice(f"CREATE TABLE {t}_feed USING delta TBLPROPERTIES ({features}) AS {ROWS}")
    alice(f"CREATE TABLE {t}_plain USING parquet AS {ROWS}")
    admin(f"INSERT OVERWRITE DIRECTORY '{FILES}/plain' USING parquet {ROWS}")

    def changes(reader):
        return reader.options(readChangeFeed=True, startingVersion=0).table(f"{t}_feed")

    def stream_changes(spark):
        stream(changes(spark.readStream).select("id", "day"), "delta").format("delta").toTable(t).awaitTermination()

    def replace(**options):
        return lambda it: writer(it, "delta", "overwrite", **options).insertInto(t)

    def add_column(spark):
        spark.sql("SELECT 1 AS id, 1 AS day, 1 AS more").writeTo(f"{t}_like").option("mergeSchema", True).append()

    return [
        kind(f"SELECT * FROM {t} VERSION AS OF 0", select),
        kind(lambda it: it.read.option("versionAsOf", 0).table(t).collect(), select, what="versionAsOf", by=[]),
        kind(f"DELETE FROM {t}_feed WHERE id = 2", f"{modify}_feed", f"{select}_feed", by=["bob"]),
        kind(f"SELECT * FROM table_changes('{t}_feed', 0)", f"{select}_feed"),
        kind(lambda it: changes(it.read).collect(), f"{select}_feed", what="readChangeFeed", by=[]),
        kind(stream_changes, f"{select}_feed", modify, PATH, what="a stream"),
        kind(f"DESCRIBE HISTORY {t}", select),
        kind(f"DESCRIBE DETAIL {t}", select),
        kind(f"SHOW PARTITIONS {t}", select),
        kind(f"OPTIMIZE {t} WHERE day = abs(1) ZORDER BY id", own),
        kind(f"REORG TABLE {t}_feed APPLY (PURGE)", f"{own}_feed"),
        kind(f"VACUUM {t}", own),
        kind(f"GENERATE symlink_format_manifest FOR TABLE {t}", own),
        kind(replace(replaceWhere="day > 0"), modify, what="replaceWhere", by=["bob"]),
        kind(replace(replaceUsing="day"), modify, select, what="replaceUsing", by=["bob"]),
        kind(f"RESTORE {t} TO VERSION AS OF 0", own),
        kind(f"ALTER TABLE {t} ADD CONSTRAINT small CHECK (abs(id) BETWEEN 0 AND 99)", own),
        kind(f"ALTER TABLE {t} DROP CONSTRAINT small", own),
        kind(f"ALTER TABLE {t} DROP FEATURE checkConstraints", own, by=[]),
        kind(f"ALTER TABLE {t}_feed CLUSTER BY (id)", f"{own}_feed"),
        kind(f"CREATE TABLE {SCHEMA}.orders_like LIKE {SCHEMA}.orders", create, select),
        kind(add_column, f"{modify}_like", what="mergeSchema", by=["bob"]),
        kind(f"CREATE TABLE {t}_clone SHALLOW CLONE {t} VERSION AS OF 0", create, select),
        kind(f"DELETE FROM {t}_clone", f"{modify}_clone", f"{select}_clone", by=["alice"]),
        kind(f"CREATE OR REPLACE TABLE {t}_clone SHALLOW CLONE {SECRET}", f"{own}_clone", f"SELECT ON {SECRET}"),
        kind(f"CREATE TABLE {t}_3 SHALLOW CLONE {t} LOCATION '{FILES}/clone'", create, select, PATH),
        kind(f"SELECT * FROM delta.`{FILES}/clone`", PATH),
        kind(f"CREATE TABLE ice.{SCHEMA}.copy SHALLOW CLONE {t}", f"CREATE ON SCHEMA ice.{SCHEMA}", select, by=[]),
        kind(f"CONVERT TO DELTA {t}_plain", f"{own}_plain"),
        kind(f"DESCRIBE DETAIL '{FILES}/plain'", PATH),
        kind(f"CONVERT TO DELTA parquet.`{FILES}/plain`", PATH),
        kind(f"CREATE TABLE {by_path} USING delta TBLPROPERTIES ({features}) AS {ROWS}", PATH),
        kind(lambda it: writer(it, "delta", "append").save(directory), PATH, what="save"),
        kind(lambda it: it.read.format("delta").load(directory).collect(), PATH, what="load"),
        kind(f"INSERT INTO {by_path} {ROWS}", PATH),
        kind(f"DELETE FROM {by_path}", PATH),
        kind(f"SELECT * FROM table_changes_by_path('{directory}', 0)", PATH),
        kind(f"DESCRIBE HISTORY '{directory}'", PATH),
        kind(f"OPTIMIZE {by_path}", PATH),
        kind(f"CREATE TABLE delta.`{FILES}/copy` SHALLOW CLONE {t}", PATH, select),
        kind(f"CREATE TABLE {t}_4 SHALLOW CLONE {by_path}", create, PATH, by=[]),
        kind(f"CREATE TABLE {t}_4 USING delta LOCATION '{directory}'", create, PATH),
        # Delta reads these texts only while the command runs.
        kind(f"ALTER TABLE {t}_like ADD CONSTRAINT c CHECK ({RUNS_CODE})", f"{own}_like", "CODE", by=[]),
        kind(f"ALTER TABLE {t}_like ADD CONSTRAINT c CHECK (id IN (SELECT id FROM {SECRET}))", f"{own}_like", "CODE", by=[]),
        kind(f"OPTIMIZE {t} WHERE day = 1 AND {RUNS_CODE}", own, "CODE", by=[]),
        kind(f"VACUUM {t} USING INVENTORY (SELECT * FROM {SECRET})", own, "CODE", by=[]),
        kind(replace(replaceWhere=RUNS_CODE), modify, "CODE", what="code in replaceWhere", by=[]),
    ]


def of_iceberg(t):
    select, modify, own, _ = privileges_on(t)
    catalog, name = t.split(".", 1)
    first = alice(f"SELECT snapshot_id FROM {t}.snapshots ORDER BY committed_at")[0][0]
    file = alice(f"SELECT max(file) FROM {t}.metadata_log_entries")[0][0]

    def procedure(called, more=""):
        return f"CALL {catalog}.system.{called}(table => '{name}'{more and ', '}{more})"

    def changelog(spark):
        spark.sql(procedure("create_changelog_view", "changelog_view => 'log'")).collect()
        assert spark.table("log").collect()

    changes = ["CREATE TAG old", "CREATE BRANCH test", "ADD PARTITION FIELD id", "DROP PARTITION FIELD id", "WRITE ORDERED BY id"]
    parts = ["snapshots", "history", "files", "partitions", "changes", "tag_old", "branch_test"]
    return [
        kind(f"SELECT * FROM {t} VERSION AS OF {first}", select),
        kind(lambda it: it.read.format("iceberg").load(t).collect(), select, what="load"),
        *(kind(f"ALTER TABLE {t} {change}", own) for change in changes),
        *(kind(f"SELECT count(*) FROM {t}.{part}", select) for part in parts),
        kind(f"UPDATE {t}.branch_test SET id = 7", modify, select),
        kind(procedure("fast_forward", "branch => 'main', to => 'test'"), own),
        kind(f"ALTER TABLE {t} DROP BRANCH test", own),
        kind(procedure("ancestors_of"), select),
        kind(changelog, select, what="create_changelog_view", by=["bob"]),
        kind(procedure("rewrite_data_files", "where => 'day > 0', options => map('rewrite-all', 'true')"), own),
        kind(procedure("rollback_to_snapshot", f"snapshot_id => {first}"), own),
        kind(procedure("expire_snapshots"), own),
        kind(procedure("remove_orphan_files"), own),
        kind(procedure("remove_orphan_files", f"location => '{FILES}'"), own, "CODE", by=[]),
        kind(procedure("rewrite_data_files", f'where => "{RUNS_CODE}"'), own, "CODE", by=[]),
        kind(procedure("add_files", f"source_table => '{SECRET}'"), f"OWN ON CATALOG {catalog}", "CODE", by=[]),
        kind(f"ALTER TABLE {t} SET TBLPROPERTIES ('write.data.path' = '{FILES}/data')", own, PATH),
        kind(f"ALTER TABLE {t} RENAME TO other.moved", own, f"CREATE ON SCHEMA {catalog}.other", by=[]),
        kind(lambda it: it.read.format("iceberg").load(file).collect(), f"PATH ON '{file}'", what="load from a path"),
    ]


def a_replaced_table_keeps_its_owner_and_its_log_names_each_writer(schema, using):
    t = f"{schema}.nightly"
    alice(f"CREATE TABLE {t} USING {using} AS SELECT 'a' AS who")
    admin(f"CREATE OR REPLACE TABLE {t} USING {using} AS SELECT (SELECT current_user()) AS who")
    equal([row[0] for row in admin(f"SHOW GRANTS ON {t}") if row[1:3] == ("OWN", "TABLE")], ["alice"])
    equal(alice(f"SELECT * FROM {t}"), [("admins",)])
    with granted(privileges_on(t)[:2]):
        run("bob", lambda it: it.sql(f"DELETE FROM {t}"))
    equal(authors(t, using), ["alice", "admins", "bob"])
    if using == "delta":
        run("alice", lambda it: it.sql("SELECT 'a' AS who").writeTo(t).option("userMetadata", "mine").append())
        equal(authors(t, using)[-1], "mine")


def a_user_without_privileges_sees_no_tables(schema):
    seen = {user: any(not row[2] for row in run(user, f"SHOW TABLES IN {schema}")) for user in ("alice", "bob")}
    equal(seen, {"alice": True, "bob": False})


def a_replaced_view_does_not_keep_the_privileges_of_its_old_owner():
    view = f"{HOME}.lent"
    alice(f"CREATE VIEW {view} AS SELECT 1 AS id")
    equal([row for row in run("bob", f"SHOW VIEWS IN {HOME}") if not row[2]], [])
    with granted([f"OWN ON {view}"]):
        refused("bob", f"ALTER VIEW {view} SET TBLPROPERTIES ('view.catalogAndNamespace.numParts' = '0')")
    admin(f"GRANT OWN ON {view} TO bob")
    with granted([f"SELECT ON {SECRET}"]):
        run("bob", f"CREATE OR REPLACE VIEW {view} AS SELECT id FROM {SECRET}")
    refused("bob", f"SELECT * FROM {view}")
    run("bob", f"DROP VIEW {view}")


def a_constraint_with_code_is_refused_when_rows_are_written():
    properties = f"""'delta.constraints.c' = "{RUNS_CODE}" """
    refused("alice", f"CREATE TABLE {HOME}.checked USING delta TBLPROPERTIES ({properties}) AS {ROWS}")


def delta_table_redirects_need_the_code_privilege(t):
    spark = session("alice")
    spark.conf.set("spark.databricks.delta.enableTableRedirectFeature", True)
    refused("alice", lambda _: spark.table(t).count())


def a_computed_name_of_a_procedure_is_refused(t):
    refused("bob", f"CALL IDENTIFIER('ice.system.' || 'rewrite_manifests')('{t}')")


def the_history_has_the_tables_of_each_statement():
    for path, sql, grants in SUCCEEDED:
        tables = [grant.split(" ON ") for grant in grants if re.fullmatch(r"\w+ ON [\w.]+", grant)]
        reads = {table for privilege, table in tables if privilege == "SELECT"}
        writes = {table for privilege, table in tables if privilege != "SELECT"}
        writes |= set(re.findall(r"^CREATE (?:TABLE|VIEW) ([\w.]+) ", sql.replace(f" {SCHEMA}.", f" {HOME}.")))

        def recorded():
            statement = call("admin", "GET", path)
            return reads & set(statement.get("reads", [])), set(statement.get("writes", []))

        if tables and not sql.startswith("GRANT"):
            eventually(recorded, (reads, writes), sql)


def kinds(group, *lists):
    return [(needs, group, *it) for each in lists for it in each]


def delta():
    t = f"{HOME}.orders"
    yield from kinds("delta", of_all_formats(t, "delta"), of_both_formats(t), of_views(t), of_delta(t))
    yield a_replaced_table_keeps_its_owner_and_its_log_names_each_writer, HOME, "delta"
    yield (a_constraint_with_code_is_refused_when_rows_are_written,)
    yield delta_table_redirects_need_the_code_privilege, t
    # The history must have this read too.
    run("admin", f"SELECT * FROM delta.`s3a://lake/warehouse/{SCHEMA}.db/orders`", [f"SELECT ON {t}"])


def iceberg():
    t = f"ice.{SCHEMA}.orders"
    yield from kinds("iceberg", of_all_formats(t, "iceberg"), of_both_formats(t), of_iceberg(t))
    yield a_replaced_table_keeps_its_owner_and_its_log_names_each_writer, f"ice.{SCHEMA}", "iceberg"
    yield a_computed_name_of_a_procedure_is_refused, t
    yield a_user_without_privileges_sees_no_tables, f"ice.{SCHEMA}"


def iceberg_in_metastore():
    t = f"{HOME}.orders"
    select, modify, own, _ = privileges_on(t)
    more = [
        kind(f"UPDATE {t} SET id = 1", modify, select),
        kind(f"SELECT count(*) FROM {t}.snapshots", select),
        kind(f"ALTER TABLE {t} CREATE TAG old", own),
        kind(f"CALL system.rewrite_manifests('{t}')", own),
    ]
    yield from kinds("iceberg", of_all_formats(t, "iceberg"), more, of_views(t))
    yield a_replaced_table_keeps_its_owner_and_its_log_names_each_writer, HOME, "iceberg"
    yield (a_replaced_view_does_not_keep_the_privileges_of_its_old_owner,)


def parquet():
    # Local files, because SeaweedFS still shows the directory of a dropped table for a while.
    with tempfile.TemporaryDirectory() as directory:
        admin(f"CREATE SCHEMA {HOME}_local LOCATION 'file:{directory}'")
        admin(f"GRANT CREATE ON SCHEMA {HOME}_local TO alice")
        yield from kinds("parquet", of_all_formats(f"{HOME}_local.plain", "parquet"))
        yield a_user_without_privileges_sees_no_tables, f"{HOME}_local"


def short():
    """The selection for CI: a read, a write from another table, DDL, a change of rows, and hidden code."""
    for t, using in [(f"{HOME}.orders", "delta"), (f"ice.{SCHEMA}.orders", "iceberg")]:
        both = of_all_formats(t, using) + of_both_formats(t)
        yield from kinds(using, [it for it in both if re.search("^SELECT|^INSERT OVERWRITE|TBLPROPERTIES|through a view", it[0])])
    yield a_constraint_with_code_is_refused_when_rows_are_written
    yield delta_table_redirects_need_the_code_privilege, f"{HOME}.orders"
    yield a_computed_name_of_a_procedure_is_refused, f"ice.{SCHEMA}.orders"
    yield a_user_without_privileges_sees_no_tables, f"ice.{SCHEMA}"


def cases():
    create_schemas("spark_catalog", "ice")
    alice(f"CREATE TABLE {SECRET} USING parquet AS {ROWS}")
    for group in sys.argv[5:]:
        yield from globals()[group]()
    yield (the_history_has_the_tables_of_each_statement,)


run_cases(cases())
