"""The cases of everyday work. Each gets a client and a new number, so that no result cache can answer, and returns what is compared."""

import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pandas
from clients import FlightSql, Livy, PySpark, RestApi, Thrift
from pyspark.sql.connect import functions

SALES = "SELECT id, string(id % 20) AS region, id % 1000 AS amount, date_add(DATE'2026-01-01', int(id % 365)) AS day FROM range(60000)"
TOTALS = "SELECT region, count(*) AS orders, sum(amount) AS total FROM shop.{} WHERE amount > -{} GROUP BY region"
LARGE_RESULT = "SELECT id, id * 0.5d AS half, string(id) AS name, id % 2 = 0 AS is_even FROM range({0}, {0} + {1})"
SETUP = [
    "CREATE SCHEMA shop",
    "CREATE SCHEMA many",
    "CREATE SCHEMA ice.shop",
    f"CREATE TABLE shop.sales USING parquet AS {SALES}",
    f"CREATE TABLE shop.delta_sales USING delta AS {SALES}",
    f"CREATE TABLE ice.shop.sales USING iceberg AS {SALES}",
    "CREATE TABLE shop.events (id BIGINT, name STRING) USING parquet",
    "CREATE TABLE shop.delta_events (id BIGINT, name STRING) USING delta",
    "CREATE TABLE ice.shop.events (id BIGINT, name STRING) USING iceberg",
    *(f"CREATE TABLE many.t{number} (id BIGINT, name STRING, amount DOUBLE) USING parquet" for number in range(30)),
]
_DIRECTORY = tempfile.TemporaryDirectory()


@dataclass
class Case:
    title: str
    port: type
    run: Callable
    # Whether the case is one of the 26 that make the geometric mean.
    is_in_mean: bool = True
    is_slow: bool = False
    at_most: float = 1.1
    # A query whose rows are compared after each run. It is not timed. `{}` is the number of the run.
    check: str = ""

    @property
    def name(self):
        return f"{self.port.name}: {self.title}"


def sql(text):
    return lambda client, number: sorted(client.rows(text.format(number)))


def write(text):
    """Ports differ in the rows that they return for a command."""

    def run(client, number):
        client.rows(text.format(number))

    return run


def first_query(client, number):
    """Only the close is not timed: the caller does that."""
    client.opened.append(type(client)(client.server))
    return client.opened[-1].rows(f"SELECT {number}")


def eight_clients(client, number):
    while len(client.others) < 8:
        client.others.append(type(client)(client.server))
    with ThreadPoolExecutor(8) as pool:
        queries = lambda place: [client.others[place].rows(f"SELECT {number}, {place}, {it}") for it in range(5)]
        return list(pool.map(queries, range(8)))


def large_result(rows):
    return lambda client, number: client.count_large_result(LARGE_RESULT.format(number, rows))


def save_as_table(client, number):
    client.spark.sql(TOTALS.format("sales", number)).write.saveAsTable(f"shop.saved_{number}")


@cache
def frame():
    return pandas.DataFrame({"id": range(100_000), "half": [it / 2 for it in range(100_000)], "name": [f"n{it}" for it in range(100_000)]})


def upload(client, number):
    return client.spark.createDataFrame(frame().assign(run=number)).count()


def load(client, number):
    file = Path(_DIRECTORY.name) / "rows.csv"
    if not file.exists():
        frame()[:20_000].to_csv(file, index=False)
    client.load(file, f"shop.loaded_{number}")


def python_udf(client, number):
    plus = functions.udf(lambda it: it + number, "long")
    return client.spark.table("shop.sales").select(functions.sum(plus("amount"))).first()[0]


def create_and_drop(client, number):
    client.rows(f"CREATE TABLE shop.empty_{number} (id BIGINT) USING parquet")
    client.rows(f"DROP TABLE shop.empty_{number}")


def columns_of_table(client, _):
    return [row[3] for row in client.metadata("GetColumns", catalogName="spark_catalog", schemaName="shop", tableName="sales")]


def names_in(sql, column):
    return lambda client, _: sorted(row[column] for row in client.rows(sql))


def merge_into(table):
    source = "SELECT id * 997 AS id, 'new' AS region, {}L AS amount, DATE'2026-01-01' AS day FROM range(70)"
    return write(f"MERGE INTO {table} t USING ({source}) s ON t.id = s.id WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *")


