"""Lets Apache Superset read from Libra: `spark+libra://token:TOKEN@libra:32010`.

The path of the URL can name another catalog than Spark's own. Parameters are headers, such as `?x-libra-pool=reports`.
"""

import time
from functools import partial

from adbc_driver_flightsql import DatabaseOptions, dbapi
from adbc_driver_manager import AdbcStatusCode
from sqlalchemy import types
from sqlalchemy.engine.default import DefaultDialect
from sqlalchemy.sql.compiler import IdentifierPreparer
from superset.db_engine_specs.base import BaseEngineSpec
from superset.db_engine_specs.spark import time_grain_expressions
from superset.sql.parse import SQLStatement
from superset.utils.core import get_username


def repeatable(action):
    """Does something that changes nothing. If its coordinator dies, another one does it."""
    for pause in (0, 1, 2, 4, None):
        try:
            return action()
        except dbapi.OperationalError as error:
            if error.status_code != AdbcStatusCode.IO or pause is None:
                raise
            time.sleep(pause)


def rows(connection, sql):
    def read():
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall()

    return repeatable(read)


class Backticks(IdentifierPreparer):
    def __init__(self, dialect):
        super().__init__(dialect, initial_quote="`")


class Text(types.String):
    """Superset writes values into the text of a query. Spark reads a backslash there as the start of an escape."""

    def literal_processor(self, dialect):
        return lambda value: "'" + value.replace("\\", "\\\\").replace("'", "\\'") + "'"


class Dialect(DefaultDialect):
    name = "spark"  # With this name Superset parses SQL as Spark does.
    driver = "libra"
    preparer = Backticks
    colspecs = {types.String: Text}
    supports_native_boolean = True
    supports_statement_cache = True

    @classmethod
    def dbapi(cls):
        return dbapi

    def create_connect_args(self, url):
        self.catalog, _, self.schema = (url.database or "spark_catalog").partition("/")
        headers = dict(url.query)
        scheme = "grpc+tcp" if headers.pop("tls", "true") == "false" else "grpc+tls"
        options = {DatabaseOptions.RPC_CALL_HEADER_PREFIX.value + name: value for name, value in headers.items()}
        if url.password:
            options[DatabaseOptions.AUTHORIZATION_HEADER.value] = f"Bearer {url.password}"
        # With a cookie the session, and so its schema, outlives the coordinator.
        options[DatabaseOptions.WITH_COOKIE_MIDDLEWARE.value] = "true"
        return [f"{scheme}://{url.host}:{url.port or 32010}"], {"db_kwargs": options, "autocommit": True}

    def connect(self, *address, **options):
        connection = dbapi.connect(*address, **options)
        if self.schema:
            rows(connection, f"USE {self.path(self.schema)}")
        return connection

    def do_ping(self, connection):
        return bool(rows(connection, "SELECT 1"))

    def path(self, *names):
        return ".".join(map(self.identifier_preparer.quote_identifier, [self.catalog, *names]))

    def _get_default_schema_name(self, connection):
        return "default"

    def get_schema_names(self, connection, **_):
        return [name for (name,) in rows(connection.connection, f"SHOW SCHEMAS IN {self.path()}")]

    def tables_and_views(self, connection, schema):
        listed = rows(connection.connection, f"SHOW TABLES IN {self.path(schema or self.default_schema_name)}")
        return [name for _, name, _ in listed]

    def get_view_names(self, connection, schema=None, **_):
        try:
            listed = rows(connection.connection, f"SHOW VIEWS IN {self.path(schema or self.default_schema_name)}")
        except dbapi.ProgrammingError:  # This catalog has no views.
            return []
        return [name for _, name, _ in listed]

    def get_table_names(self, connection, schema=None, **_):
        views = self.get_view_names(connection, schema)
        return [name for name in self.tables_and_views(connection, schema) if name not in views]

    def has_table(self, connection, table_name, schema=None, **_):
        return table_name in self.tables_and_views(connection, schema)

    def get_columns(self, connection, table_name, schema=None, **_):
        table = self.path(schema or self.default_schema_name, table_name)
        columns = []
        for name, kind, comment in rows(connection.connection, f"DESCRIBE TABLE {table}"):
            if not kind:
                break  # What follows is about partitions.
            kind = EngineSpec.get_sqla_column_type(kind) or types.String()
            columns.append({"name": name, "type": kind, "comment": comment, "nullable": True, "default": None})
        return columns

    def get_pk_constraint(self, *_, **__):
        return {"constrained_columns": [], "name": None}

    def get_foreign_keys(self, *_, **__):
        return []

    def get_indexes(self, *_, **__):
        return []


class EngineSpec(BaseEngineSpec):
    engine = Dialect.name
    engine_name = "Libra"
    drivers = {Dialect.driver: "Arrow Flight SQL"}
    default_driver = Dialect.driver
    sqlalchemy_uri_placeholder = "spark+libra://token:TOKEN@libra:32010"
    supports_dynamic_schema = supports_catalog = supports_dynamic_catalog = supports_cross_catalog_queries = True
    supports_file_upload = False
    _time_grain_expressions = time_grain_expressions

    @classmethod
    def get_default_catalog(cls, database):
        return database.url_object.database or "spark_catalog"

    @classmethod
    def get_catalog_names(cls, database, inspector):
        with inspector.bind.connect() as connection:
            return {name for (name,) in rows(connection.connection, "SHOW CATALOGS")}

    @classmethod
    def adjust_engine_params(cls, uri, connect_args, catalog=None, schema=None):
        path = [catalog or uri.database or "spark_catalog", *([schema] if schema else [])]
        return uri.set(database="/".join(path)), connect_args

    @classmethod
    def impersonate_user(cls, database, username, user_token, url, engine_kwargs):
        """Names the logged-in user. Libra refuses an empty name, so nothing runs as Superset's own account."""
        # If nobody is logged in, `username` is the name in the URL.
        return url.update_query_dict({"x-libra-user": username if get_username() else ""}), engine_kwargs

    @classmethod
    def execute(cls, cursor, query, database, **options):
        run = partial(super().execute, cursor, query, database, **options)
        return repeatable(run) if SQLStatement(query, cls.engine).is_select() else run()

    @classmethod
    def epoch_to_dttm(cls):
        return "timestamp_seconds({col})"

    @classmethod
    def get_datatype(cls, type_code):
        return str(type_code).upper()
