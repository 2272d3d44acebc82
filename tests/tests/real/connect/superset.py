"""Works as Apache Superset does, with its own classes: `superset.py URL`.

Each round tests the connection, lists what there is, and runs a query of SQL Lab and one of a chart. It prints a line,
and the next round begins, until this process is killed. An error or a wrong result ends it.
"""

import sys

sys.path.pop(0)  # The directory of this file, which would hide the package `superset`.

import datetime
import os
import tempfile
import time
import uuid

TABLE = f"superset_{uuid.uuid4().hex}"
KIND = "it's a \\"
ROWS = f"""CREATE TABLE {TABLE} USING parquet AS
SELECT id, IF(id % 2 = 0, 'it\\'s a \\\\', 'other') AS kind,
  TIMESTAMP'2026-01-01 00:00:00' + id * INTERVAL '1' HOUR AS `at time`
FROM range(48)"""


def rounds(url):
    from flask_appbuilder import Model
    from superset import db, sql_lab
    from superset.commands.database.test_connection import TestConnectionDatabaseCommand
    from superset.connectors.sqla.models import SqlaTable
    from superset.models.core import Database
    from superset.models.sql_lab import Query
    from superset.sql.parse import Table

    Model.metadata.create_all(db.engine)
    database = Database(database_name="Libra")
    database.set_sqlalchemy_uri(url)
    dataset = SqlaTable(table_name=TABLE, schema="default", database=database, main_dttm_col="at time")
    db.session.add_all([database, dataset])
    database.execute_sql_statements(ROWS)
    dataset.fetch_metadata()
    db.session.commit()
    chart = {
        "granularity": "at time",
        "from_dttm": datetime.datetime(2026, 1, 1),
        "to_dttm": datetime.datetime(2026, 1, 3),
        "is_timeseries": True,
        "columns": ["kind"],
        "metrics": [{"expressionType": "SQL", "sqlExpression": "count(*)", "label": "number"}],
        "filter": [{"col": "kind", "op": "==", "val": KIND}],
        "extras": {"time_grain_sqla": "P1D"},
    }
    while True:
        begun = time.monotonic()
        dataset = db.session.query(SqlaTable).one()  # The query of SQL Lab has ended the last session.
        database = dataset.database
        TestConnectionDatabaseCommand({"sqlalchemy_uri": url}).run()
        catalog = "spark_catalog"
        assert catalog in database.get_all_catalog_names(force=True)
        assert "default" in database.get_all_schema_names(catalog=catalog, force=True)
        tables = database.get_all_table_names_in_schema(catalog=catalog, schema="default", force=True)
        assert (TABLE, "default", catalog) in tables, tables
        columns = database.get_columns(Table(TABLE, "default", catalog))
        types = {column["column_name"]: str(column["type"]) for column in columns}
        assert types == {"id": "BIGINT", "kind": "VARCHAR", "at time": "TIMESTAMP"}, types

        result = dataset.query(chart)
        assert not result.error_message, result.error_message
        assert result.df["number"].tolist() == [12, 12], result.df

        sql = f"SELECT max(`at time`) AS `last one` FROM {TABLE}"
        query = Query(client_id=uuid.uuid4().hex[:11], database_id=database.id, schema="default", sql=sql, limit=10)
        db.session.add(query)
        db.session.commit()
        result = sql_lab.get_sql_results(query.id, sql)
        assert [row["last one"].day for row in result.get("data") or []] == [2], result
        print(f"round: {time.monotonic() - begun:.1f} s", flush=True)


with tempfile.TemporaryDirectory() as home:
    os.environ |= {"SUPERSET_HOME": home, "SUPERSET_SECRET_KEY": "not a secret"}
    from superset.app import create_app

    with create_app().test_request_context():
        rounds(sys.argv[1])
