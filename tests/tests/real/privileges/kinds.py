"""Each kind of request: refused without a privilege, and allowed with exactly the grants that it needs.

Alice owns the tables, Bob owns nothing. The short form checks each refusal, but tries each set of grants only with its
first kind. A few statements of SQL go through each port. The plug-in's `StatementKindsTest` has all others.
"""

import tempfile
import zipfile
from pathlib import Path

from libra_kit import DENIED, IS_LONG, equal, fails, run_cases
from libra_kit.users import check_query_only_reads, session, through_all_ports
from pyspark.ml.feature import Binarizer
from pyspark.sql.functions import udf, udtf

USERS = through_all_ports()
admin, alice = USERS["admin"][0], USERS["alice"][0]
NOTEBOOK = session("bob")
FILES = Path(tempfile.mkdtemp())
DATABASE = "jdbc:derby:memory:privileges;create=true"
ONE_ROW = "(VALUES 1) AS t(a)"

ORDERS = ["SELECT ON sales.orders"]
PARTS = ["SELECT ON sales.parts"]
CHANGE = ["MODIFY ON sales.orders"]
CREATE = ["CREATE ON SCHEMA sales"]
OWN = ["OWN ON sales.orders"]
PATH = [f"PATH ON '{FILES}'"]

SETUP = [
    "CREATE SCHEMA IF NOT EXISTS sales",
    "DROP TABLE IF EXISTS sales.orders",
    "CREATE TABLE IF NOT EXISTS sales.orders (id INT, price INT) USING parquet",
    "CREATE TABLE IF NOT EXISTS sales.parts (id INT, day INT) USING parquet PARTITIONED BY (day)",
    "CREATE TABLE IF NOT EXISTS sales.replaced (id INT, price INT) USING parquet",
    "CREATE TABLE IF NOT EXISTS sales.streamed (id INT, price INT) USING parquet",
    "CREATE VIEW IF NOT EXISTS sales.cheap AS SELECT id FROM sales.orders WHERE price < 5",
    "DROP TABLE IF EXISTS sales.made",
]


def frame(session):
    return session.createDataFrame([(1, 2)], "id INT, price INT")


def write(mode, table):
    return lambda session: frame(session).write.mode(mode).format("parquet").saveAsTable(table)


def read_database(session):
    options = {"url": DATABASE, "dbtable": ONE_ROW}
    return session.read.format("jdbc").options(**options).load().collect()


def read_stream(session):
    return session.readStream.schema("id INT").parquet(f"{FILES}/rows").schema


def upload_jar(session):
    jar = FILES / "tool.jar"
    with zipfile.ZipFile(jar, "w") as file:
        file.writestr("tool.txt", "x")
    session.addArtifact(str(jar))


def write_stream(session):
    rows = session.readStream.schema("id INT, price INT").parquet(f"{FILES}/rows")
    query = rows.writeStream.trigger(availableNow=True).option("checkpointLocation", f"{FILES}/state")
    query.toTable("sales.streamed").awaitTermination()


def python_function(session):
    return session.range(1).select(udf(lambda value: value, "long")("id")).collect()


def python_table_function(session):
    """Spark runs `analyze` before there is a plan. Without the privilege it must not run at all."""
    mark = FILES / "analyzed"

    class One:
        @staticmethod
        def analyze():
            from pyspark.sql.types import IntegerType, StructType
            from pyspark.sql.udtf import AnalyzeResult

            mark.touch()
            return AnalyzeResult(StructType().add("a", IntegerType()))

        def eval(self):
            yield (1,)

    try:
        session.udtf.register("one_row", udtf(One))
        return session.sql("SELECT * FROM one_row()").schema
    except Exception:
        assert not mark.exists(), "the code has run"
        raise


def write_beside_view(session):
    frame(session).createOrReplaceTempView("orders")
    session.sql("USE sales")
    try:
        write("overwrite", "orders")(session)
    finally:
        session.sql("USE default")
        session.catalog.dropTempView("orders")


def write_at_path(session):
    frame(session).write.mode("overwrite").option("path", f"{FILES}/new").saveAsTable("sales.of_bob")


def write_database(session):
    frame(session).write.mode("append").jdbc(DATABASE, "stored")


def in_active_session(action):
    """PySpark saves and loads models in the thread's active session, whichever session the caller names."""

    def run(session):
        type(session)._active_session.session = session
        action(f"{FILES}/model")

    return run


