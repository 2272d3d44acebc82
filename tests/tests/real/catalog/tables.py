"""Two users on two Spark servers write and read the same tables: `tables.py REST CONNECT FLIGHT GROUPS [POOL]`.

Ana works on one server, Ben on another one, in POOL. GROUPS selects the cases, with commas:

- `as_in_plain_spark` and `own_committer` have only Ana, and also hold without the plug-in;
- `with_the_plug_in` and `mostly_waiting` have both users;
- `short` is the selection for CI, and `launched` the one for a server that Libra has launched;
- `-short` leaves out the selection for CI.

`own_committer` and `mostly_waiting` need the classes of `SlowFileSystem.java`.
"""

import contextlib
import functools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import uuid
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlparse

import pyarrow
import pyarrow.parquet
from adbc_driver_flightsql import dbapi
from libra_kit import Rest, equal, fails, run_cases, spark_session, wait_until
from pyspark.errors import PySparkException

REST, CONNECT, FLIGHT, GROUPS = sys.argv[1:5]
POOL_OF_BEN = "".join(f";x-libra-pool={pool}" for pool in sys.argv[5:])
PROTOCOL = "spark.sql.sources.commitProtocolClass"
SPARKS_PROTOCOL = "org.apache.spark.sql.execution.datasources.SQLHadoopMapReduceCommitProtocol"
FAILING = "SELECT bigint(raise_error('no')) AS id FROM range(1)"
# The builder of normal PySpark sessions sets this, too.
os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"

CASES = []


def case(*groups):
    """Adds a case if one of its groups is selected. It gets new `Users`."""

    def add(function):
        @functools.wraps(function)
        def run():
            with contextlib.closing(Users(has_ben=groups[0] not in ("as_in_plain_spark", "own_committer"))) as users:
                function(users)

        if {*groups} & {*GROUPS.split(",")} and not ("short" in groups and "-short" in GROUPS):
            CASES.append(run)

    return add


def table_writers():
    settings = Rest(REST).call("GET", "settings")["settings"]
    return next(it["value"] for it in settings if it["name"] == "tables.writers")


def server_of(session):
    return session.conf.get("spark.connect.grpc.binding.port")


def open_session(user, fits, parameters=""):
    """Opens sessions until one fits. Libra gives each to the server with the least load."""
    with contextlib.ExitStack() as unwanted:
        for _ in range(200):
            session = spark_session(f"sc://{CONNECT}/;user_id={user}{parameters}")
            if fits(session):
                return session
            unwanted.callback(session.stop)
    raise AssertionError(f"{user} gets no session on the right server")


class Users:
    """New sessions of both users, a name for a table, and an empty directory."""

    def __init__(self, has_ben):
        self.ana = spark_session(f"sc://{CONNECT}/;user_id=ana")
        self.ben = open_session("ben", lambda it: server_of(it) != server_of(self.ana), POOL_OF_BEN) if has_ben else None
        self.table = f"t_{uuid.uuid4().hex[:12]}"
        self.directory = Path(tempfile.mkdtemp())

    def close(self):
        self.ana.stop()
        if self.ben:
            self.ben.stop()
        shutil.rmtree(self.directory)


def ids(spark, table):
    return sorted(row.id for row in spark.sql(f"SELECT id FROM {table}").collect())


def by_path(directory):
    return f"parquet.`{directory}`"


def location(spark, table):
    rows = spark.sql(f"DESCRIBE TABLE EXTENDED {table}").collect()
    return Path(urlparse(next(row.data_type for row in rows if row.col_name == "Location")).path)


def names(directory):
    return sorted(path.name for path in directory.iterdir() if not path.name.endswith(".crc"))


def add_file(directory, *values, name=None):
    """Writes rows as another program would."""
    directory.mkdir(parents=True, exist_ok=True)
    rows = pyarrow.table({"id": pyarrow.array(values, pyarrow.int64())})
    pyarrow.parquet.write_table(rows, directory / (name or f"copied-{uuid.uuid4().hex}.parquet"))


def error_of(action):
    """The message of the action's error; None if it succeeds."""
    try:
        action()
    except PySparkException as error:
        return str(error)
    return None


def at_once(*actions):
    """Runs the actions side by side, and returns their errors."""
    with ThreadPoolExecutor(len(actions)) as threads:
        return list(threads.map(error_of, actions))


def blocked(spark, value):
    """One row whose task takes 2 s, so that two writes that begin together overlap."""
    return spark.sql(f"SELECT id FROM range({value}, {value + 1}, 1, 1) WHERE reflect('java.lang.Thread', 'sleep', 2000L) != ''")


# One user alone gets what plain Spark gives.


@case("as_in_plain_spark", "short")
def an_overwrite_keeps_its_rows_with_version_2_of_the_committer(it):
    ana, table, key = it.ana, it.table, "mapreduce.fileoutputcommitter.algorithm.version"
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT id FROM range(10)")
    add_file(it.directory / "csv", 9)
    ana.range(2).write.option(key, "2").csv(str(it.directory / "csv"), mode="overwrite")
    equal(ana.read.csv(str(it.directory / "csv")).count(), 2, "a directory, with the option of a write")
    ana.sql(f"SET {key}=2")
    ana.sql(f"INSERT OVERWRITE {table} SELECT id FROM range(3)")
    equal(ids(ana, table), [0, 1, 2], "a table")
    ana.sql(f"INSERT OVERWRITE DIRECTORY '{it.directory}/csv' USING parquet SELECT 5L AS id")
    equal(ids(ana, by_path(it.directory / "csv")), [5], "INSERT OVERWRITE DIRECTORY")
    ana.sql(f"CREATE TABLE {table}_days USING orc PARTITIONED BY (day) AS SELECT id, id AS day FROM range(3)")
    ana.sql(f"INSERT OVERWRITE {table}_days PARTITION (day = 1) VALUES (11)")
    ana.sql("SET spark.sql.sources.partitionOverwriteMode=dynamic")
    ana.sql(f"INSERT OVERWRITE {table}_days VALUES (12, 2)")
    equal(ids(ana, f"{table}_days"), [0, 11, 12], "partitions")
    equal(names(location(ana, f"{table}_days")), ["_SUCCESS", "day=0", "day=1", "day=2"], "the table's directory")


