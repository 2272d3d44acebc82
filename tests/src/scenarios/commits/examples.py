"""Fixed examples: what failed statements report, and what they leave on HDFS."""

import itertools

from clients import INCOMPLETE, data_files, written_in
from faults import Fault

BAD_ROWS = "SELECT CAST(raise_error('bad row') AS INT) AS id, 1 AS p FROM range(1)"
ROWS = [[1, 1], [2, 2], [3, 3]]


def expect(end, written, error=""):
    assert end.written == written and error in end.error and end.has_succeeded == (not error), end


def three_partitions(libra, files, name):
    table = f"{files.name}_tables.{name}"
    create = f"CREATE TABLE {table} (id INT, p INT) USING csv PARTITIONED BY (p)"
    libra.rows(create, f"INSERT INTO {table} VALUES (1, 1), (2, 2), (3, 3)")
    return table


def at_first_change(steps):
    """A condition for a fault. A number would be less exact, because Libra's health checks call the metastore too."""
    return steps[-1].is_change


def after_first_change(steps):
    return any(step.is_change for step in steps[:-1])


def each_statement_type_reports_its_write_outcome(libra, *_):
    for code, written, error in [
        ("CREATE TABLE kinds (id INT, p INT) USING csv", "yes", ""),
        ("SELECT 1", None, ""),
        ("SET a = b", None, ""),
        ("INSERT INTO", "no", "PARSE_SYNTAX_ERROR"),
        ("INSERT INTO nothing VALUES (1)", "no", "TABLE_OR_VIEW_NOT_FOUND"),
        ("CREATE TABLE nothing.t (id INT) USING csv", "no", "SCHEMA_NOT_FOUND"),
        ("CREATE TABLE kinds (id INT) USING csv", "no", "TABLE_OR_VIEW_ALREADY_EXISTS"),
        ("CREATE SCHEMA default", "no", "SCHEMA_ALREADY_EXISTS"),
        ("DROP TABLE nothing", "no", "TABLE_OR_VIEW_NOT_FOUND"),
        ("ALTER TABLE kinds ADD COLUMNS (id INT)", "no", "ALREADY_EXISTS"),
        (f"INSERT OVERWRITE kinds {BAD_ROWS}", "no", "bad row"),
        (f"CREATE TABLE bad USING csv AS {BAD_ROWS}", "no", "bad row"),
        (f"CREATE TABLE bad_hive STORED AS textfile AS {BAD_ROWS}", "no", "bad row"),
        (f"BEGIN DECLARE n INT; SET n = 1; INSERT INTO kinds {BAD_ROWS}; END", "no", "bad row"),
        ("BEGIN INSERT INTO kinds VALUES (1, 1); SELECT * FROM nothing; END", "unknown", "TABLE_OR_VIEW_NOT_FOUND"),
        ("BEGIN ALTER TABLE kinds SET TBLPROPERTIES (a = 1); DROP TABLE nothing; END", "unknown", "TABLE_OR_VIEW_NOT_FOUND"),
        ("CREATE TABLE parts (id INT, p INT) USING csv PARTITIONED BY (p)", "yes", ""),
        ("ALTER TABLE parts ADD PARTITION (p = 1)", "yes", ""),
        ("ALTER TABLE parts ADD PARTITION (p = 2) PARTITION (p = 1)", "no", "PARTITIONS_ALREADY_EXIST"),
        ("SET spark.sql.addPartitionInBatch.size = 1", None, ""),
        ("ALTER TABLE parts ADD PARTITION (p = 2) PARTITION (p = 1)", "unknown", "PARTITIONS_ALREADY_EXIST"),
        ("RESET spark.sql.addPartitionInBatch.size", None, ""),
        ("EXECUTE IMMEDIATE 'INSERT INTO nothing VALUES (1)'", "no", "TABLE_OR_VIEW_NOT_FOUND"),
    ]:
        end = libra.sql(code)
        assert end.written == written and error in end.error and end.has_succeeded == (not error), f"{code}: {end}"
    assert libra.rows("SELECT * FROM kinds") == [[1, 1]] and libra.rows("SHOW TABLES LIKE 'bad*'") == []


