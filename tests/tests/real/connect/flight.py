"""Everyday use of Arrow Flight SQL clients: `flight.py FUNCTION HOST:PORT [ARGUMENT]...`. Fails at a wrong result."""

import datetime
import decimal
import math
import os
import sys
import zoneinfo

import adbc_driver_manager
import pyarrow
from adbc_driver_flightsql import dbapi


def connect(address, **headers):
    prefix = "adbc.flight.sql.rpc.call_header."
    headers = {prefix + name.replace("_", "-"): value for name, value in headers.items()}
    return dbapi.connect(f"grpc+tcp://{address}", autocommit=True, db_kwargs=headers)


def rows(connection, sql, parameters=None):
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetchall()


def refused(error, words, action):
    try:
        action()
    except error as refusal:
        assert words in str(refusal), refusal
    else:
        raise AssertionError(f"not refused: {words}")


def types(address):
    """Every type in the table of the API's documentation, with its Arrow type and its value in Python."""
    moment = datetime.datetime(2026, 1, 2, 3, 4, 5, 123456)
    month_day_nano = pyarrow.month_day_nano_interval()
    expected = [
        ("true", pyarrow.bool_(), True),
        ("1Y", pyarrow.int8(), 1),
        ("1S", pyarrow.int16(), 1),
        ("-1", pyarrow.int32(), -1),
        ("9223372036854775807", pyarrow.int64(), 2**63 - 1),
        ("1.5F", pyarrow.float32(), 1.5),
        ("0.1D", pyarrow.float64(), 0.1),
        ("double('-Infinity')", pyarrow.float64(), -math.inf),
        ("CAST(1 AS DECIMAL(38,18))", pyarrow.decimal128(38, 18), decimal.Decimal("1.000000000000000000")),
        ("'é'", pyarrow.string(), "é"),
        ("CAST('a' AS VARCHAR(3))", pyarrow.string(), "a"),
        ("X'00FF'", pyarrow.binary(), b"\x00\xff"),
        ("DATE'0001-01-01'", pyarrow.date32(), datetime.date.min),
        ("TIMESTAMP'2026-01-02 03:04:05.123456Z'", pyarrow.timestamp("us", "UTC"), moment.replace(tzinfo=datetime.UTC)),
        ("TIMESTAMP_NTZ'2026-01-02 03:04:05.123456'", pyarrow.timestamp("us"), moment),
        ("TIME'01:02:03'", pyarrow.time64("ns"), datetime.time(1, 2, 3)),
        ("INTERVAL '1-2' YEAR TO MONTH", month_day_nano, (14, 0, 0)),
        ("INTERVAL '1 00:00:00.5' DAY TO SECOND", pyarrow.duration("us"), datetime.timedelta(days=1, milliseconds=500)),
        ("make_interval(0, 1, 0, 2, 0, 0, 3)", month_day_nano, (1, 2, 3 * 10**9)),
        ("array(1, null)", None, [1, None]),
        ("array(INTERVAL '5' MONTH)", None, [(5, 0, 0)]),
        ("map('a', 1)", None, [("a", 1)]),
        ("named_struct('a', 1, 'b', null)", None, {"a": 1, "b": None}),
        ("to_json(parse_json('{\"a\":1}'))", pyarrow.string(), '{"a":1}'),
        ("null", pyarrow.null(), None),
        ("CAST(null AS BIGINT)", pyarrow.int64(), None),
    ]
    with connect(address) as connection, connection.cursor() as cursor:
        for setting in ["timeType.enabled=true", "session.timeZone=UTC"]:
            cursor.execute(f"SET spark.sql.{setting}")
        columns = [f"{sql} AS c{n}" for n, (sql, _, _) in enumerate(expected)]
        cursor.execute("SELECT " + ", ".join(columns))
        table = cursor.fetch_arrow_table()
    for (sql, kind, value), column in zip(expected, table.columns, strict=True):
        found = column[0].as_py()
        assert found == value, (sql, found)
        assert kind is None or column.type == kind, (sql, column.type)