@case("own_committer")
def an_overwrite_with_a_custom_committer_ignores_files_of_a_crashed_job(it):
    add_file(it.directory, 8)
    add_file(it.directory / "_temporary/0/task_202601010000_0001_m_000009", 9)
    it.ana.sql("SET spark.sql.parquet.output.committer.class=SlowFileSystem$OwnCommitter")
    it.ana.range(2).write.parquet(str(it.directory), mode="overwrite")
    equal(ids(it.ana, by_path(it.directory)), [0, 1], "the directory")


@case("as_in_plain_spark", "short")
def an_overwrite_without_rows_removes_the_directory_of_its_partition(it):
    ana, table = it.ana, it.table
    ana.sql(f"CREATE TABLE {table} USING parquet PARTITIONED BY (day) AS SELECT id, id AS day FROM range(2)")
    ana.sql(f"INSERT OVERWRITE {table} PARTITION (day = 1) SELECT id FROM range(0)")
    ana.sql(f"MSCK REPAIR TABLE {table} SYNC PARTITIONS")
    equal([row[0] for row in ana.sql(f"SHOW PARTITIONS {table}").collect()], ["day=0"], "the partitions")


@case("as_in_plain_spark")
def an_overwrite_replaces_partitions_that_are_named_like_temporary_directories(it):
    for value in (1, 2):
        rows = it.ana.sql(f"SELECT {value}L AS id, {value} AS _temporary_key")
        rows.write.partitionBy("_temporary_key").parquet(str(it.directory), mode="overwrite")
    equal(ids(it.ana, by_path(it.directory)), [2], "the directory")


@case("as_in_plain_spark")
def an_overwrite_of_a_link_leaves_the_directory_that_it_points_to(it):
    add_file(it.directory / "monday", 1)
    (it.directory / "latest").symlink_to(it.directory / "monday")
    it.ana.range(5, 6).write.parquet(str(it.directory / "latest"), mode="overwrite")
    equal([ids(it.ana, by_path(it.directory / name)) for name in ("monday", "latest")], [[1], [5]], "both directories")


@case("as_in_plain_spark")
def an_external_table_creates_no_files_in_its_parent_directory(it):
    ana, table, lake = it.ana, it.table, it.directory
    add_file(lake / "day=1", 1)
    add_file(lake / "day=2", 2)
    ana.sql(f"CREATE TABLE {table} USING parquet LOCATION '{lake}/day=1'")
    equal(ids(ana, table), [1], "the table")
    ana.sql(f"INSERT INTO {table} VALUES (3)")
    equal(names(lake), ["day=1", "day=2"], "the directory around the table")
    equal(ana.read.parquet(f"{lake}/*").count(), 3, "a glob")


@case("as_in_plain_spark")
def a_managed_table_leaves_no_extra_files_in_its_schema_directory(it):
    ana, schema = it.ana, it.table
    ana.sql(f"CREATE SCHEMA {schema} LOCATION '{it.directory}/schema'")
    ana.sql(f"CREATE TABLE {schema}.one USING parquet AS SELECT 1L AS id")
    equal(ids(ana, f"{schema}.one"), [1], "the table")
    equal(ana.read.parquet(f"{it.directory}/schema/*").count(), 1, "a glob")
    ana.sql(f"ALTER TABLE {schema}.one RENAME TO {schema}.two")
    ana.sql(f"DROP TABLE {schema}.two")
    equal(names(it.directory / "schema"), [], "the schema's directory")


@case("as_in_plain_spark", "short")
def drop_table_if_exists_needs_no_schema(it):
    it.ana.sql(f"DROP TABLE IF EXISTS {it.table}.anything")


@case("as_in_plain_spark", "short")
def a_new_table_never_deletes_files_of_others(it):
    add_file(it.directory, 1)
    (it.directory / "_temporary/17").mkdir(parents=True)
    create = f"CREATE TABLE {it.table} USING parquet LOCATION '{it.directory}' AS SELECT 2L AS id"
    fails(lambda: it.ana.sql(create), "non-empty directory")
    fails(lambda: it.ana.range(2, 3).write.parquet(str(it.directory)), "PATH_ALREADY_EXISTS")
    equal(ids(it.ana, by_path(it.directory)), [1], "the directory")


# Settings.


@case("with_the_plug_in", "short")
def setting_sparks_default_commit_protocol_is_ignored_with_a_warning(it):
    ana, table = it.ana, it.table
    assert ana.sql(f"SET {PROTOCOL}={SPARKS_PROTOCOL}").first().value.startswith("ignored: ")
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        ana.conf.set(PROTOCOL, SPARKS_PROTOCOL)
    assert any(f"{PROTOCOL} is ignored: " in str(warning.message) for warning in caught), caught
    fails(lambda: ana.conf.set(PROTOCOL, "com.example.Protocol"), "CANNOT_MODIFY_STATIC_CONFIG")
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 1L AS id")
    fails(lambda: ana.sql(f"INSERT OVERWRITE {table} {FAILING}"), "USER_RAISED_EXCEPTION")
    equal(ids(ana, table), [1], "the table after a failed OVERWRITE")


@case("with_the_plug_in")
def a_failed_save_as_table_keeps_the_table(it):
    it.ana.range(2).write.saveAsTable(it.table)
    fails(lambda: it.ana.sql(FAILING).write.saveAsTable(it.table, mode="overwrite"), "USER_RAISED_EXCEPTION")
    equal(read_often(it.ben, it.table), [0, 1], "after the failure")
    it.ana.sql("SELECT 'a' AS kind, 5L AS id").write.saveAsTable(it.table, "json", "overwrite", "kind")
    equal(ids(it.ben, it.table), [5], "with another format and other columns")