def flight_thrift_and_connect_errors_include_the_write_outcome(libra, *_):
    import adbc_driver_flightsql.dbapi as flight
    from pyhive import hive

    libra.rows("CREATE TABLE ports (id INT, p INT) USING csv")
    script = "BEGIN INSERT INTO ports VALUES (1, 1); SELECT * FROM nothing; END"
    for connection in (
        flight.connect(f"grpc://127.0.0.1:{libra.ports['flight']}", autocommit=True),
        hive.connect("127.0.0.1", libra.ports["thrift"], auth="NOSASL"),
    ):
        for code, written in [(f"INSERT INTO ports {BAD_ROWS}", "no"), (script, "unknown")]:
            try:
                with connection.cursor() as cursor:
                    cursor.execute(code)
                    message = str(cursor.fetchall())
            except Exception as error:
                message = str(error)
            assert written_in(message) == written, message
        connection.close()
    expect(libra.pyspark(lambda spark: spark.sql(script)), "unknown", "TABLE_OR_VIEW_NOT_FOUND")
    expect(libra.pyspark(lambda spark: spark.sql(BAD_ROWS).write.insertInto("ports")), "no", "bad row")
    expect(libra.pyspark(lambda spark: spark.range(1).write.saveAsTable("ports")), "no", "TABLE_OR_VIEW_ALREADY_EXISTS")
    expect(libra.pyspark(lambda spark: spark.sql(BAD_ROWS).write.saveAsTable("ports", mode="overwrite")), "no", "bad row")


def a_metastore_that_dies_after_the_files_have_moved_gives_an_unknown_outcome(libra, faults, files):
    table = three_partitions(libra, files, "dying")
    faults.arm(Fault("metastore", at_first_change, "before", True))
    end = libra.sql(f"INSERT INTO {table} VALUES (5, 1), (5, 5)")
    faults.arm(None)
    expect(end, "unknown", "LIBRA_OUTCOME_UNKNOWN")
    # The catalog lacks the new partition, so a read would get one of the two rows.
    assert libra.read(table) == INCOMPLETE
    faults.arm(Fault("metastore", 0, "before", True))
    expect(libra.sql(f"INSERT INTO {table} VALUES (6, 1), (6, 6)"), "no", "Exception")


def ddl_has_written_nothing_while_the_metastore_is_down(libra, faults, files):
    table = three_partitions(libra, files, "outage")
    faults.arm(Fault("metastore", 0, "before", True))
    for code in [
        "CREATE SCHEMA outage",
        f"DROP SCHEMA {files.name}_tables CASCADE",
        f"ALTER SCHEMA {files.name}_tables SET PROPERTIES (a = 1)",
        "CREATE VIEW outage AS SELECT 1 AS id",
        "CREATE FUNCTION outage() RETURNS INT RETURN 1",
        f"CREATE TABLE outage LIKE {table}",
        f"ALTER TABLE {table} RENAME TO {table}2",
        f"TRUNCATE TABLE {table}",
        f"DROP TABLE {table}",
    ]:
        end = libra.sql(code)
        assert end.written == "no", f"{code}: {end}"


def a_lost_metastore_response_gives_an_unknown_outcome(libra, faults, _):
    """Hive's client repeats a request whose response is lost, and Spark then reports that the schema already exists."""
    libra.rows("SHOW SCHEMAS")
    faults.arm(Fault("metastore", at_first_change, "after", False))
    expect(libra.sql("CREATE SCHEMA unanswered"), "unknown", "LIBRA_OUTCOME_UNKNOWN")
    assert libra.rows("SHOW SCHEMAS LIKE 'unanswered'") == [["unanswered"]]


def a_failed_hive_write_to_an_external_partition_reports_the_correct_outcome(libra, faults, hdfs):
    table = "hdfs_tables.moved"
    insert = f"INSERT INTO {table} PARTITION (P = 'a:b', q) VALUES (1, 'c d')"
    libra.rows(
        f"CREATE TABLE {table} (id INT) PARTITIONED BY (P STRING, q STRING) STORED AS textfile",
        f"ALTER TABLE {table} ADD PARTITION (p = 'a:b', q = 'c d') LOCATION '{hdfs.url}/elsewhere'",
        insert,
    )
    for fault, written, rows in [
        (Fault("files", at_first_change, "before", False), "no", [[1, "a:b", "c d"]]),
        (Fault("metastore", after_first_change, "before", True), "unknown", INCOMPLETE),
    ]:
        faults.arm(fault)
        end = libra.sql(insert)
        faults.arm(None)
        assert (end.written, libra.read(table)) == (written, rows), (fault, end)


