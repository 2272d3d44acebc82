"""Alice and Bob take turns with pipelines, streams and failing writes on Delta and Iceberg. Bob is hostile."""

from functools import cache
from itertools import product
from pathlib import Path

from common import SCHEMA, admin
from libra_kit import DENIED, equal, fails, run_cases, wait_until
from libra_kit.users import call, rest, session
from pyspark.pipelines.spark_connect_graph_element_registry import SparkConnectGraphElementRegistry
from pyspark.pipelines.spark_connect_pipeline import create_dataflow_graph, start_run

CATALOGS = {"delta": "spark_catalog", "iceberg": "ice"}
SQL = {user: rest(user) for user in ("alice", "bob")}
spark = cache(session)


def schema(user, using):
    return f"{CATALOGS[using]}.{SCHEMA}_{user}"


def directory(user, using):
    return f"s3a://team/{SCHEMA}/{user}/{using}"


def create_sources(using):
    for user in SQL:
        admin(f"CREATE SCHEMA {schema(user, using)}")
        admin(f"GRANT CREATE ON SCHEMA {schema(user, using)} TO {user}")
        admin(f"GRANT PATH ON '{directory(user, using)}' TO {user}")
        SQL[user](f"CREATE TABLE {schema(user, using)}.src USING {using} AS SELECT 1 AS id")


def run_pipeline(user, using, sql):
    """Raises the run's events and its error if it fails."""
    catalog, database = schema(user, using).split(".")
    graph = create_dataflow_graph(spark(user), catalog, database, {"spark.sql.pipelines.maxFlowRetryAttempts": "0"})
    SparkConnectGraphElementRegistry(spark(user), graph).register_sql(sql, Path("all.sql"))
    events = []
    try:
        events.extend(start_run(spark(user), graph, None, False, None, False, f"{directory(user, using)}/pipeline"))
    except Exception as error:
        raise RuntimeError(f"{error} {events}") from error


def pipelines_run_as_their_user(using):
    flows = f"""
        CREATE MATERIALIZED VIEW mv USING {using} AS SELECT id, current_user() AS who FROM src;
        CREATE STREAMING TABLE copied USING {using} AS SELECT id, current_user() AS who FROM STREAM src"""
    for user in SQL:
        run_pipeline(user, using, flows)
    alices = schema("alice", using)
    for hostile in (
        f"CREATE MATERIALIZED VIEW stolen USING {using} AS SELECT * FROM {alices}.src",
        f"CREATE STREAMING TABLE stolen USING {using} AS SELECT * FROM STREAM {alices}.src",
        f"CREATE MATERIALIZED VIEW {alices}.mv USING {using} AS SELECT 2 AS id, 'x' AS who",
    ):
        fails(lambda: run_pipeline("bob", using, hostile), "bob may not", alices)
    for table in ("mv", "copied"):
        fails(lambda: SQL["bob"](f"SELECT * FROM {alices}.{table}"), DENIED, "owner alice")
        for user in SQL:
            equal(SQL[user](f"SELECT * FROM {schema(user, using)}.{table}"), [(1, user)], table)


def iceberg_rejects_reserved_properties_after_table_creation():
    """`NewTableOwners.java` relies on this."""
    table = f"{schema('alice', 'iceberg')}.mv"
    fails(lambda: SQL["alice"](f"ALTER TABLE {table} SET TBLPROPERTIES ('note' = 'x', 'identifier-fields' = '[]')"), "reserved")
    assert "note" not in dict(SQL["alice"](f"SHOW TBLPROPERTIES {table}"))
    # The table exists now, so a second run must not pass that property.
    run_pipeline("alice", "iceberg", "CREATE MATERIALIZED VIEW mv USING iceberg AS SELECT 2 AS id, 'x' AS who")
    equal(SQL["alice"](f"SELECT id FROM {table}"), [(2,)])


def start_stream(user, using, source, target, name):
    rows = spark(user).readStream.table(source).selectExpr("id", "current_user() AS who")
    writer = rows.writeStream.format(using).option("checkpointLocation", f"{directory(user, using)}/{name}")
    return writer.trigger(processingTime="1 second").toTable(target)


def streams_run_as_their_user(using):
    for user in SQL:
        own = schema(user, using)
        query = start_stream(user, using, f"{own}.src", f"{own}.out", "own")
        query.processAllAvailable()
        running = lambda table: call(user, "GET", f"statements?state=running&table={own}.{table}")["statements"]
        wait_until("the tables of the running stream", lambda: running("src") and running("out"))
        query.stop()
    alices, bobs = schema("alice", using), schema("bob", using)
    fails(lambda: start_stream("bob", using, f"{alices}.src", f"{bobs}.out", "read").processAllAvailable(), DENIED)
    fails(lambda: start_stream("bob", using, f"{bobs}.src", f"{alices}.out", "write").processAllAvailable(), DENIED)
    for user in SQL:
        equal(SQL[user](f"SELECT * FROM {schema(user, using)}.out"), [(1, user)])


def failed_writes_have_written_nothing(using):
    table = f"{schema('alice', using)}.src"
    bad_rows = "SELECT CAST(IF(id = 1, raise_error('bad row'), 7) AS INT) AS id FROM range(0, 2, 1, 2)"
    for code in (
        f"INSERT OVERWRITE {table} {bad_rows}",
        f"CREATE OR REPLACE TABLE {table} USING {using} AS {bad_rows}",
        f"MERGE INTO {table} t USING ({bad_rows}) s ON t.id = s.id WHEN NOT MATCHED THEN INSERT *",
        f"UPDATE {table} SET id = IF(id = 1, raise_error('bad row'), 7)",
    ):
        fails(lambda: spark("alice").sql(code), "bad row", "(written: no)")
    equal(SQL["alice"](f"SELECT * FROM {table}"), [(1,)])


for using in CATALOGS:
    create_sources(using)
CASES = (pipelines_run_as_their_user, streams_run_as_their_user, failed_writes_have_written_nothing)
run_cases([*product(CASES, CATALOGS), (iceberg_rejects_reserved_properties_after_table_creation,)])
