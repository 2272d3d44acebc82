"""`libra load`. Alice may create tables in one schema, and Bob has no privilege.

The argument after those of `libra_kit.users`: the node's data directory.
"""

import datetime
import decimal
import hashlib
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import pandas
import pyarrow
from libra_kit import DENIED, equal, fails, request, run_cases
from libra_kit.users import REST, TOKENS, api
from pyarrow import parquet

DATA, FILES = Path(sys.argv[5]), tempfile.TemporaryDirectory()
admin, alice, bob = api("admin"), api("alice"), api("bob")


def copies_of(content):
    return list(DATA.rglob(f"*{hashlib.sha256(content).hexdigest()}*"))


def load(user, name, content, options, code=0, says=""):
    """Runs the command on a terminal."""
    file = Path(FILES.name, name)
    file.write_bytes(content)
    command = f"stty cols 200; {shlex.join([os.environ['LIBRA_TEST_BIN'], 'load', str(file)])} --table loads.{options}"
    environment = os.environ | {"LIBRA_URL": REST, "LIBRA_TOKEN": TOKENS[user], "TERM": "xterm"}
    ended = subprocess.run(["script", "-qec", command, "/dev/null"], env=environment, input="", capture_output=True, text=True, check=False)
    assert ended.returncode == code and says in ended.stdout, ended
    equal(copies_of(content), [], "staged files")


def each_mode_does_what_it_says():
    load("alice", "it's ä.csv", b"id,name\n1,a\n", "t", says="uploading")
    load("alice", "a.csv", b"id,name\n9,z\n", "t", 1, "--mode append")
    load("alice", "a.json", b'{"name": "b", "id": 2}', "t --mode append")
    load("alice", "a.csv", b"id,name\n3,c\nfour,d\n", "t --mode overwrite", 1, "line 3 of a.csv")
    equal(sorted(alice.sql("TABLE loads.t")), [[1, "a"], [2, "b"]])
    load("alice", "a.csv", b"name,id\nc,3\n", "t --mode overwrite")
    equal(alice.sql("TABLE loads.t"), [[3, "c"]])


def a_missing_table_is_created_with_the_types_of_a_parquet_file():
    sink = pyarrow.BufferOutputStream()
    parquet.write_table(pyarrow.table({"d": [datetime.date(2026, 1, 2)], "n": [decimal.Decimal("1.50")], "a": [[{"x": 1}]]}), sink)
    load("alice", "a.parquet", sink.getvalue().to_pybytes(), "p --mode append", says="created")
    equal(alice.sql("SELECT year(d), typeof(n), a[0].x FROM loads.p"), [[2026, "decimal(3,2)", 1]])


def a_new_table_shows_its_types_and_takes_declared_ones():
    content = b"id,the price,at\n1,99999999999999.99,2026-03-01\n"
    load("alice", "a.csv", content, "typed --dry-run", says="id bigint\n`the price` decimal(18,2)\nat date\nnothing was written")
    load("alice", "a.csv", content, "typed --column 'at INT'", 1, "line 2 of a.csv: `at` is '2026-03-01', which is not a valid INT")
    load("alice", "a.csv", content, "typed --column 'id TINYINT' --column 'at STRING'", says="id tinyint\n`the price` decimal(18,2)\nat string")
    load("alice", "a.csv", content, "typed --mode append --column 'id INT'", says="--column had no effect")


def a_dry_run_fails_where_the_load_would():
    content = b"Report,\n,\nid,the price\n1,1.999\n"
    load("alice", "a.csv", content, "typed --dry-run", 1, "--mode append")
    load("alice", "a.csv", content, "typed --dry-run --mode append", 1, "line 4 of a.csv: `the price` is '1.999', which DECIMAL(18,2) would round")
    load("alice", "a.csv", content, "typed --dry-run --mode append --column '`the price` DECIMAL(18,2)'", says="the header is in line 3")
    load("alice", "a.csv", content, "absent --dry-run --mode overwrite", says="would create the table")
    load("bob", "a.csv", content, "of_bob --dry-run", 1, DENIED)
    equal(alice.sql("SELECT count(*) FROM loads.typed"), [[2]])