def described(field):
    return [field.metadata.get(f"ARROW:FLIGHT:SQL:{key}".encode()) for key in ("TYPE_NAME", "PRECISION", "SCALE", "IS_SEARCHABLE")]


def column_metadata(address):
    """Each way to the schema of a result gives the metadata of its columns."""
    expected = [b"DECIMAL", b"3", b"2", b"1"]
    # Libra encodes the rows anew if they have an interval of months.
    for query in ["SELECT 2.25 AS price", "SELECT 2.25 AS price, INTERVAL '1' YEAR"]:
        with connect(address) as connection, connection.cursor() as cursor:
            [partition], announced = cursor.adbc_execute_partitions(query)
            cursor.adbc_read_partition(partition)
            sent = cursor.fetch_arrow_table().schema
            cursor.adbc_statement.set_sql_query(query)
            unprepared = pyarrow.schema(cursor.adbc_statement.execute_schema())
        with connect(address, x_libra_prepared_schema="true") as connection, connection.cursor() as cursor:
            prepared = cursor.adbc_execute_schema(query)
        for schema in [announced, sent, unprepared, prepared]:
            assert described(schema.field("price")) == expected and schema == sent, schema

    # This client uses gRPC for C++, as the ODBC driver does.
    from flightsql import FlightSQLClient

    host, port = address.split(":")
    schema = FlightSQLClient(host=host, port=int(port), insecure=True).execute("SELECT 'a' AS text, 2.25 AS price").schema
    assert [described(it) for it in schema] == [[b"STRING", b"0", None, b"1"], expected], schema


def listed_tables(connection, **filters):
    """Returns the sorted triples of catalog, name and type that the driver lists."""
    catalogs = connection.adbc_get_objects(depth="tables", **filters).read_all().to_pylist()
    return sorted(
        (catalog["catalog_name"], table["table_name"], table["table_type"])
        for catalog in catalogs
        for schema in catalog["catalog_db_schemas"]
        for table in schema["db_schema_tables"]
    )


