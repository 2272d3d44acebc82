"""Two users share tables of Delta and Iceberg, on two Spark servers and in a batch. Authorization is on."""

import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from common import SCHEMA, admin, alice, authors, create_schemas
from libra_kit import equal, eventually, run_cases
from libra_kit.users import PORTS, api, call, session, shell

TABLES = {"delta": f"spark_catalog.{SCHEMA}.orders", "iceberg": f"ice.{SCHEMA}.orders"}
# With them, a DELETE leaves the files as they are.
PROPERTIES = {"delta": "delta.enableDeletionVectors = true", "iceberg": "'write.delete.mode' = 'merge-on-read'"}


def server(spark):
    return "sc://127.0.0.1:" + spark.conf.get("spark.connect.grpc.binding.port")


def total(frame):
    return sum(row.id for row in frame.collect())


def create(spark, table, using):
    spark.sql(f"CREATE TABLE {table} USING {using} TBLPROPERTIES ({PROPERTIES[using]}) AS SELECT * FROM range(1, 3, 1, 1)")


def a_reader_sees_each_write_of_the_other_server(using, writer, reader):
    t = TABLES[using] + "_read"
    create(writer, t, using)
    frame = reader.table(t)
    frame.createOrReplaceTempView("of_frame")
    reader.sql(f"CREATE OR REPLACE TEMPORARY VIEW of_sql AS SELECT * FROM {t}")
    ports = [port("bob") for port in PORTS]
    reads = [lambda: total(frame), *(lambda name=name: total(reader.sql(f"FROM {name}")) for name in ("of_frame", "of_sql", t))]
    through_ports = [lambda run=run: int(run(f"SELECT sum(id) FROM {t}")[0][0]) for run in ports]
    equal({read() for read in reads + through_ports}, {3})
    writer.sql(f"INSERT INTO {t} VALUES (10)")
    equal([read() for read in reads + through_ports], 7 * [13], "after an INSERT")

    reader.sql(f"CACHE TABLE {t}")
    # Each way to read comes first after a write, because it refreshes the cache for the others.
    writes = [f"DELETE FROM {t} WHERE id = 1", *3 * [f"INSERT INTO {t} VALUES (10)"]]
    for sql, read, expected in zip(writes, reads, [12, 22, 32, 42]):
        writer.sql(sql)
        equal(read(), expected, "cached")
    assert "InMemoryRelation" in reader.sql(f"EXPLAIN SELECT * FROM {t}").first()[0], "not cached any more"
    writer.sql(f"ALTER TABLE {t} ADD COLUMNS (more INT)")
    equal(reader.sql(f"SELECT * FROM {t} LIMIT 1").columns, ["id", "more"])
    writer.sql(f"REPLACE TABLE {t} USING {using} AS SELECT 5L AS id")
    equal(reads[-1](), 5, "replaced")
    for view in ("of_frame", "of_sql"):
        reader.catalog.dropTempView(view)


def a_result_is_cached_until_the_next_commit(using, writer):
    t = TABLES[using] + "_cached"
    create(writer, t, using)
    for count in (2, 1):
        for is_hit in (False, True):
            statement = api("bob").run(f"SELECT id FROM {t}")
            cache = statement["cache"]
            equal((len(statement["result"]["rows"]), cache["hit"], cache.get("missReason")), (count, is_hit, None))
        writer.sql(f"DELETE FROM {t} WHERE id = 1")


def concurrent_updates_through_each_port_apply_exactly_once():
    t = f"ice.{SCHEMA}.counter"
    alice(f"CREATE TABLE {t} USING iceberg AS SELECT 0 AS n")
    update, writers = f"UPDATE {t} SET n = n + 1", [port("alice") for port in PORTS]
    with ThreadPoolExecutor() as threads:
        for _ in range(3):
            list(threads.map(lambda run: run(update), writers))
    equal(alice(f"SELECT n FROM {t}"), [(3 * len(writers),)])
    statements = call("alice", "GET", "statements?limit=1000")["statements"]
    assert any(it["code"] == update and it.get("attempts", 1) > 1 for it in statements), "no update has lost a conflict"


def a_batch_is_in_the_history_and_in_the_logs_of_its_tables():
    delta, iceberg = TABLES.values()
    admin("GRANT CODE TO bob")
    statements = [
        f"MERGE INTO {delta} t USING {iceberg} s ON t.id = s.id WHEN MATCHED THEN UPDATE SET *",
        f"INSERT INTO {iceberg} VALUES (0)",
    ]
    body = {"file": f"local:{Path(__file__).resolve().with_name('batch.py')}", "args": statements}
    path = "batches/" + call("bob", "POST", "batches", body)["batchId"]
    eventually(lambda: call("bob", "GET", path)["state"] in ("succeeded", "failed"), True, "the batch has ended", 300)
    admin("REVOKE CODE FROM bob")
    batch = call("bob", "GET", path)
    equal(batch["state"], "succeeded", batch.get("error"))
    equal([set(batch["reads"]), set(batch["writes"])], 2 * [{delta, iceberg}])
    for using, table in TABLES.items():
        equal(authors(table, using), ["alice", "bob"], using)


def a_session_moves_with_its_views(writer, reader):
    delta, iceberg = TABLES.values()
    writer.sql(f"ALTER TABLE {iceberg} CREATE TAG old")
    expected = {}
    for using, version in [("delta", "0"), ("iceberg", "old")]:
        t = TABLES[using]
        reader.table(t).where("id > 1").createTempView(f"{using}_frame")
        reader.sql(f"CREATE TEMPORARY VIEW {using}_sql AS SELECT * FROM {t}")
        reader.read.option("versionAsOf", version).table(t).createTempView(f"{using}_old")
        writer.sql(f"INSERT INTO {t} VALUES (10)")
        expected |= {f"{using}_frame": 12, f"{using}_sql": 13, f"{using}_old": 3}
    reader.read.format("iceberg").load(iceberg).union(reader.table(delta)).createTempView("united")
    expected["united"] = 26
    old = server(reader)
    shell(f"libra admin servers drain {old}")
    try:
        eventually(lambda: server(reader), server(writer), "the session's server")
    finally:
        shell(f"libra admin servers undrain {old}")
    equal({view: total(reader.table(view)) for view in expected}, expected)


def a_session_uploads_a_module(spark):
    """`formats.rs` checks where its copy is stored."""
    with tempfile.NamedTemporaryFile("w", suffix=".py") as module:
        print("ANSWER = 42", file=module, flush=True)
        spark.addArtifact(module.name, pyfile=True)
    # Libra saves a session after a statement that changes it.
    spark.sql("CREATE TEMPORARY VIEW after_upload AS SELECT 1")


def cases():
    create_schemas("spark_catalog", "ice")
    for catalog in ("spark_catalog", "ice"):
        admin(f"GRANT SELECT ON SCHEMA {catalog}.{SCHEMA} TO bob")
    uploader = session("admin")
    yield a_session_uploads_a_module, uploader
    writer = session("alice")
    first = server(writer)
    reader = next(it for it in (session("bob") for _ in range(50)) if server(it) != first)
    for using, table in TABLES.items():
        create(writer, table, using)
        yield a_result_is_cached_until_the_next_commit, using, writer
        yield a_reader_sees_each_write_of_the_other_server, using, writer, reader
    yield (concurrent_updates_through_each_port_apply_exactly_once,)
    yield (a_batch_is_in_the_history_and_in_the_logs_of_its_tables,)
    yield a_session_moves_with_its_views, writer, reader


run_cases(cases())