@case("with_the_plug_in", "short")
def save_as_table_does_not_drop_the_table_that_it_reads(it):
    ana, table = it.ana, it.table
    ana.conf.set("spark.sql.orc.impl", "hive")
    ana.sql(f"CREATE TABLE {table} USING orc AS SELECT 1L AS id")
    for rows in (ana.table(table), ana.read.orc(str(location(ana, table))), ana.sql(f"SELECT (FROM {table} SELECT max(id))")):
        fails(lambda: rows.write.saveAsTable(table, mode="overwrite"), "UNSUPPORTED_OVERWRITE")
    equal(ids(ana, table), [1], "the table")


# Nobody reads old rows.


def read_often(spark, table):
    """Reads a table until the session keeps its files: a list that was made beside a new version is not trusted."""
    for _ in range(2):
        found = ids(spark, table)
    return found


def is_from_cache(spark, table):
    return "InMemoryRelation" in spark.sql(f"EXPLAIN SELECT id FROM {table}").first()[0]


@case("with_the_plug_in", "launched")
def each_port_reads_what_another_has_just_written(it):
    t, rest = it.table, Rest(REST, headers={"X-Libra-User": "cid", "X-Libra-Client-Session": str(uuid.uuid4())}).sql
    ana, ben = (lambda sql, spark=spark: spark.sql(sql).collect() for spark in (it.ana, it.ben))
    with dbapi.connect(f"grpc+tcp://{FLIGHT}", autocommit=True) as connection:

        def flight(sql):
            with connection.cursor() as cursor:
                cursor.execute(sql)
                return cursor.fetchall()

        for writer, statements, rows in [
            (ana, f"CREATE TABLE {t} (id INT, day INT) USING parquet PARTITIONED BY (day)", []),
            (ben, f"INSERT INTO {t} VALUES (1, 0)", [(1, 0)]),
            (rest, f"INSERT INTO {t} VALUES (2, 0)", [(1, 0), (2, 0)]),
            (flight, f"INSERT OVERWRITE {t} PARTITION (day = 0) VALUES (3)", [(3, 0)]),
            (ana, f"DROP TABLE {t}; CREATE TABLE {t} USING parquet AS SELECT 4 AS id", [(4,)]),
            (ben, f"INSERT OVERWRITE {t} VALUES (5)", [(5,)]),
            (ana, f"ALTER TABLE {t} ADD COLUMNS (more INT)", [(5, None)]),
        ]:
            for sql in statements.split("; "):
                writer(sql)
            found = [sorted(map(tuple, reader(f"SELECT * FROM {t}"))) for reader in (ana, ben, rest, flight)]
            equal(found, [rows] * 4, f"Ana, Ben, REST and Flight SQL after {statements}")


@case("with_the_plug_in", "short", "launched")
def each_kind_of_view_shows_what_another_server_writes(it):
    ana, ben, table = it.ana, it.ben, it.table
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 0L AS id")
    ana.sql(f"CREATE VIEW {table}_view AS SELECT * FROM {table}")
    ben.sql(f"CREATE TEMPORARY VIEW of_sql AS SELECT * FROM {table}")
    ben.table(table).createTempView("of_frame")
    ben.read.parquet(str(location(ben, table))).createTempView("of_path")
    # Each has a write of its own, because one read could refresh the files for the others.
    for value, source in enumerate([table, f"{table}_view", "of_sql", "of_frame", "of_path"], 1):
        read_often(ben, source)
        ana.sql(f"INSERT INTO {table} VALUES ({value})")
        equal(ids(ben, source), [*range(value + 1)], source)


@case("with_the_plug_in")
def existing_dataframes_and_their_views_return_new_rows(it):
    it.ana.range(10).write.saveAsTable(it.table)
    frames = [it.ben.read.parquet(str(location(it.ben, it.table))), it.ben.table(it.table)]
    for number, frame in enumerate(frames):
        frame.createTempView(f"kept_{number}")
    for verb, rows in [("INTO", 13), ("INTO", 16), ("OVERWRITE", 3)]:
        it.ana.sql(f"INSERT {verb} {it.table} SELECT id FROM range(3)")
        equal([frame.count() for frame in frames], [rows] * 2, "the frames")
        counts = it.ben.sql("SELECT (SELECT count(*) FROM kept_0), (SELECT count(*) FROM kept_1)").first()
        equal(list(counts), [rows] * 2, "the subqueries")


@case("with_the_plug_in")
def a_dataframe_on_a_missing_directory_fails_even_if_cached(it):
    add_file(it.directory / "landing", 1, 2)
    frame = it.ana.read.parquet(str(it.directory / "landing"))
    frame.createOrReplaceTempView("landed")
    cached = frame.where("id > 1").cache()
    equal(cached.count(), 1, "at first")
    (it.directory / "landing").rename(it.directory / "archive")
    fails(cached.count, "PATH_NOT_FOUND")
    fails(lambda: ids(it.ana, "landed"), "FILE_NOT_EXIST")
    cached.unpersist()


@case("with_the_plug_in")
def a_table_shows_what_a_stream_of_another_server_writes(it):
    it.ana.sql(f"CREATE TABLE {it.table} (id BIGINT) USING parquet")
    source = it.ana.readStream.format("rate-micro-batch").options(rowsPerBatch=1, numPartitions=1).load()
    for rows in ([0], [0, 1]):
        read_often(it.ben, it.table)
        writer = source.selectExpr("value AS id").writeStream.option("checkpointLocation", str(it.directory))
        writer.trigger(availableNow=True).toTable(it.table).awaitTermination()
        if rows == [0]:
            it.ben.read.parquet(str(location(it.ben, it.table))).createTempView("of_path")
        equal([ids(it.ben, name) for name in (it.table, "of_path")], [rows] * 2, "the table, and a view of its directory")