def database(address, table):
    """The DB-API: parameters, errors, metadata, sessions and unsupported calls."""
    with connect(address, x_libra_pool="interactive") as connection, connection.cursor() as cursor:
        one = (1, "it's", None, 2.5, decimal.Decimal("1.50"), datetime.date(2026, 1, 2), True, b"\x00")
        assert rows(connection, "SELECT ?, ?, ?, ?, ?, ?, ?, ?", one) == [one]
        assert rows(connection, "SELECT '?' AS a WHERE 1 = ?", [2]) == []
        named = pyarrow.record_batch({"high": [5], "low": [2]})
        assert rows(connection, "SELECT :high - :low", named) == [(3,)]

        cursor.execute(f"CREATE TABLE {table} (id BIGINT, name STRING)")
        cursor.executemany(f"INSERT INTO {table} VALUES (?, ?)", [(1, "a"), (2, None)])
        assert sorted(rows(connection, f"SELECT * FROM {table}")) == [(1, "a"), (2, None)]

        # A batch without rows writes nothing, even between other batches.
        kinds = pyarrow.schema([("id", pyarrow.int64()), ("name", pyarrow.string())])
        none = pyarrow.record_batch([[], []], schema=kinds)
        cursor.executemany(f"INSERT INTO {table} VALUES (?, ?)", none)
        cursor.executemany(f"INSERT INTO {table} SELECT 3, 'c'", pyarrow.Table.from_batches([none]))
        batches = [none, pyarrow.record_batch([[3], ["c"]], schema=kinds), none]
        reader = pyarrow.RecordBatchReader.from_batches(kinds, batches)
        cursor.executemany(f"INSERT INTO {table} VALUES (?, ?)", reader)
        assert sorted(rows(connection, f"SELECT id FROM {table}")) == [(1,), (2,), (3,)]

        # The third of four values is not a number: only the first two are written.
        insert = f"INSERT INTO {table} SELECT CAST(? AS BIGINT), 'd'"
        numbers = [("4",), ("5",), ("x",), ("7",)]
        refused(adbc_driver_manager.Error, "row 3 of 4", lambda: cursor.executemany(insert, numbers))
        assert sorted(rows(connection, f"SELECT id FROM {table} WHERE name = 'd'")) == [(4,), (5,)]
        cursor.execute(f"DROP TABLE {table}")
        cursor.execute(f"CREATE TABLE {table} AS SELECT * FROM VALUES (1L, 'a'), (2L, null) AS (id, name)")

        refused(dbapi.ProgrammingError, "SQLSTATE: 42P01", lambda: rows(connection, "SELECT * FROM no_such_table"))
        refused(dbapi.ProgrammingError, "UNBOUND_SQL_PARAMETER", lambda: rows(connection, "SELECT ?"))
        refused(dbapi.NotSupportedError, "INSERT", lambda: cursor.adbc_ingest(table, pyarrow.table({"id": [1]})))

        assert connection.adbc_get_table_types() == ["TABLE", "VIEW"]
        assert connection.adbc_get_info()["vendor_name"] == "Libra"
        schema = connection.adbc_get_table_schema(table)
        assert schema.names == ["id", "name"] and schema.types == [pyarrow.int64(), pyarrow.string()], schema
        cursor.execute(f"CREATE VIEW {table}_view AS SELECT 1 AS one")
        # In the filter, an underscore without a backslash matches any character.
        found = listed_tables(connection, table_name_filter=table.replace("_", "\\_", 1) + "%")
        assert found == [("spark_catalog", table, "TABLE"), ("spark_catalog", f"{table}_view", "VIEW")], found
        for kind, expected in [("table", [table]), ("view", [f"{table}_view"])]:
            found = listed_tables(connection, table_name_filter=f"{table}%", table_types_filter=[kind])
            assert [name for _, name, _ in found] == expected, found

        # Settings and temporary views belong to one connection, and end with it.
        cursor.execute("SET my.test=mine")
        cursor.execute("CREATE TEMPORARY VIEW own AS SELECT 7 AS seven")
        assert rows(connection, "SELECT * FROM own") == [(7,)]
        assert connection.adbc_current_db_schema == "default"
        with connect(address) as other:
            assert rows(other, "SET my.test") == [("my.test", "<undefined>")]
            refused(dbapi.ProgrammingError, "own", lambda: rows(other, "SELECT * FROM own"))


def parameters(address):
    """Parameters from Python's values, and from the results of a query."""
    berlin = zoneinfo.ZoneInfo("Europe/Berlin")
    moment = datetime.datetime(2026, 7, 1, 12, tzinfo=datetime.UTC)
    with connect(address) as connection, connection.cursor() as cursor:
        cursor.execute("SET spark.sql.timeType.enabled=true")
        # Python's integers also work where Spark needs an INT, as over REST.
        assert rows(connection, "SELECT id FROM range(9) ORDER BY id LIMIT ? OFFSET ?", [2, 1]) == [(1,), (2,)]
        assert rows(connection, "SELECT substring('abc', ?, ?)", [2, 1]) == [("b",)]
        assert rows(connection, "SELECT ? + 1", [2**40]) == [(2**40 + 1,)]
        for zone in [datetime.UTC, berlin, datetime.timezone(datetime.timedelta(hours=2))]:
            assert rows(connection, "SELECT ?", [moment.astimezone(zone)]) == [(moment,)], zone
        cursor.execute("SELECT current_timestamp() AS now, current_date() AS today, INTERVAL '1' HOUR AS hour")
        returned = cursor.fetch_arrow_table()
        query = "SELECT :now = now AND :today = today AND :hour = hour FROM (SELECT :now AS now, :today AS today, :hour AS hour)"
        assert rows(connection, query, returned.to_batches()[0]) == [(True,)]
        half = decimal.Decimal("0.5")
        values = [datetime.timedelta(hours=-1), datetime.time(1, 2, 3), 2**62, decimal.Decimal("1E+3"), half, math.inf]
        assert rows(connection, "SELECT ?, ?, ?, ?, ?, ?", values) == [tuple(values)]
        batch = pyarrow.record_batch(
            [
                pyarrow.array(["x"]).dictionary_encode(),
                pyarrow.array(["y"], pyarrow.large_string()),
                pyarrow.array(["z"], pyarrow.string_view()),
                pyarrow.array([7], pyarrow.uint32()),
                pyarrow.array([half], pyarrow.decimal256(60, 1)),
                pyarrow.nulls(1),
            ],
            names=list("abcdef"),
        )
        assert rows(connection, "SELECT ?, ?, ?, ?, ?, ?", batch) == [("x", "y", "z", 7, half, None)]
        refused(dbapi.ProgrammingError, "from_json", lambda: rows(connection, "SELECT ?", [[1, 2]]))