def a_hive_overwrite_fails_if_old_files_remain(libra, faults, files):
    """Each listing of the table's directory fails once. Hive ignores the failure of the one that finds the old files."""
    table = f"{files.name}_tables.stale"
    libra.rows(f"CREATE TABLE {table} (id INT) STORED AS textfile", f"INSERT INTO {table} VALUES (0)")
    errors, rows = "", [[0]]
    for number in itertools.count(1):

        def at_listing(steps):
            return sum(step.name == "list" and step.paths[0].endswith("/stale") for step in steps) == number

        faults.arm(Fault("files", at_listing, "before", False))
        end, was_hit = libra.sql(f"INSERT OVERWRITE {table} VALUES ({number})"), faults.failed
        faults.arm(None)
        before, rows = rows, libra.read(table)
        assert rows in {"yes": [[[number]]], "no": [before], "unknown": [before, [[number]], INCOMPLETE]}[end.written], (end, rows)
        errors += end.error
        if not was_hit:
            break
    assert "could not delete the old files" in errors, errors


def an_overwrite_that_hdfs_refuses_keeps_all_rows(libra, _, hdfs):
    def of_another_user(directory):
        hdfs.as_superuser(f"{directory}/p=2", "SETOWNER", owner="alice")

    def with_snapshot(directory):
        hdfs.as_superuser(f"{directory}/p=2", "ALLOWSNAPSHOT")
        hdfs.as_superuser(f"{directory}/p=2", "CREATESNAPSHOT")

    def in_sticky_directory(directory):
        for path in (directory, f"{directory}/p=2"):
            hdfs.as_superuser(path, "SETOWNER", owner="alice")
            hdfs.as_superuser(path, "SETPERMISSION", permission=1777)

    for protect, error in [(of_another_user, "AccessControlException"), (with_snapshot, "napshot"), (in_sticky_directory, "sticky")]:
        table, directory = three_partitions(libra, hdfs, protect.__name__), f"schema/{protect.__name__}"
        protect(directory)
        before = data_files(hdfs, directory)
        for mode, rows in [("static", "(7, 1)"), ("dynamic", "(7, 1), (7, 2), (7, 3)")]:
            libra.rows(f"SET spark.sql.sources.partitionOverwriteMode = {mode}")
            end = libra.sql(f"INSERT OVERWRITE {table} VALUES {rows}")
            libra.rows("RESET spark.sql.sources.partitionOverwriteMode")
            expect(end, "no", error)
            assert "UncheckedIOException" not in end.error, end
            assert libra.rows(f"SELECT * FROM {table}") == ROWS and data_files(hdfs, directory) == before
            assert {it[0] for it in hdfs.list(directory)} == {"_SUCCESS", "p=1", "p=2", "p=3"}, hdfs.list(directory)


def new_partitions_get_the_mode_of_the_umask(libra, _, hdfs):
    table = three_partitions(libra, hdfs, "modes")
    hdfs.as_superuser("schema/modes", "SETPERMISSION", permission=777)
    for mode, verb, partition in [("static", "OVERWRITE", 1), ("static", "INTO", 2), ("dynamic", "OVERWRITE", 3)]:
        setting = "spark.sql.sources.partitionOverwriteMode"
        libra.rows(f"SET {setting} = {mode}", f"INSERT {verb} {table} VALUES (7, {partition})", f"RESET {setting}")
    modes = {it["pathSuffix"]: it["permission"] for it in hdfs.statuses("schema/modes") if it["type"] == "DIRECTORY"}
    assert modes == {"p=1": "755", "p=2": "755", "p=3": "755"}, modes


def an_insert_over_the_hdfs_name_quota_leaves_no_directories(libra, _, hdfs):
    libra.rows("CREATE TABLE hdfs_tables.quota (id INT) USING csv")
    hdfs.as_superuser("schema/quota", "SETQUOTA", namespacequota=4)
    expect(libra.sql("INSERT INTO hdfs_tables.quota VALUES (1)"), "no", "quota")
    assert hdfs.list("schema/quota") == [], hdfs.list("schema/quota")


WITHOUT_HDFS = [
    each_statement_type_reports_its_write_outcome,
    flight_thrift_and_connect_errors_include_the_write_outcome,
    a_metastore_that_dies_after_the_files_have_moved_gives_an_unknown_outcome,
    ddl_has_written_nothing_while_the_metastore_is_down,
    a_lost_metastore_response_gives_an_unknown_outcome,
    a_hive_overwrite_fails_if_old_files_remain,
]
ON_HDFS = [
    a_metastore_that_dies_after_the_files_have_moved_gives_an_unknown_outcome,
    a_hive_overwrite_fails_if_old_files_remain,
    a_failed_hive_write_to_an_external_partition_reports_the_correct_outcome,
    an_overwrite_that_hdfs_refuses_keeps_all_rows,
    new_partitions_get_the_mode_of_the_umask,
    an_insert_over_the_hdfs_name_quota_leaves_no_directories,
]
