"""Runs statements with one unmodified Python client, and prints their rows: `clients.py CLIENT HOST:PORT SQL...`.

Each client has its default timeouts. The imports are in the functions, because the clients need different environments.
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

CLIENT, ADDRESS, *STATEMENTS = sys.argv[1:]
HOST, PORT = ADDRESS.split(":")


def print_each(run):
    for sql in STATEMENTS:
        print(run(sql), flush=True)


def with_cursor(connection):
    def run(sql):
        cursor = connection.cursor()
        cursor.execute(sql)
        return cursor.fetchall()

    print_each(run)


def flight_connection():
    from adbc_driver_flightsql import dbapi

    return dbapi.connect(f"grpc+tcp://{ADDRESS}", autocommit=True)


def pyspark():
    from pyspark.sql import SparkSession

    spark = SparkSession.builder.remote(f"sc://{ADDRESS}").create()
    print_each(lambda sql: spark.sql(sql).collect())


def adbc_spark():
    from adbc_driver_spark import dbapi

    with_cursor(dbapi.connect(f"sc://{ADDRESS}"))


def adbc_flight():
    with_cursor(flight_connection())


def pandas():
    from pandas import read_sql_query

    connection = flight_connection()
    print_each(lambda sql: read_sql_query(sql, connection))


def polars():
    from polars import read_database

    connection = flight_connection()
    print_each(lambda sql: read_database(sql, connection).rows())


def duckdb():
    from duckdb import from_arrow

    cursor = flight_connection().cursor()
    print_each(lambda sql: from_arrow(cursor.execute(sql).fetch_arrow_table()).fetchall())


def sqlalchemy():
    from sqlalchemy import create_engine, text

    connection = create_engine(f"datafusion://{ADDRESS}?insecure=true").connect()
    print_each(lambda sql: connection.execute(text(sql)).fetchall())


def superset():
    """SQL Lab's asynchronous queries. Superset itself ends a synchronous one after `SQLLAB_TIMEOUT`."""
    os.environ |= {"SUPERSET_HOME": os.getcwd(), "SUPERSET_SECRET_KEY": "not a secret"}
    from superset.app import create_app

    with create_app().test_request_context():
        from flask_appbuilder import Model
        from superset import db, sql_lab
        from superset.models.core import Database
        from superset.models.sql_lab import Query

        Model.metadata.create_all(db.engine)
        database = Database(database_name="Libra")
        database.set_sqlalchemy_uri(f"spark+libra://{ADDRESS}?tls=false")
        db.session.add(database)
        db.session.commit()
        database_id = database.id

        def run(sql):
            query = Query(client_id=os.urandom(5).hex(), database_id=database_id, sql=sql, limit=10)
            db.session.add(query)
            db.session.commit()
            return sql_lab.get_sql_results(query.id, sql)["data"]

        print_each(run)


def pyhive():
    from pyhive import hive

    with_cursor(hive.connect(HOST, int(PORT)))


def pyhive_polling():
    """Polls as PyHive's README does: only while the state is one of these two."""
    from pyhive import hive
    from TCLIService.ttypes import TOperationState

    connection = hive.connect(HOST, int(PORT))
    for sql in STATEMENTS:
        cursor = connection.cursor()
        cursor.execute(sql, async_=True)
        while cursor.poll().operationState in (TOperationState.INITIALIZED_STATE, TOperationState.RUNNING_STATE):
            time.sleep(1)
        cursor.close()


def impyla():
    from impala import dbapi

    with_cursor(dbapi.connect(HOST, int(PORT), auth_mechanism="PLAIN"))


def airflow():
    connection = {"conn_type": "hiveserver2", "host": HOST, "port": int(PORT), "login": "airflow"}
    os.environ |= {"AIRFLOW_HOME": os.getcwd(), "AIRFLOW_CONN_HIVESERVER2_DEFAULT": json.dumps(connection)}
    from airflow.providers.apache.hive.hooks.hive import HiveServer2Hook

    HiveServer2Hook().run(STATEMENTS)


def livy():
    from livy import LivySession, SessionKind

    with LivySession.create(f"http://{ADDRESS}", kind=SessionKind.SQL) as session:
        print_each(session.download_sql)


def run_dbt(**target):
    """A macro sends only these statements, where a model would send others between them."""
    files = {
        "dbt_project.yml": {"name": "silence", "version": "1.0.0", "profile": "silence", "flags": {"send_anonymous_usage_stats": False}},
        "profiles.yml": {"silence": {"target": "test", "outputs": {"test": {"schema": "default", **target}}}},
    }
    for name, content in files.items():
        Path(name).write_text(json.dumps(content))
    Path("macros").mkdir()
    Path("macros/each.sql").write_text("{% macro each(texts) %}{% for it in texts %}{% do run_query(it) %}{% endfor %}{% endmacro %}")
    command = [Path(sys.executable).with_name("dbt"), "run-operation", "each", "--args", json.dumps({"texts": STATEMENTS})]
    subprocess.run(command, check=True)


def dbt_session():
    os.environ["SPARK_REMOTE"] = f"sc://{ADDRESS}"
    run_dbt(type="spark", method="session", host="none")


def dbt_thrift():
    run_dbt(type="spark", method="thrift", host=HOST, port=int(PORT))


def dbt_livy():
    livy_options = {"livy_mode": "local", "livy_url": f"http://{ADDRESS}", "spark_config": {"name": "silence"}}
    run_dbt(type="fabricspark", method="livy", lakehouse="default", session_id_file="session", **livy_options)


globals()[CLIENT]()