@case("with_the_plug_in", "short")
def a_cached_view_with_current_user_leaks_no_rows_between_users(it):
    ana, table, view = it.ana, it.table, f"{it.table}_mine"
    eve = open_session("eve", lambda it: server_of(it) == server_of(ana))
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 'ana' AS owner, 1 AS id")
    ana.sql(f"CREATE VIEW {view} AS SELECT * FROM {table} WHERE owner = current_user()")
    ana.sql(f"CACHE TABLE {view}")
    equal([ids(ana, view), ids(eve, view)], [[1], []], "at first")
    # A write makes Spark fill the cache again.
    eve.sql(f"INSERT INTO {table} VALUES ('ana', 2), ('eve', 3)")
    equal([ids(ana, view), ids(eve, view)], [[1, 2], [3]], "after a write on this server")
    it.ben.sql(f"INSERT INTO {table} VALUES ('ana', 4), ('ben', 5)")
    equal([ids(user, view) for user in (eve, ana, it.ben)], [[3], [1, 2, 4], [5]], "after a write on another server")
    ana.sql(f"ALTER VIEW {view} AS SELECT * FROM {table} WHERE owner = (SELECT session_user())")
    ana.sql(f"CACHE TABLE {view}")
    eve.sql(f"INSERT OVERWRITE {table} VALUES ('ana', 6), ('eve', 7)")
    equal([ids(ana, view), ids(eve, view)], [[6], [7]], "after ALTER VIEW, with a subquery")
    eve.stop()
    ana.catalog.clearCache()


@case("with_the_plug_in", "short")
def a_cached_table_shows_what_another_server_writes(it):
    ana, ben, table = it.ana, it.ben, it.table
    ana.sql(f"CREATE TABLE {table} USING parquet PARTITIONED BY (day) AS SELECT id, 1 AS day FROM range(2)")
    ben.sql(f"CACHE TABLE {table}")
    ben.sql(f"CACHE TABLE odd AS SELECT id FROM {table} WHERE id % 2 = 1")
    ana.sql(f"INSERT INTO {table} VALUES (3, 2)")
    equal((ids(ben, "odd"), ids(ben, table)), ([1, 3], [0, 1, 3]), "a cached query and its cached table")
    assert is_from_cache(ben, table) and ben.catalog.isCached("odd")
    ben.sql(f"TRUNCATE TABLE {table}")
    equal((ids(ben, table), ids(ben, "odd")), ([], []), "both after TRUNCATE")
    ben.catalog.clearCache()


@case("with_the_plug_in")
def cached_rows_stay_until_another_program_changes_the_files(it):
    ben, table = it.ben, it.table
    add_file(it.directory, 1, 2)
    ben.sql(f"CREATE TABLE {table} USING parquet LOCATION '{it.directory}'")
    ben.sql(f"CACHE TABLE {table}")
    # The same random text shows that the rows were not computed again.
    frame = ben.read.parquet(str(it.directory)).selectExpr("id", "reflect('java.util.UUID', 'randomUUID') AS text").cache()
    equal(sorted(frame.collect()), sorted(frame.collect()), "a cached frame, read twice")
    add_file(it.directory, 3, 4, name="new.parquet")
    neighbour = open_session("eve", lambda it: server_of(it) == server_of(ben))
    equal((len(ids(neighbour, table)), frame.count()), (4, 4), "after a file was added")
    (it.directory / "new.parquet").unlink()
    equal((ids(neighbour, table), frame.count()), ([1, 2], 2), "after a file was deleted")
    neighbour.stop()
    ben.catalog.clearCache()


@case("with_the_plug_in")
def a_cached_text_table_of_hive_shows_new_rows(it):
    it.ana.sql(f"CREATE TABLE {it.table} STORED AS textfile AS SELECT 1L AS id")
    it.ben.sql(f"CACHE TABLE {it.table}")
    it.ana.sql(f"INSERT INTO {it.table} VALUES (2)")
    equal(ids(it.ben, it.table), [1, 2], "the table")
    it.ben.catalog.clearCache()


@case("with_the_plug_in", "short")
def refresh_table_shows_a_copied_file_to_everybody(it):
    ana, ben, table = it.ana, it.ben, it.table
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 1L AS id")
    directory = location(ana, table)
    equal(read_often(ben, table), [1], "at first")
    add_file(directory, 2)
    if table_writers() != "any":
        equal(ids(ben, table), [1], "the list that Ben keeps")
    ana.sql(f"REFRESH TABLE {table}")
    equal(read_often(ben, table), [1, 2], "after REFRESH TABLE")
    add_file(directory, 3)
    ana.catalog.refreshTable(table)
    equal(read_often(ben, table), [1, 2, 3], "after catalog.refreshTable")
    add_file(directory, 4)
    ana.sql(f"REFRESH '{directory}'")
    equal(ids(ben, table), [1, 2, 3, 4], "after REFRESH of the directory")


@case("with_the_plug_in", "short")
def a_change_of_tables_writers_takes_effect_in_open_sessions(it):
    def declare(writers):
        Rest(REST).call("PATCH", "settings", {"tables.writers": writers})

    before, ben, table = table_writers(), it.ben, it.table
    it.ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 1L AS id")
    directory = location(it.ana, table)
    try:
        declare("plugin")
        read_often(ben, table)
        declare("any")
        add_file(directory, 2)
        equal(ids(ben, table), [1, 2], "with `any`")
        declare("plugin")
        read_often(ben, table)
        add_file(directory, 3)
        equal(ids(ben, table), [1, 2], "the list that Ben keeps")
        declare("any")
        declare("plugin")
        equal(ids(ben, table), [1, 2, 3], "after a period with `any` in which Ben read nothing")
    finally:
        declare(before)