def insert(port, kind, table, **more):
    check = f"SELECT * FROM {table} WHERE id = {{}}"
    return Case(f"INSERT of a row, {kind}", port, write(f"INSERT INTO {table} VALUES ({{}}, 'a')"), check=check, **more)


VIEW = f"CREATE OR REPLACE VIEW shop.totals AS {TOTALS.format('sales', '{}')}"
CTAS = f"CREATE TABLE shop.copy_{{0}} USING parquet AS {TOTALS.format('sales', '{0}')}"
DELTA_REPLACE = f"CREATE OR REPLACE TABLE shop.delta_totals USING delta AS {TOTALS.format('sales', '{}')}"
_MAIN_PORTS = (PySpark, Thrift, RestApi, FlightSql)
_MORE = {"is_in_mean": False}
_SLOW = _MORE | {"is_slow": True}
_SUMS = "SELECT count(*), sum(amount) FROM "
CASES = [
    *(Case("SELECT of a constant", port, sql("SELECT {}"), at_most=0.5) for port in _MAIN_PORTS),
    Case("SELECT of a constant", Livy, sql("SELECT {}"), at_most=0.5, **_MORE),
    *(Case("a new session and its first query", port, first_query) for port in (PySpark, Thrift)),
    *(Case("a small GROUP BY", port, sql(TOTALS.format("sales", "{}"))) for port in _MAIN_PORTS),
    Case("a small GROUP BY, Delta", Thrift, sql(TOTALS.format("delta_sales", "{}")), **_SLOW),
    Case("a small GROUP BY, Iceberg", Thrift, sql(TOTALS.replace("shop.", "ice.shop.").format("sales", "{}")), **_MORE),
    Case("constants of eight clients", Thrift, eight_clients, **_SLOW),
    Case("columns of a table", Thrift, columns_of_table),
    Case("list of 30 tables", Thrift, lambda it, _: sorted(row[2] for row in it.metadata("GetTables", schemaName="many"))),
    Case("DESCRIBE", Thrift, sql("DESCRIBE shop.sales")),
    Case("SHOW TABLE EXTENDED of 30", Thrift, names_in("SHOW TABLE EXTENDED IN many LIKE '*'", 1), **_MORE),
    Case("df.schema of a table", PySpark, lambda it, _: it.spark.table("shop.sales").schema),
    Case("listTables of 30", PySpark, lambda it, _: it.spark.catalog.listTables("many")),
    Case("CREATE OR REPLACE VIEW", Thrift, write(VIEW), check="SELECT * FROM shop.totals"),
    Case("CREATE and DROP TABLE", Thrift, create_and_drop, **_MORE),
    insert(PySpark, "Parquet", "shop.events"),
    insert(Thrift, "Parquet", "shop.events"),
    insert(Thrift, "Delta", "shop.delta_events"),
    insert(Thrift, "Iceberg", "ice.shop.events", **_MORE),
    Case("a small aggregation into Parquet", PySpark, save_as_table, at_most=0.55, check="SELECT * FROM shop.saved_{}"),
    Case("a small aggregation into Parquet", Thrift, write(CTAS), at_most=0.55, check="SELECT * FROM shop.copy_{}"),
    Case("a small CREATE OR REPLACE TABLE, Delta", Thrift, write(DELTA_REPLACE), is_slow=True, check="SELECT * FROM shop.delta_totals"),
    Case("a small MERGE, Delta", Thrift, merge_into("shop.delta_sales"), is_slow=True, check=f"{_SUMS} shop.delta_sales"),
    Case("a small MERGE, Iceberg", Thrift, merge_into("ice.shop.sales"), check=f"{_SUMS} ice.shop.sales", **_SLOW),
    Case("900,000 rows into pandas", PySpark, large_result(900_000), is_slow=True),
    Case("200,000 rows", Thrift, large_result(200_000), is_slow=True),
    *(Case("200,000 rows as Arrow", port, large_result(200_000), **_SLOW) for port in (RestApi, FlightSql)),
    Case("upload of 100,000 rows, and a count", PySpark, upload, is_slow=True),
    Case("load of 20,000 rows of CSV", RestApi, load, check="SELECT count(*), sum(half) FROM shop.loaded_{}", **_SLOW),
    Case("a Python UDF", PySpark, python_udf, **_SLOW),
]
