"""Each kind of statement: refused without a right, and allowed with exactly the grants that it needs.

Alice owns the tables, Bob owns nothing. The ports take turns with SQL. With LIBRA_TEST_REPEATS each kind goes through
all of them. The short form checks each refusal, but tries each set of grants only with its first kind.
The plug-in's `RequiredRightsTest` has more forms of queries.
"""

import os
import tempfile
import zipfile
from pathlib import Path

from pyspark.ml.feature import Binarizer
from pyspark.sql.functions import udf, udtf
from libra_kit import DENIED, IS_LONG, equal, fails, run_cases
from libra_kit.users import check_query_only_reads, session, through_all_ports

USERS = through_all_ports()
admin, alice = USERS["admin"][0], USERS["alice"][0]
NOTEBOOK = session("bob")
FILES = Path(tempfile.mkdtemp())
DATABASE = "jdbc:derby:memory:rights;create=true"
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
    "DROP VIEW IF EXISTS sales.cheap",
    "CREATE VIEW IF NOT EXISTS sales.cheap AS SELECT id FROM sales.orders WHERE price < 5",
    "CREATE FUNCTION IF NOT EXISTS sales.count_orders() RETURNS BIGINT RETURN SELECT count(*) FROM sales.orders",
    "DROP TABLE IF EXISTS sales.made",
    "DROP TABLE IF EXISTS sales.renamed",
    "DROP VIEW IF EXISTS sales.made_view",
    "DROP FUNCTION IF EXISTS sales.one",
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
    """Spark runs `analyze` before there is a plan. Without the right it must not run at all."""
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
    ("a subquery", "SELECT (SELECT max(id) FROM sales.orders)", ORDERS),
    ("a function that reads", "SELECT sales.count_orders()", ORDERS),
    ("a view, with its owner's rights", "SELECT * FROM sales.cheap", ["SELECT ON sales.cheap"]),
    ("a schema", "SELECT * FROM sales.orders", ["SELECT ON SCHEMA sales"]),
    ("a catalog", "SELECT * FROM sales.orders", ["SELECT ON CATALOG spark_catalog"]),
    ("a table without execution", lambda session: session.table("sales.orders").schema, ORDERS),
    ("a table in the catalog", lambda session: session.catalog.getTable("sales.orders"), ORDERS),
    ("the columns in the catalog", lambda session: session.catalog.listColumns("sales.orders"), ORDERS),
    ("DESCRIBE", "DESCRIBE TABLE EXTENDED sales.orders", ORDERS),
    ("DESCRIBE of a column", "DESCRIBE sales.orders price", ORDERS),
    ("DESCRIBE QUERY", "DESCRIBE QUERY SELECT * FROM sales.orders", ORDERS),
    ("SHOW COLUMNS", "SHOW COLUMNS IN sales.orders", ORDERS),
    ("SHOW CREATE TABLE", "SHOW CREATE TABLE sales.orders", ORDERS),
    ("SHOW PARTITIONS", "SHOW PARTITIONS sales.parts", PARTS),
    ("SHOW TBLPROPERTIES", "SHOW TBLPROPERTIES sales.orders", ORDERS),
    ("CACHE TABLE", "CACHE TABLE sales.orders", ORDERS),
    ("REFRESH TABLE", "REFRESH TABLE sales.orders", ORDERS),
    ("a temporary view", "CREATE OR REPLACE TEMPORARY VIEW mine AS SELECT * FROM sales.orders", ORDERS),
    ("EXECUTE IMMEDIATE", "EXECUTE IMMEDIATE 'SELECT * FROM sales.orders'", ORDERS),
    ("a script", "BEGIN SELECT 1; SELECT * FROM sales.orders; END", ORDERS),
    ("INSERT", "INSERT INTO sales.orders VALUES (1, 2)", CHANGE),
    ("INSERT from another table", "INSERT INTO sales.orders SELECT * FROM sales.parts", CHANGE + PARTS),
    ("INSERT OVERWRITE", "INSERT OVERWRITE sales.orders VALUES (1, 2)", CHANGE),
    ("INSERT into a partition", "INSERT INTO sales.parts PARTITION (day = 1) VALUES (1)", ["MODIFY ON sales.parts"]),
    ("insertInto", lambda session: frame(session).write.insertInto("sales.orders"), CHANGE),
    ("saveAsTable that adds rows", write("append", "sales.orders"), CHANGE),
    ("a stream into a table", write_stream, ["MODIFY ON sales.streamed"] + PATH),
    ("TRUNCATE", "TRUNCATE TABLE sales.orders", CHANGE),
    ("ANALYZE", "ANALYZE TABLE sales.orders COMPUTE STATISTICS", CHANGE),
    ("CREATE TABLE", "CREATE TABLE sales.made (id INT) USING parquet", CREATE),
    ("CREATE TABLE AS", "CREATE TABLE sales.made USING parquet AS SELECT * FROM sales.orders", CREATE + ORDERS),
    ("CREATE TABLE LIKE", "CREATE TABLE sales.made LIKE sales.orders", CREATE + ORDERS),
    ("CREATE TABLE at a path", f"CREATE TABLE sales.made (id INT) USING parquet LOCATION '{FILES}/rows'", CREATE + PATH),
    (
        "CREATE TABLE at a path in the options",
        f"CREATE TABLE sales.made (id INT) USING parquet OPTIONS (path '{FILES}/rows')",
        CREATE + PATH,
    ),
    ("CREATE VIEW", "CREATE VIEW sales.made_view AS SELECT * FROM sales.orders", CREATE + ORDERS),
    ("CREATE FUNCTION", "CREATE OR REPLACE FUNCTION sales.one() RETURNS INT RETURN 1", CREATE),
    (
        "a function that exists",
        "CREATE OR REPLACE FUNCTION sales.count_orders() RETURNS BIGINT RETURN SELECT count(*) FROM sales.orders",
        ["OWN ON SCHEMA sales"],
    ),
    ("a table of another source", "CREATE TABLE sales.made USING rate", CREATE + ["PATH ON 'source:rate'"]),
    ("saveAsTable beside a view of that name", write_beside_view, OWN),
    ("saveAsTable that replaces one's own table at a path", write_at_path, PATH),
    ("SET SERDEPROPERTIES", f"ALTER TABLE sales.of_bob SET SERDEPROPERTIES (path = '{FILES}/new')", PATH),
    ("saveAsTable", write("error", "sales.made"), CREATE),
    ("saveAsTable that replaces", write("overwrite", "sales.replaced"), ["OWN ON sales.replaced"]),
    ("DROP TABLE", "DROP TABLE sales.orders", OWN),
    ("DROP VIEW", "DROP VIEW sales.cheap", ["OWN ON sales.cheap"]),
    ("DROP FUNCTION", "DROP FUNCTION sales.count_orders", ["OWN ON SCHEMA sales"]),
    ("ADD COLUMNS", "ALTER TABLE sales.orders ADD COLUMNS (more INT)", OWN),
    ("RENAME", "ALTER TABLE sales.orders RENAME TO sales.renamed", OWN),
    ("SET TBLPROPERTIES", "ALTER TABLE sales.orders SET TBLPROPERTIES (a = 'b')", OWN),
    ("ADD PARTITION", "ALTER TABLE sales.parts ADD IF NOT EXISTS PARTITION (day = 2)", ["OWN ON sales.parts"]),
    ("COMMENT", "COMMENT ON TABLE sales.orders IS 'x'", OWN),
    ("MSCK REPAIR", "MSCK REPAIR TABLE sales.parts", ["OWN ON sales.parts"]),
    ("ALTER VIEW", "ALTER VIEW sales.cheap AS SELECT 1 AS id", ["OWN ON sales.cheap"]),
    ("ALTER SCHEMA", "ALTER SCHEMA sales SET DBPROPERTIES (a = 'b')", ["OWN ON SCHEMA sales"]),
    ("CREATE SCHEMA", "CREATE SCHEMA IF NOT EXISTS more", ["CREATE ON CATALOG spark_catalog"]),
    ("files in SQL", f"SELECT * FROM parquet.`{FILES}/rows`", PATH),
    ("files", lambda session: session.read.parquet(f"{FILES}/rows").collect(), PATH),
    ("files as text", lambda session: session.read.text(f"{FILES}/rows").schema, PATH),
    ("files as a stream", read_stream, PATH),
    ("files to write", lambda session: frame(session).write.mode("overwrite").parquet(f"{FILES}/new"), PATH),
    (
        "INSERT OVERWRITE DIRECTORY",
        f"INSERT OVERWRITE DIRECTORY '{FILES}/new' USING parquet SELECT 1 AS id",
        PATH,
    ),
    ("a temporary view of files", f"CREATE OR REPLACE TEMPORARY VIEW f USING parquet OPTIONS (path '{FILES}/rows')", PATH),
    ("a model to save", in_active_session(lambda path: Binarizer().write().overwrite().save(path)), PATH),
    ("a model to load", in_active_session(Binarizer.load), PATH),
    ("a table of a database", "SELECT * FROM sales.remote", ["SELECT ON sales.remote"]),
    ("a database", read_database, [f"PATH ON '{DATABASE}'"]),
    ("a database to write", write_database, [f"PATH ON '{DATABASE}'"]),
    ("INSERT into a table of a database", "INSERT INTO sales.stored VALUES (1, 2)", ["MODIFY ON sales.stored"]),
    ("DESCRIBE of a table of a database", "DESCRIBE sales.stored", ["SELECT ON sales.stored"]),
    ("ALTER of a table of a database", "ALTER TABLE sales.stored SET TBLPROPERTIES (a = 'b')", ["OWN ON sales.stored"]),
    ("a Python table function", python_table_function, ["CODE"]),
    ("a Python function", python_function, ["CODE"]),
    ("a jar", upload_jar, ["CODE"]),
    ("reflect", "SELECT reflect('java.lang.Math', 'abs', -1)", ["CODE"]),
    ("TRANSFORM", "SELECT TRANSFORM(id) USING 'cat' AS (id) FROM VALUES (1) AS t(id)", ["CODE"]),
    ("ADD FILE", f"ADD FILE '{FILES}/file.txt'", ["CODE"]),
]