@case("with_the_plug_in")
def a_script_reads_what_it_has_written(it):
    add_file(it.directory, 1)
    it.ana.read.parquet(str(it.directory)).createOrReplaceTempView("of_path")
    write = f"INSERT OVERWRITE DIRECTORY '{it.directory}' USING parquet SELECT 2L AS id"
    equal(it.ana.sql(f"BEGIN SELECT id FROM of_path; {write}; SELECT id FROM of_path; END").first().id, 2, "the row")


@case("with_the_plug_in")
def writes_to_a_partition_outside_of_its_table_are_seen(it):
    ana, ben, table = it.ana, it.ben, it.table
    ana.sql(f"CREATE TABLE {table}_other USING parquet AS SELECT 1L AS id")
    elsewhere = location(ana, f"{table}_other")
    ana.sql(f"CREATE TABLE {table} (id BIGINT, day INT) USING parquet PARTITIONED BY (day)")
    ana.sql(f"ALTER TABLE {table} ADD PARTITION (day = 1) LOCATION '{elsewhere}'")
    equal(read_often(ben, table), [1], "at first")
    ana.range(2, 3).write.parquet(str(elsewhere), mode="append")
    equal((ids(ben, table), read_often(ben, f"{table}_other")), ([1, 2], [1, 2]), "after a write by path")
    ana.sql(f"INSERT INTO {table} VALUES (3, 1)")
    equal(ids(ben, f"{table}_other"), [1, 2, 3], "the table that has the partition's directory")


@case("with_the_plug_in")
def hive_serde_writes_are_visible_to_a_concurrent_reader(it):
    ana, ben, table = it.ana, it.ben, it.table
    ana.sql("SET spark.sql.hive.convertMetastoreParquet=false")
    ana.sql(f"CREATE TABLE {table} (id BIGINT) STORED AS parquet")
    with ThreadPoolExecutor(1) as thread:
        for rows in range(1, 5):
            insert = thread.submit(ana.sql, f"INSERT INTO {table} VALUES ({rows})")
            while not insert.done():
                ben.sql(f"EXPLAIN SELECT id FROM {table}")
            insert.result()
            equal(len(ids(ben, table)), rows, "rows after an INSERT")
    ana.sql(f"CREATE TABLE {table}_too (id BIGINT) STORED AS parquet")
    ana.sql(f"FROM range(7, 8) INSERT OVERWRITE {table} SELECT id INSERT INTO {table}_too SELECT id")
    equal((ids(ben, table), ids(ben, f"{table}_too")), ([7], [7]), "after a statement with two INSERTs")


@case("with_the_plug_in", "short")
def a_replaced_function_has_its_new_body_for_everybody(it):
    ana, ben, name = it.ana, it.ben, it.table
    ben.sql("CREATE TEMPORARY FUNCTION own() RETURNS INT RETURN 7")
    for value in (1, 2):
        ana.sql(f"CREATE OR REPLACE FUNCTION {name}() RETURNS INT RETURN {value}")
        ana.sql(f"CREATE OR REPLACE FUNCTION {name}_rows() RETURNS TABLE (id INT) RETURN SELECT {value}")
        found = ben.sql(f"SELECT {name}(), id, own() FROM {name}_rows()").first()
        equal(tuple(found), (value, value, 7), "the results of the functions")
    ana.sql(f"DROP FUNCTION {name}")
    fails(lambda: ben.sql(f"SELECT {name}()").collect(), "UNRESOLVED_ROUTINE")


@case("with_the_plug_in")
def identifier_clauses_see_new_columns_and_v2_readers_see_new_files(it):
    ana, ben, table = it.ana, it.ben, it.table
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 1L AS id")
    read_often(ben, table)
    ana.sql(f"ALTER TABLE {table} ADD COLUMNS (name STRING)")
    equal(ben.sql("SELECT * FROM IDENTIFIER(:name)", {"name": table}).columns, ["id", "name"], "the columns")
    add_file(it.directory, 1)
    ben.conf.set("spark.sql.sources.useV1SourceList", "")
    ben.read.parquet(str(it.directory)).createOrReplaceTempView("of_path")
    add_file(it.directory, 2)
    equal(ids(ben, "of_path"), [1, 2], "a view of a path")


# Two writers.


def two_files(value):
    """A query for two rows in two tasks. They sleep, so that two writes that begin together overlap."""
    return f"SELECT {value} AS id FROM range(0, 2, 1, 2) WHERE reflect('java.lang.Thread', 'sleep', 500L) != ''"


@case("with_the_plug_in", "short", "launched")
def concurrent_inserts_and_overwrites_are_serializable(it):
    plain, days = it.table, f"{it.table}_days"
    it.ana.sql(f"CREATE TABLE {plain} (id INT) USING parquet")
    it.ana.sql(f"CREATE TABLE {days} (id INT, day INT) USING parquet PARTITIONED BY (day)")
    # Ana writes `value`, and Ben the next number.
    for table, value, of_ana, of_ben, allowed in [
        (plain, 1, "OVERWRITE %s", "OVERWRITE %s", [[1], [2]]),
        (plain, 3, "INTO %s", "OVERWRITE %s", [[4], [3, 4]]),
        (days, 1, "INTO %s PARTITION (day = 0)", "INTO %s PARTITION (day = 0)", [[1, 2]]),
        (days, 3, "OVERWRITE %s PARTITION (day = 0)", "OVERWRITE %s PARTITION (day = 1)", [[3, 4]]),
    ]:
        first, second = f"INSERT {of_ana % table} {two_files(value)}", f"INSERT {of_ben % table} {two_files(value + 1)}"
        equal(at_once(lambda: it.ana.sql(first), lambda: it.ben.sql(second)), [None, None], "the errors")
        found = ids(it.ana, table)
        assert found in [sorted(values * 2) for values in allowed], f"{found} after {first} and {second}"