def an_overwrite_replaces_all_partitions_whatever_the_table_says():
    alice.sql("CREATE TABLE loads.parts USING parquet OPTIONS (partitionOverwriteMode 'dynamic') PARTITIONED BY (p) AS SELECT 1 id, 'old' p")
    load("alice", "a.csv", b"id,p\n2,new\n", "parts --mode overwrite", says="replaced the rows")
    equal(alice.sql("TABLE loads.parts"), [[2, "new"]])


def the_nanoseconds_of_pandas_load_if_no_digit_is_lost():
    def file_with(time, **options):
        times = pandas.to_datetime(["1969-12-31 23:59:59.999999", time])
        frame = pandas.DataFrame({"t": times, "zoned": times.tz_localize("Asia/Tokyo"), "nested": [[it] for it in times], "void": None})
        return frame.to_parquet(**options)

    load("alice", "a.parquet", file_with("2026-03-01 10:00:00.123456"), "times", says="t timestamp_ntz\nzoned timestamp\n")
    found = alice.sql("SELECT string(t), unix_micros(zoned), string(nested[0]), void FROM loads.times ORDER BY t LIMIT 1")
    equal(found, [["1969-12-31 23:59:59.999999", -9 * 3600 * 10**6 - 1, "1969-12-31 23:59:59.999999", None]])
    fine = "2026-03-01 10:00:00.123456789"
    load("alice", "a.parquet", file_with(fine), "times --mode append", 1, "row 2 of a.parquet: `t` is '2026-03-01T10:00:00.123456789'")
    load("alice", "a.parquet", file_with(fine, use_deprecated_int96_timestamps=True), "old", 1, "row 2 of a.parquet: `t` has the fraction .123456789")
    load("alice", "a.parquet", file_with(fine), "texts --column 't STRING' --column 'zoned STRING'")
    equal(alice.sql("SELECT max(t), max(zoned) FROM loads.texts"), [["2026-03-01T10:00:00.123456789", "2026-03-01T01:00:00.123456789Z"]])


def a_file_of_several_blocks_arrives_whole():
    load("alice", "a.csv", b"id,text\n" + b"".join(b"%d,%s\n" % (n, b"x" * 1000) for n in range(35_000)), "large")
    equal(alice.sql("SELECT count(*), sum(id) FROM loads.large"), [[35_000, sum(range(35_000))]])


def the_privileges_on_the_table_decide():
    for options in ("of_bob", "t --mode append", "t --mode overwrite"):
        load("bob", "a.csv", b"id\n7\n", options, 1, DENIED)
    alice.sql("GRANT MODIFY ON loads.t TO bob")
    load("reader", "a.csv", b"id\n7\n", "t --mode append", 1, "read-only")
    load("bob", "a.csv", b"id\n7\n", "t --mode overwrite")
    equal(alice.sql("TABLE loads.t"), [[7, None]])


def a_staged_file_is_private_and_its_rows_are_not_cached():
    query = "SELECT * FROM uploaded_file('staged~own.csv')"
    for number in (1, 2, 3):
        content = b"n\n%d" % number
        request("PUT", f"{REST}/api/v1/files/staged~own.csv", content, alice.headers | {"Content-Type": "application/octet-stream"}).close()
        bob.call("DELETE", "files/staged~own.csv")
        assert copies_of(content)
        equal(alice.sql(query), [[number]])
    ended = alice.run(query.replace("')", "', skip_last_rows => 1)"))
    equal([alice.current(ended).get("notes")], [["skipped everything from line 2 of own.csv on"]])
    fails(lambda: bob.sql(query), "LIBRA_FILE_UNAVAILABLE")


admin.sql("CREATE SCHEMA loads")
admin.sql("GRANT CREATE ON SCHEMA loads TO alice")
has_executors = admin.sql("SET spark.master")[0][1].startswith("local-cluster")
run_cases(
    [
        each_mode_does_what_it_says,
        a_missing_table_is_created_with_the_types_of_a_parquet_file,
        a_new_table_shows_its_types_and_takes_declared_ones,
        a_dry_run_fails_where_the_load_would,
        an_overwrite_replaces_all_partitions_whatever_the_table_says,
        the_nanoseconds_of_pandas_load_if_no_digit_is_lost,
        *([a_file_of_several_blocks_arrives_whole] if has_executors else []),
        the_privileges_on_the_table_decide,
        a_staged_file_is_private_and_its_rows_are_not_cached,
        (admin.sql, "DROP SCHEMA loads CASCADE"),
    ]
)