# What everybody may do.
FREE = [
    "SELECT 1",
    "SET spark.sql.shuffle.partitions = 4",
    "USE sales",
    "USE default",
    "SHOW SCHEMAS",
    "DESCRIBE FUNCTION abs",
    "DECLARE OR REPLACE VARIABLE x INT DEFAULT 1",
    "CREATE OR REPLACE TEMPORARY VIEW one AS SELECT 1 AS a",
    "SELECT * FROM one",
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
            # This comes first: Bob owns a view that he has altered, and OWN cannot be revoked from an owner.
            if grants[0].startswith(("CREATE", "OWN")):
                set_up()
            for grant in grants:
                admin(f"REVOKE {grant} FROM bob")


def needs_no_right(sql):
    USERS["bob"][1](sql)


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
    admin(f"CREATE TABLE sales.remote USING jdbc OPTIONS (url '{DATABASE}', dbtable '{ONE_ROW}')")
    write_database(session("admin"))
    admin(f"CREATE TABLE sales.stored USING jdbc OPTIONS (url '{DATABASE}', dbtable 'stored')")
    admin("CREATE TABLE sales.of_bob (id INT, price INT) USING parquet")
    admin("GRANT OWN ON sales.of_bob TO bob")
    tried = []
    for number, (name, action, grants) in enumerate(KINDS):
        ports = USERS["bob"] if isinstance(action, str) else [lambda action: action(NOTEBOOK)]
        if "LIBRA_TEST_REPEATS" not in os.environ:
            ports = [ports[number % len(ports)]]
        yield is_refused, name, ports, action, grants
        if IS_LONG or grants not in tried:
            tried.append(grants)
            yield runs_with_its_grants, name, ports, action, grants
    yield from ((needs_no_right, sql) for sql in FREE)
    yield listings_hide_the_tables_of_others


run_cases(cases())