@case("with_the_plug_in")
def a_reader_on_another_server_sees_only_whole_commits(it):
    for table, layout in [(it.table, ""), (f"{it.table}_days", "PARTITIONED BY (day)")]:
        rows = "SELECT id, id AS day FROM range(0, 20, 1, 20)"
        it.ana.sql(f"CREATE TABLE {table} USING parquet {layout} AS {rows}")
        directory = str(location(it.ben, table))
        it.ben.sql(f"CREATE OR REPLACE TEMP VIEW stored AS SELECT * FROM {by_path(directory)}")
        queries = [
            lambda: it.ben.table(table).count(),
            lambda: it.ben.read.parquet(directory).count(),
            lambda: it.ben.sql("BEGIN SELECT count(*) FROM stored; END").collect()[0][0],
        ]
        writes = [f"INSERT {mode} {table} {rows}" for mode in ("INTO", "OVERWRITE")] * 3
        counts = []
        with ThreadPoolExecutor(1) as thread:
            writing = thread.submit(lambda: [it.ana.sql(sql) for sql in writes])
            while not writing.done():
                for query in queries:
                    error = error_of(lambda: counts.append(query()))
                    # An overwrite can delete a file after the query has listed it.
                    assert not error or any(name in error for name in ("FILE_NOT_EXIST", "FileNotFoundException", "INCOMPLETE_COMMIT")), error
            writing.result()
        assert counts and set(counts) <= {20, 40}, counts


@case("with_the_plug_in", "short")
def the_leftovers_of_a_failed_write_block_no_new_table(it):
    it.ana.sql(f"CREATE TABLE {it.table} (id LONG) USING parquet")
    for kind, definition in ("own", "(id LONG) USING parquet"), ("like", f"LIKE {it.table}"):
        table = f"{it.table}_{kind}"
        add_file(location(it.ana, it.table).with_name(table) / "_temporary/17", 9)
        it.ben.sql(f"CREATE TABLE {table} {definition}")
        equal(names(location(it.ben, table)), [], definition)


@case("with_the_plug_in", "short")
def concurrent_creates_leave_the_rows_of_one_that_succeeds(it):
    def create(spark, value, drops):
        if drops:
            spark.sql(f"DROP TABLE IF EXISTS {it.table}")
        spark.sql(f"CREATE TABLE {it.table} USING parquet AS {two_files(value)}")

    for values, drops in [((1, 2), False), ((3, 4), True)]:
        errors = at_once(lambda: create(it.ana, values[0], drops), lambda: create(it.ben, values[1], drops))
        succeeded = [[value, value] for value, error in zip(values, errors) if not error]
        found = ids(it.ana, it.table)
        assert found in succeeded and (drops or len(succeeded) == 1), f"{found} after {errors}"


@case("with_the_plug_in")
def two_writers_of_a_new_directory_leave_the_rows_of_one(it):
    for mode in ("overwrite", "ignore", "error"):
        directory = it.directory / mode
        frames = [blocked(it.ana, 1), blocked(it.ben, 2)]
        errors = at_once(*(lambda rows=rows: rows.write.parquet(str(directory), mode=mode) for rows in frames))
        found = ids(it.ana, by_path(directory))
        assert found in ([1], [2]), f"mode {mode}: {found}"
        winner, loser = errors if found == [1] else reversed(errors)
        equal(winner, None, f"the error of the writer whose rows are there, with mode {mode}")
        assert "PATH_ALREADY_EXISTS" in str(loser) if mode == "error" else loser is None, f"mode {mode}: {loser}"


@case("with_the_plug_in")
def two_writers_of_a_new_table_both_append_or_both_replace(it):
    for mode, allowed in (("append", [[1, 2]]), ("overwrite", [[1], [2]])):
        frames = [blocked(it.ana, 1), blocked(it.ben, 2)]
        errors = at_once(*(lambda rows=rows: rows.write.saveAsTable(it.table, mode=mode) for rows in frames))
        equal(errors, [None, None], f"the errors with mode {mode}")
        assert ids(it.ana, it.table) in allowed, f"mode {mode}: {ids(it.ana, it.table)}"


def waits_for_lock(sql):
    api = Rest(REST)
    details = (api.current(it) for it in api.statements("running") if it["code"] == sql)
    return any(it.get("waitingFor", {}).get("jobIds") for it in details)


@case("with_the_plug_in", "short")
def an_overwrite_that_has_waited_for_a_drop_writes_nothing(it):
    ana, ben, table = it.ana, it.ben, it.table
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 1L AS id")
    directory = location(ana, table)
    endless = "SELECT id FROM range(0, 1, 1, 1) WHERE reflect('java.lang.Thread', 'sleep', 600000L) != ''"

    def hold_lock():
        ben.addTag("holder")
        ben.sql(f"INSERT OVERWRITE {table} {endless}")

    def line_up(spark, sql):
        statement = threads.submit(spark.sql, sql)
        wait_until(f"`{sql}` waits", lambda: waits_for_lock(sql))
        return statement

    with ThreadPoolExecutor(3) as threads:
        threads.submit(hold_lock)
        try:
            wait_until("the first OVERWRITE runs", (directory / "_temporary").exists)
            drop = line_up(ana, f"DROP TABLE {table}")
            overwrite = line_up(ben, f"INSERT OVERWRITE {table} VALUES (2)")
        finally:
            ben.interruptTag("holder")
        drop.result()
        fails(overwrite.result, "nothing was written: another statement has dropped")
    ana.sql(f"CREATE TABLE {table} USING parquet AS SELECT 3L AS id")