# What it is, a statement or a function, and the grants that allow it.
KINDS = [
    ("a table", "SELECT * FROM sales.orders", ORDERS),
    ("a view, with its owner's privileges", "SELECT * FROM sales.cheap", ["SELECT ON sales.cheap"]),
    ("a table without execution", lambda session: session.table("sales.orders").schema, ORDERS),
    ("a table in the catalog", lambda session: session.catalog.getTable("sales.orders"), ORDERS),
    ("the columns in the catalog", lambda session: session.catalog.listColumns("sales.orders"), ORDERS),
    ("a temporary view", "CREATE OR REPLACE TEMPORARY VIEW mine AS SELECT * FROM sales.orders", ORDERS),
    ("a script", "BEGIN SELECT 1; SELECT * FROM sales.orders; END", ORDERS),
    ("INSERT from another table", "INSERT INTO sales.orders SELECT * FROM sales.parts", CHANGE + PARTS),
    ("insertInto", lambda session: frame(session).write.insertInto("sales.orders"), CHANGE),
    ("saveAsTable that adds rows", write("append", "sales.orders"), CHANGE),
    ("a stream into a table", write_stream, ["MODIFY ON sales.streamed"] + PATH),
    ("CREATE TABLE AS", "CREATE TABLE sales.made USING parquet AS SELECT * FROM sales.orders", CREATE + ORDERS),
    ("saveAsTable beside a view of that name", write_beside_view, OWN),
    ("saveAsTable that replaces one's own table at a path", write_at_path, PATH),
    ("saveAsTable", write("error", "sales.made"), CREATE),
    ("saveAsTable that replaces", write("overwrite", "sales.replaced"), ["OWN ON sales.replaced"]),
    ("DROP TABLE", "DROP TABLE sales.orders", OWN),
    ("files in SQL", f"SELECT * FROM parquet.`{FILES}/rows`", PATH),
    ("files", lambda session: session.read.parquet(f"{FILES}/rows").collect(), PATH),
    ("files as text", lambda session: session.read.text(f"{FILES}/rows").schema, PATH),
    ("files as a stream", read_stream, PATH),
    ("files to write", lambda session: frame(session).write.mode("overwrite").parquet(f"{FILES}/new"), PATH),
    ("a model to save", in_active_session(lambda path: Binarizer().write().overwrite().save(path)), PATH),
    ("a model to load", in_active_session(Binarizer.load), PATH),
    ("a database", read_database, [f"PATH ON '{DATABASE}'"]),
    ("a database to write", write_database, [f"PATH ON '{DATABASE}'"]),
    ("a Python table function", python_table_function, ["CODE"]),
    ("a Python function", python_function, ["CODE"]),
    ("a jar", upload_jar, ["CODE"]),
    ("ADD FILE", f"ADD FILE '{FILES}/file.txt'", ["CODE"]),
]


def set_up():
    for statement in SETUP:
        alice(statement)


def is_refused(_name, ports, action, grants):
    for run in ports:
        fails(lambda: run(action), DENIED)
    if isinstance(action, str):
        check_query_only_reads(action, grants)


def runs_with_its_grants(_name, ports, action, grants):
    for run in ports:
        for grant in grants:
            admin(f"GRANT {grant} TO bob")
        try:
            run(action)
        finally:
            if grants[0].startswith(("CREATE", "OWN")):
                set_up()
            for grant in grants:
                admin(f"REVOKE {grant} FROM bob")


def listings_hide_the_tables_of_others():
    alice("DROP TABLE sales.replaced")
    alice("DROP TABLE sales.of_bob")
    for sql in ("SHOW TABLES IN sales", "SHOW TABLE EXTENDED IN sales LIKE '*'"):
        equal([row for row in NOTEBOOK.sql(sql).collect() if not row.isTemporary], [], sql)
        assert alice(sql), sql
    equal([table for table in NOTEBOOK.catalog.listTables("sales") if not table.isTemporary], [])


def cases():
    admin("GRANT CREATE ON CATALOG spark_catalog TO alice")
    set_up()
    frame(session("admin")).write.parquet(f"{FILES}/rows")
    (FILES / "file.txt").write_text("x")
    admin("CREATE TABLE sales.of_bob (id INT, price INT) USING parquet")
    admin("GRANT OWN ON sales.of_bob TO bob")
    tried = []
    for number, (name, action, grants) in enumerate(KINDS):
        ports = USERS["bob"] if isinstance(action, str) else [lambda action: action(NOTEBOOK)]
        if not IS_LONG:
            ports = [ports[number % len(ports)]]
        yield is_refused, name, ports, action, grants
        if IS_LONG or grants not in tried:
            tried.append(grants)
            yield runs_with_its_grants, name, ports, action, grants
    yield listings_hide_the_tables_of_others


run_cases(cases())