def long(address, query, count):
    """Reads a result that is too long to be stored. Libra returns all rows, but only once."""
    with connect(address) as connection, connection.cursor() as cursor:
        [partition], announced = cursor.adbc_execute_partitions(query)
        cursor.adbc_read_partition(partition)
        total = 0
        reader = cursor.fetch_record_batch()
        for schema in [announced, reader.schema]:
            assert described(schema.field("id")) == [b"BIGINT", b"19", b"0", b"1"], schema
        for batch in reader:
            ids = batch.column(0)
            assert ids[0].as_py() == total and ids[-1].as_py() == total + len(ids) - 1
            total += len(ids)
        assert total == int(count), total
        refused(adbc_driver_manager.Error, "Run the query again", lambda: cursor.adbc_read_partition(partition))


def some(address, query):
    """Reads the first row of a result, and disconnects."""
    with connect(address) as connection, connection.cursor() as cursor:
        cursor.execute(query)
        assert cursor.fetchone()[0] == 0


def frames(address, table):
    """Data frames, and SQLAlchemy with its inspector."""
    import duckdb
    import pandas
    import polars
    import sqlalchemy

    query = f"SELECT id, name FROM {table} ORDER BY id"
    with connect(address) as connection, connection.cursor() as cursor:
        assert pandas.read_sql(query, connection)["id"].tolist() == [1, 2]
        assert polars.read_database(query, connection)["name"].to_list() == ["a", None]
        # DuckDB finds the table by the name of the variable.
        fetched = cursor.execute(query).fetch_arrow_table()  # noqa: F841
        assert duckdb.sql("SELECT sum(id) FROM fetched").fetchall() == [(3,)]

    engine = sqlalchemy.create_engine(f"datafusion://{address}?insecure=true")
    inspector = sqlalchemy.inspect(engine)
    assert "default" in inspector.get_schema_names()
    assert table in inspector.get_table_names("default")
    columns = {it["name"]: str(it["type"]) for it in inspector.get_columns(table, "default")}
    assert columns == {"id": "BIGINT", "name": "TEXT"}, columns
    reflected = sqlalchemy.Table(table, sqlalchemy.MetaData(), autoload_with=engine)
    with engine.connect() as connection:
        wanted = sqlalchemy.select(reflected.c.name).where(reflected.c.id == 1)
        assert connection.execute(wanted).fetchall() == [("a",)]


def interrupted(address, query, count):
    """Reads a result until its coordinator dies, and then reads all of it from the other nodes."""
    cursor = connect(address).cursor()
    partitions, _ = cursor.adbc_execute_partitions(query)
    assert len(partitions) > 1, "a large result can be read in parts"
    cursor.adbc_read_partition(partitions[0])
    reader = cursor.fetch_record_batch()
    assert reader.read_next_batch().num_rows < int(count)
    print("reading", flush=True)
    sys.stdin.readline()
    refused(Exception, "", lambda: [None for _ in reader])
    ids = []
    for partition in partitions:
        cursor.adbc_read_partition(partition)
        ids += cursor.fetch_arrow_table().column("id").to_pylist()
    assert ids == list(range(int(count))), "rows are missing, or there twice"
    # The connection cannot be closed: its coordinator is dead.
    os._exit(0)


def waiting(address, query):
    """Waits for a query, until this process is killed or the query is cancelled."""
    with connect(address) as connection:
        refused(adbc_driver_manager.Error, "cancelled", lambda: rows(connection, query))


globals()[sys.argv[1]](*sys.argv[2:])