def during_insert(it, head, other):
    """Ben runs `other` while the first stage of Ana's INSERT sleeps. Returns the error of the INSERT."""
    key = uuid.uuid4().hex
    waits = f"reflect('java.lang.System', 'setProperty', '{key}', 'x') || reflect('java.lang.Thread', 'sleep', 3000L)"
    insert = f"{head} SELECT /*+ REPARTITION(1) */ id FROM range(7, 8, 1, 1) WHERE {waits} != ''"
    with ThreadPoolExecutor(1) as thread:
        error = thread.submit(error_of, lambda: it.ana.sql(insert))
        has_begun = it.ana.sql(f"SELECT reflect('java.lang.System', 'getProperty', '{key}') = 'x' FROM range(1)")
        wait_until("the INSERT runs", lambda: has_begun.first()[0] or error.done())
        it.ben.sql(other)
        return error.result()


@case("with_the_plug_in", "short")
def a_successful_insert_during_a_rename_loses_no_rows(it):
    ana, table = it.ana, it.table
    ana.sql(f"CREATE TABLE {table} (id BIGINT) USING parquet")
    error = during_insert(it, f"INSERT INTO {table}", f"ALTER TABLE {table} RENAME TO {table}_new")
    assert error is None or "nothing was written" in error, error
    equal(ids(ana, f"{table}_new"), [] if error else [7], "the renamed table")
    ana.sql(f"CREATE TABLE {table} USING parquet PARTITIONED BY (day) AS SELECT 1L AS id, 1 AS day")
    moved = f"ALTER TABLE {table} PARTITION (day = 1) RENAME TO PARTITION (day = 2)"
    equal(during_insert(it, f"INSERT INTO {table} PARTITION (day = 1)", moved), None, "the error")
    equal(ids(ana, table), [1, 7], "the renamed partition")


@case("with_the_plug_in", "short")
def two_overwrites_of_a_new_partition_leave_the_rows_of_one(it):
    it.ana.sql(f"CREATE TABLE {it.table} (id BIGINT, day INT) USING parquet PARTITIONED BY (day)")
    it.ben.sql("SET spark.sql.sources.partitionOverwriteMode = dynamic")
    during_insert(it, f"INSERT OVERWRITE {it.table} PARTITION (day = 1)", f"INSERT OVERWRITE {it.table} VALUES (2, 1)")
    assert ids(it.ana, it.table) in ([2], [7])


@case("with_the_plug_in", "short")
def hives_writer_waits_for_another_append_to_a_new_partition(it):
    """It empties the directory of a partition that the catalog does not have yet."""
    it.ana.sql(f"CREATE TABLE {it.table} (id BIGINT) STORED AS parquet PARTITIONED BY (day INT)")
    it.ben.sql("SET spark.sql.hive.convertMetastoreParquet = false")
    head = f"INSERT INTO {it.table} PARTITION (day = 1)"
    equal(during_insert(it, head, f"{head} VALUES (2)"), None, "the error")
    files = sorted(it.ana.table(it.table).inputFiles(), key=lambda url: Path(url.removeprefix("file:")).stat().st_mtime)
    equal([row.id for file in files for row in it.ana.read.parquet(file).collect()], [7, 2], "the rows, oldest first")


@case("with_the_plug_in")
def an_insert_after_a_read_keeps_the_buckets_of_a_hive_table(it):
    it.ana.sql(f"CREATE TABLE {it.table} (id BIGINT) STORED AS parquet CLUSTERED BY (id) INTO 2 BUCKETS")
    read_often(it.ana, it.table)
    it.ana.sql(f"INSERT INTO {it.table} SELECT id FROM range(0, 2, 1, 1)")
    equal(sorted(Path(file).name[:7] for file in it.ana.table(it.table).inputFiles()), ["00000_0", "00001_0"], "the files")


@case("with_the_plug_in")
def a_view_in_another_schema_reads_its_tables_new_location(it):
    ana, ben, schema = it.ana, it.ben, it.table
    for text in [f"CREATE SCHEMA {schema}", f"USE {schema}", "CREATE TABLE t USING parquet AS SELECT 1L AS id"]:
        ana.sql(text)
    ana.sql("CREATE VIEW v AS SELECT id FROM t")
    equal(read_often(ben, f"{schema}.v"), [1], "at first")
    add_file(it.directory, 2)
    ana.sql(f"ALTER TABLE t SET LOCATION '{it.directory}'")
    equal(ids(ben, f"{schema}.v"), [2], "after SET LOCATION")


@case("with_the_plug_in", "short")
def a_view_on_a_directory_fails_after_its_partition_columns_change(it):
    def view_after_change(before, after, schema="id BIGINT"):
        directory = it.directory / uuid.uuid4().hex
        add_file(directory / before, 1)
        it.ana.read.schema(schema).parquet(str(directory)).createOrReplaceTempView("by_day")
        shutil.rmtree(directory)
        add_file(directory / after, 2)
        return it.ana.table("by_day")

    advice = "Create the DataFrame or view again"
    for v1_sources in ["", "parquet"]:
        it.ana.conf.set("spark.sql.sources.useV1SourceList", v1_sources)
        for change in [("day=__HIVE_DEFAULT_PARTITION__", "day=a"), ("day=1", "hour=1"), ("day=1", "day=2025-01-01"), ("day=1", "")]:
            fails(view_after_change(*change).collect, advice)
        equal(view_after_change("day=1", "day=2").collect(), [(2, 2)], "with the same type")
        equal(view_after_change("day=1", "day=a", "id BIGINT, day STRING").collect(), [(2, "a")], "with a given type")
    fails(view_after_change("", "day=1", "id BIGINT, day INT").collect, advice)


@case("as_in_plain_spark")
def the_values_of_partitions_can_end_with_a_slash(it):
    it.ana.sql(f"CREATE TABLE {it.table} (id BIGINT, a STRING, b STRING) USING parquet PARTITIONED BY (a, b)")
    it.ana.sql(f"INSERT OVERWRITE {it.table} PARTITION (a = 'x/', b = 'y/') VALUES (1)")
    equal(ids(it.ana, it.table), [1], "the rows")


@case("as_in_plain_spark", "short")
def a_directory_can_have_a_colon_in_its_name(it):
    it.ana.range(2).write.parquet(f"{it.directory}/10:00/rows")
    equal(ids(it.ana, by_path(f"{it.directory}/10:00/rows")), [0, 1], "the rows")


@case("as_in_plain_spark", "short")
def a_colon_in_the_name_of_a_tables_directory_prevents_appends_to_its_partitions(it):
    layout = f"USING parquet PARTITIONED BY (day) LOCATION '{it.directory}/10:00'"
    it.ana.sql(f"CREATE TABLE {it.table} {layout} AS SELECT 1L AS id, 1 AS day")
    for rows in ("PARTITION (day = 1) VALUES (2)", "VALUES (2, 2)"):
        fails(lambda: it.ana.sql(f"INSERT INTO {it.table} {rows}"), "Relative path in absolute URI")
    equal(ids(it.ana, it.table), [1], "the rows")


@case("with_the_plug_in", "short")
def leftover_files_of_a_crashed_commit_do_not_block_a_retry(it):
    ana, table = it.ana, it.table
    # The hash of this job's id, in Java, is the number of its directory.
    job = "0f8fad5b-d9cb-469f-a165-70867728950e"
    number = functools.reduce(lambda hashed, letter: 31 * hashed + ord(letter), job, 0) & 0x7FFFFFFF
    add_file(it.directory / f"table/_temporary/{number}/task_1", 8)
    add_file(it.directory / "table", 9, name=f"part-00000-{job}-c000.parquet")
    ana.sql(f"CREATE TABLE {table} USING parquet LOCATION '{it.directory}/table' AS SELECT 1L AS id")
    equal(ids(ana, table), [1], "the table")
    add_file(it.directory / f"dynamic/.spark-staging-{job}/_temporary/{number}/task_1/day=1", 8)
    ana.sql(f"CREATE TABLE {table}_too USING parquet LOCATION '{it.directory}/dynamic' AS SELECT 1L AS id")
    for mode in ("error", "ignore"):
        add_file(it.directory / mode / "_temporary/17/task_1", 8)
        ana.range(1).write.parquet(str(it.directory / mode), mode=mode)
        equal(ids(ana, by_path(it.directory / mode)), [0], f"a directory with mode {mode}")


# Long commits.


def slow_writers(it):
    """Three kinds of OVERWRITE, each with its directory. Ana's take a second for each row."""
    ana, table = it.ana, it.table
    ana.conf.set("mapreduce.output.basename", "slow")
    ana.conf.set("spark.sql.files.maxRecordsPerFile", "1")
    ana.sql(f"CREATE TABLE {table} (id BIGINT) USING parquet")

    def overwrite_table(spark, rows):
        spark.sql(f"INSERT OVERWRITE {table} SELECT id FROM range({rows.start}, {rows.stop}, 1, 1)")

    def overwrite_directory(spark, rows):
        spark.range(rows.start, rows.stop, 1, 1).write.parquet(str(it.directory / "files"), mode="overwrite")

    def overwrite_partitions(spark, rows):
        frame = spark.range(rows.start, rows.stop, 1, 1).selectExpr("id", "id % 1000 AS slow")
        writer = frame.write.option("partitionOverwriteMode", "dynamic").partitionBy("slow")
        writer.parquet(str(it.directory / "partitions"), mode="overwrite")

    return [
        (location(ana, table), overwrite_table),
        (it.directory / "files", overwrite_directory),
        (it.directory / "partitions", overwrite_partitions),
    ]


def published(directory):
    return len(list(directory.glob("slow*")))


@case("mostly_waiting")
def concurrent_overwrites_are_serialized_even_if_a_commit_takes_60_s(it):
    def race(directory, overwrite):
        with ThreadPoolExecutor(1) as thread:
            first = thread.submit(overwrite, it.ana, range(60))
            wait_until("the commit begins", lambda: published(directory) or first.done())
            began = time.monotonic()
            overwrite(it.ben, range(1000, 1001))
            first.result()
        assert time.monotonic() - began > 55, "the commit was too short for this test"
        # Ben replaces only one of the partitions.
        wanted = [*range(1, 60), 1000] if directory.name == "partitions" else [1000]
        equal(ids(it.ben, by_path(directory)), wanted, f"the rows after {overwrite.__name__}")

    def ben_waits(directory, overwrite):
        return lambda: race(directory, overwrite)

    equal(at_once(*(ben_waits(*writer) for writer in slow_writers(it))), [None] * 3, "the errors")


@case("mostly_waiting")
def a_commit_stops_when_it_has_lost_its_lock(it):
    """Ana's server is suspended in three commits, and an operator releases its locks."""
    process = int(it.ana.sql("SELECT reflect('java.lang.ProcessHandle', 'current')").first()[0])
    server = f"sc://127.0.0.1:{server_of(it.ana)}"
    release = [os.environ["LIBRA_TEST_BIN"], "admin", "locks", "release", server, "--yes"]
    with ThreadPoolExecutor(3) as threads:
        writes = {directory: threads.submit(overwrite, it.ana, range(100)) for directory, overwrite in slow_writers(it)}
        wait_until("all commits begin", lambda: all(map(published, writes)))
        os.kill(process, signal.SIGSTOP)
        try:
            wait_until("the locks are released", lambda: subprocess.run(release, capture_output=True).returncode == 0)
        finally:
            os.kill(process, signal.SIGCONT)
        for directory, write in writes.items():
            fails(write.result, "has lost its lock")
            # The 32 renames that are in flight still end.
            assert published(directory) < 100, f"the commit to {directory} has gone on"


# One by one, because the load of one case would keep the sessions of the next from a server.
run_cases(CASES)
